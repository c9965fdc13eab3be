//go:build proof

package sim

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

var (
	hotSeed  = flag.Uint64("hot.seed", 0, "the first seed of TestHotCalls; 0 runs a shortened one")
	hotSeeds = flag.Uint64("hot.seeds", 1, "how many seeds TestHotCalls runs")
	hotOne   = flag.Bool("hot.one", false, "start TestHotCalls with one group instead of one per member")
	hotRate  = flag.Float64("hot.rate", 50, "how many requests a second the callers of TestHotCalls begin")
)

// pacedLoad is a workload with a rate of its own.
type pacedLoad struct {
	workload.Workload
	rate float64
}

func (l pacedLoad) Run(ctx context.Context, p workload.Place, h *workload.History, o workload.Options) error {
	o.Rate = l.rate
	return l.Workload.Run(ctx, p, h, o)
}

// Calls that write hot keys and keys of other groups stay serializable under all faults. With even seeds, partitions move.
func TestHotCalls(t *testing.T) {
	for i := range *hotSeeds {
		o := DeriveAtomicity(max(*hotSeed, 1) + i)
		o.Members, o.Copies, o.Alone = max(o.Members, defaultSize), max(o.Copies, defaultSize), false
		o.DefaultGroups, o.Moving = *hotOne, o.Seed%2 == 0
		o.ColdStart = o.ColdStart && !o.Moving
		if *hotSeed == 0 && *hotSeeds == 1 {
			o.Length = 3 * time.Second
		}
		t.Run(fmt.Sprintf("seed=%d", o.Seed), func(t *testing.T) { runHotCalls(t, o) })
	}
}

func runHotCalls(t *testing.T, o Options) {
	t.Helper()
	load := &workload.Atomicity{HotCalls: true}
	var h *workload.History
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, o)
		defer w.end()
		w.form()
		h = workload.NewHistory(nil)
		w.runWorkload(pacedLoad{load, *hotRate}, h)
	})
	v := load.Judge(h)
	t.Logf("%d requests done, %d refused, %d unknown; %d runs on workers", v.OK, v.Failed, v.Indeterminate, load.WorkerRuns())
	if v.Word() != workload.Passed {
		t.Errorf("the verdict is %s (repeat with -hot.seed=%d):\n%s", v.Word(), o.Seed, strings.Join(v.Complaints, "\n"))
	}
}
