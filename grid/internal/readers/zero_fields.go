package readers

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// DoZeroField is the verb of a handle.ZeroFieldReport.
const DoZeroField = handle.DoZeroField

// zeroFieldFor is how long a report counts. A program repeats it more often while it uses the space.
const zeroFieldFor = 10 * time.Minute

// zeroFields has the last report for each space of which a program reads a field as zero. The zero value is ready.
type zeroFields struct {
	mu      sync.Mutex
	reports map[string]zeroField
}

type zeroField struct {
	handle.ZeroFieldReport
	at time.Time
}

// note takes in a report, unless its space is no table's.
func (z *zeroFields) note(state *cluster.State, request []byte) error {
	var q handle.ZeroFieldReport
	if err := json.Unmarshal(request, &q); err != nil {
		return invalid(err)
	}
	if def, _ := state.Space(q.Space); !typed.KnowsColumns(def) {
		return nil
	}
	q.Field, q.Of = fmt.Sprintf("%.200s", q.Field), fmt.Sprintf("%.200s", q.Of)
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.reports == nil {
		z.reports = map[string]zeroField{}
	}
	z.reports[q.Space] = zeroField{q, time.Now()}
	return nil
}

// current returns the reports that are recent, and whose tables still lack the column.
func (z *zeroFields) current(state *cluster.State) (list []overview.ZeroField) {
	z.mu.Lock()
	defer z.mu.Unlock()
	maps.DeleteFunc(z.reports, func(_ string, r zeroField) bool { return time.Since(r.at) > zeroFieldFor })
	for name, r := range z.reports {
		if def, _ := state.Space(name); typed.KnowsColumns(def) && !private.Space.Declares(def, private.Space.StoredName(def, r.Field)) {
			list = append(list, overview.ZeroField{Space: name, Field: r.Field, Of: r.Of})
		}
	}
	slices.SortFunc(list, func(a, b overview.ZeroField) int { return cmp.Compare(a.Space, b.Space) })
	return list[:min(len(list), overview.MaxSpaces)]
}
