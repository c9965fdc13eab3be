package postgres

import (
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

const (
	// loadNewRows loads nothing. The space has only the rows that the grid inserts.
	loadNewRows = "new-rows"
	// minKeepFor is the least keep_for, because each removal reads the rows again.
	minKeepFor = time.Second
)

func (t *tableConfig) newRowsOnly() bool { return t.Load == loadNewRows }

func (t *tableConfig) validateNewRows(p *problems) {
	if t.newRowsOnly() && (t.followed() || t.Where != "") {
		p.addf("table %s: load: new-rows needs owner: grid or shared, and takes no where", t.Table)
	}
	if t.KeepFor != 0 && (t.KeepFor < minKeepFor || !t.newRowsOnly()) {
		p.addf("table %s: keep_for is at least %s, and needs load: new-rows", t.Table, minKeepFor)
	}
}

// whyPartial says why an old row may have a unique value that the grid has found free, or returns "". None can if the value
// includes a key from a sequence, or a reference to a parent that is new itself.
func (t *constrainedTable) whyPartial(x *pgtable.IndexFacts) string {
	includes := func(columns []string) bool {
		return !slices.ContainsFunc(columns, func(name string) bool { return !slices.Contains(x.Columns(), name) })
	}
	drawn := len(t.codec.Key) == 1 && t.codec.Columns[t.codec.Key[0]].Default && includes(t.keyColumns())
	return because(t.newRowsOnly() && !drawn && !slices.ContainsFunc(t.newParents, includes),
		fmt.Sprintf("%s has only its new rows in the grid, which checks it among those", t))
}
