package constraint

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// LocalSearcher is a [Txn] that can search a table with local reads without adding to its read set.
type LocalSearcher interface {
	// SearchLocal returns one match of a condition. false does not prove that there is none.
	SearchLocal(def *space.Definition, condition []byte) (Entry, bool)
}

// localParent returns the entry that has values in the fields of a unique constraint, if a local view has it. The
// reservation of those values may be in any group.
func (c *checker) localParent(parent *space.Definition, u *space.Constraint, values [][]byte) (Entry, bool) {
	tx, can := c.tx.(LocalSearcher)
	if !can || !private.Space.LocalReads(&parent.Source) || uniqueConditionOf(parent, u).key != nil {
		return Entry{}, false
	}
	condition, err := having(parent, u, u.Fields, values)
	if err != nil {
		return Entry{}, false
	}
	return tx.SearchLocal(parent, condition)
}
