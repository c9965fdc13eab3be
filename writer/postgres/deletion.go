package postgres

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// deleteCauses are the values of Mapping.DeleteOn that name a cause. A filter removes an entry
// without one.
var deleteCauses = map[string]space.Cause{
	"delete": space.Deleted, "take": space.Taken, "expire": space.Expired, "clear": space.Cleared,
	"exhaust": space.Exhausted, "filter": space.NoCause,
}

// retention says which rows of a table outlive their entries. The zero value keeps none.
type retention struct {
	// keeps is set unless the table mirrors its space. Snapshots and dropped spaces then delete nothing.
	keeps bool
	// causes are the removals that delete a row even so.
	causes []space.Cause
}

func (m *Mapping) retention() (retention, error) {
	switch {
	case m.DeleteOn == nil && m.Existing:
		return retention{true, []space.Cause{space.Deleted, space.Taken}}, nil
	case m.DeleteOn == nil, slices.Equal(m.DeleteOn, []string{"all"}):
		return retention{}, nil
	case slices.Equal(m.DeleteOn, []string{"none"}):
		return retention{keeps: true}, nil
	case len(m.DeleteOn) == 0:
		return retention{}, errors.New("delete_on is empty; write [none] or [all]")
	}
	r := retention{keeps: true}
	for _, word := range m.DeleteOn {
		cause, ok := deleteCauses[word]
		if !ok {
			return r, fmt.Errorf("delete_on is [all], [none], or a list of delete, take, expire, clear, exhaust and filter, not %q", word)
		}
		r.causes = append(r.causes, cause)
	}
	return r, nil
}

// ignores reports whether a change leaves its row as it is. A claim always does, since it does not
// outlive the grid.
func (r *retention) ignores(c *space.Change) bool {
	return c.Op == space.Claimed || c.Op == space.Removed && r.keeps && !slices.Contains(r.causes, c.Cause)
}

// checkFolded refuses a folded section that ends an entry whose row is kept: the fold may have
// dropped the entry's last write.
func (x *dueSection) checkFolded(known places) error {
	if !x.Folded {
		return nil
	}
	for i := range x.Changes {
		c := &x.Changes[i]
		if l := known[place{x.Partition, c.Space}]; l != nil && c.Op == space.Removed && l.ignores(c) {
			return fmt.Errorf("postgres: table %s keeps the rows of removed entries, so the pump must not fold changes (set EveryChange)", l.table)
		}
	}
	return nil
}
