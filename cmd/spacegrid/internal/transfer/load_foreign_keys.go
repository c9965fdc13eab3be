package transfer

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A load writes children and parents in any order, so a space that it creates gets its foreign keys afterwards.

func isForeignKey(c space.Constraint) bool { return c.Kind == space.ForeignKey }

// postponeForeignKeys moves the foreign keys of a definition to s.
func (s *loadedSpace) postponeForeignKeys(def *space.Definition) {
	s.foreignKeys = slices.DeleteFunc(slices.Clone(def.Constraints), func(c space.Constraint) bool { return !isForeignKey(c) })
	def.Constraints = slices.DeleteFunc(def.Constraints, isForeignKey)
}

// detachForeignKeys prepares a definition for a copy under another name. A foreign key to another space is left out, because
// a delete there would change the copy, or be refused for it. One to the space itself refers to the copy.
func (l *loader) detachForeignKeys(def *space.Definition, name string) {
	var kept []space.Constraint
	for _, c := range def.Constraints {
		switch {
		case !isForeignKey(c) || name == def.Name:
		case c.Parent == def.Name:
			c.Parent = name
		default:
			l.a.Notef("space %s: the foreign key %s to space %s is left out of the copy", name, c.Name, c.Parent)
			continue
		}
		kept = append(kept, c)
	}
	def.Constraints = kept
}

func (l *loader) addForeignKeys(ctx context.Context) error {
	for _, s := range l.spaces {
		if len(s.foreignKeys) == 0 {
			continue
		}
		if _, err := l.g.AlterSpace(ctx, s.Name, grid.Alteration{AddConstraints: s.foreignKeys}); err != nil {
			return fmt.Errorf("the entries are loaded, but space %s lacks its foreign keys: %w", s.Name, err)
		}
	}
	return nil
}
