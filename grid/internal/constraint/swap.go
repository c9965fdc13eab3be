package constraint

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// dependency says that a change takes a unique value from another one, which the database must therefore write first.
type dependency struct {
	from   int // the index of the other change
	unique *space.Constraint
}

// Swapped looks for unique values that change rows in a way that only deferred constraints allow, and that their space leaves to
// the database. It returns that space and the constraint, or nil. There are two such ways:
//
//   - The values go round in a cycle, which no order of statements can write. A chain, as when a list is renumbered, has an order.
//   - A foreign key refers to the value. With RESTRICT, no other row may take the place of the parent.
func Swapped(changes []Change) (def *space.Definition, constraint string) {
	if len(changes) < 2 {
		return nil, ""
	}
	needs := dependencies(changes)

	// Depth-first search: an edge to a change that is still on the path closes a cycle.
	onPath, visited := make([]bool, len(needs)), make([]bool, len(needs))
	var search func(i int) bool
	search = func(i int) (found bool) {
		onPath[i], visited[i] = true, true
		for _, h := range needs[i] {
			if onPath[h.from] || isReferenced(changes[i].Def, h.unique) {
				def, constraint = changes[i].Def, h.unique.Name
				return true
			}
			if !visited[h.from] && search(h.from) {
				return true
			}
		}
		onPath[i] = false
		return false
	}
	for i := range needs {
		if !visited[i] && search(i) {
			break
		}
	}
	return def, constraint
}

// dependencies returns for each change the values that it takes from others. It is nil if none gives up a value.
func dependencies(changes []Change) [][]dependency {
	holders := map[string]int{}
	for i := range changes {
		if c := &changes[i]; c.Before != nil {
			eachReplaced(c, func(_ *space.Constraint, before, _ []byte) { holders[string(before)] = i })
		}
	}
	delete(holders, "") // a row that had no value
	if len(holders) == 0 {
		return nil
	}

	needs := make([][]dependency, len(changes))
	for i := range changes {
		eachReplaced(&changes[i], func(u *space.Constraint, _, after []byte) {
			if holder, held := holders[string(after)]; held {
				needs[i] = append(needs[i], dependency{holder, u})
			}
		})
	}
	return needs
}

// eachReplaced visits the reservations that a change replaces, for the constraints whose swaps wait. Either may be nil.
func eachReplaced(c *Change, visit func(u *space.Constraint, before, after []byte)) {
	for i := range c.Def.Constraints {
		u := &c.Def.Constraints[i]
		if u.Kind != space.Unique || !private.Space.Waits(&c.Def.Source).AwaitsSwap(u.Name) {
			continue
		}
		if before, after := Reservation(c.Def, u, c.Before), Reservation(c.Def, u, c.After); !bytes.Equal(before, after) {
			visit(u, before, after)
		}
	}
}

func isReferenced(def *space.Definition, u *space.Constraint) bool {
	return slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool {
		return c.Kind == space.Referenced && slices.Equal(c.Fields, u.Fields)
	})
}
