package grid

import (
	"context"
	"reflect"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// OpenSpace returns a typed view of a space. If the space does not exist, it is created from T's
// tags. If it exists, missing indexes are added, and are used once they have been built. With the
// tag option declare, OpenSpace also declares the fields that the space has not declared yet. It always
// declares those with the option decimal. It adds the constraints that the tags declare, except to a reader's space, and never drops one.
// It records each rename that the option was declares: see [space.Alias].
//
// It returns ErrSpaceConflict if the space's key, routing or group field differs from T's. If the tag
// of an index has changed, the new index gets a suffix, as in "price-2", and the old one stays.
//
// A field cannot be stored if its type has only unexported data and no marshalers. OpenSpace does
// not create a space for such a T: it returns ErrInvalid and names the field. It does open an
// existing space, whose entries stay readable; writes are then ErrInvalid unless the field is zero.
func OpenSpace[T any](ctx context.Context, g *Grid, name string) (*Space[T], error) {
	return OpenSpaceWith[T](ctx, g, name, SpaceOptions{})
}

// OpenSpaceWith is [OpenSpace] with options.
func OpenSpaceWith[T any](ctx context.Context, g *Grid, name string, o SpaceOptions) (*Space[T], error) {
	return openSpace[T](ctx, g, name, o, space.Partitioned)
}

// openSpace is OpenSpaceWith with the mode for a space that has to be created.
func openSpace[T any](ctx context.Context, g *Grid, name string, o SpaceOptions, mode space.Distribution) (*Space[T], error) {
	core, err := openSpaceCore(ctx, g, reflect.TypeFor[T](), name, o, mode)
	if err != nil {
		return nil, err
	}
	return &Space[T]{opened: core}, nil
}

func openSpaceCore(ctx context.Context, g *Grid, goType reflect.Type, name string, o SpaceOptions, mode space.Distribution) (*spaceCore, error) {
	c, err := typed.NewCodec(goType)
	if err != nil {
		return nil, err
	}
	def, layout, err := g.handle.OpenSpace(ctx, c.Layout, name, o, mode)
	if err != nil {
		return nil, err
	}
	c.Layout = layout
	if def.Source.Number != 0 {
		g.keepCurrent() // a migration may take a column away
	}
	return &spaceCore{goType: goType, g: g, def: *def, codec: c, typed: c.Declare(def)}, nil
}
