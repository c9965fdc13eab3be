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
