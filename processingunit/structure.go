package processingunit

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Structure declares the list, set, sorted set, map or stream under one key. of is the function of package grid
// that returns its handle:
//
//	board := processingunit.Structure(u, grid.SortedOf[string], "boards", "top")
//
// Deploy creates the space, with the shape any, if it does not exist. Until then the handle's methods fail with
// grid.ErrInvalid, and so do those of a copy that was made before, such as the result of Reversed.
func Structure[S any](u *Unit, of func(g *grid.Grid, spaceName, key string) S, spaceName, key string) *S {
	s := new(of(nil, spaceName, key))
	u.declareStructures(spaceName, key, func(g *grid.Grid) { *s = of(g, spaceName, key) })
	return s
}

// Structures is [Structure] for all keys with a prefix, such as a list for each buyer. The result returns the
// handle for the rest of a key. Call it in the unit's functions.
//
//	carts := processingunit.Structures(u, grid.ListOf[string], "carts", "cart:")
//	_, err := carts("ann").Push(ctx, "tea") // the key cart:ann
//
// With an empty prefix the whole space is the unit's. Otherwise its workers may write only those keys, and rely on a
// member to create the space.
func Structures[S any](u *Unit, of func(g *grid.Grid, spaceName, key string) S, spaceName, prefix string) func(key string) S {
	u.declareStructures(spaceName, prefix, func(*grid.Grid) {})
	return func(key string) S { return of(u.Grid(), spaceName, prefix+key) }
}

// declareStructures has Deploy open a space for structures, and then call opened.
func (u *Unit) declareStructures(spaceName, prefix string, opened func(*grid.Grid)) {
	rule := access.Rule{Right: access.Write, Name: spaceName, Prefix: prefix}
	if prefix == "" {
		rule.Right = access.Own
	}
	u.declare(func() {
		u.mu.rules = append(u.mu.rules, rule)
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error {
			err := openForStructures(ctx, g, spaceName)
			if err == nil {
				opened(g)
			}
			return err
		})
	})
}

func openForStructures(ctx context.Context, g *grid.Grid, name string) error {
	def, err := g.Describe(ctx, name)
	if errors.Is(err, grid.ErrNoSpace) {
		if def, err = g.CreateSpace(ctx, space.Definition{Name: name, Shape: space.ShapeAny}); errors.Is(err, grid.ErrSpaceConflict) {
			def, err = g.Describe(ctx, name) // created concurrently
		}
	}
	switch {
	case errors.Is(err, grid.ErrDenied):
		return fmt.Errorf("space %q for structures cannot be opened, or must first be created by a member with the unit: %w", name, err)
	case err != nil:
		return err
	case def.Shape != space.ShapeAny || def.Routing != "" || def.Mode == space.Eventual:
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q cannot hold structures", name),
			Hint: "name a new space, or one of the shape any that has no routing field and is not eventual",
		}
	}
	return nil
}
