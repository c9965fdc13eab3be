package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// OpenSpace returns a typed view of a space. If the space does not exist, it is created from T's
// tags. If it exists, missing indexes are added, and are used once they have been built. With the
// tag option declare, OpenSpace also declares the fields that the space has not declared yet.
//
// It returns ErrSpaceConflict if the space's key, routing or group field differs from T's, or if an
// index of the same name covers other fields.
//
// A field cannot be stored if its type has only unexported data and no marshalers. OpenSpace does
// not create a space for such a T: it returns ErrInvalid and names the field. It does open an
// existing space, whose entries stay readable; writes are then ErrInvalid unless the field is zero.
func OpenSpace[T any](ctx context.Context, g *Grid, name string) (*Space[T], error) {
	return OpenSpaceWith[T](ctx, g, name, SpaceOptions{})
}

// SpaceOptions are the settings of a space that struct tags cannot express. A zero field sets nothing.
type SpaceOptions struct {
	// Lease is the lease of entries that are written without one. It is fixed when the space is
	// created, so an existing space with another lease is ErrSpaceConflict.
	Lease time.Duration
	// MemoryLimit is in bytes, as in space.Definition. An existing space is altered to it.
	MemoryLimit int64
}

// OpenSpaceWith is [OpenSpace] with options.
func OpenSpaceWith[T any](ctx context.Context, g *Grid, name string, o SpaceOptions) (*Space[T], error) {
	return openSpace[T](ctx, g, name, o, space.Partitioned)
}

// openSpace is OpenSpaceWith with the mode for a space that has to be created.
func openSpace[T any](ctx context.Context, g *Grid, name string, o SpaceOptions, mode space.Distribution) (*Space[T], error) {
	c, err := newCodec[T]()
	if err != nil {
		return nil, err
	}
	wanted, err := c.definition(name)
	if err != nil {
		return nil, err
	}
	wanted.Lease, wanted.MemoryLimit = o.Lease, o.MemoryLimit
	def, err := g.Describe(ctx, name)
	if errors.Is(err, ErrNoSpace) {
		if err := c.plan.Storable(); err != nil {
			return nil, err
		}
		wanted.Mode = mode
		def, err = g.CreateSpace(ctx, wanted)
		if errors.Is(err, ErrSpaceConflict) { // created concurrently
			def, err = g.Describe(ctx, name)
		}
	}
	if err != nil {
		return nil, err
	}
	missing, err := c.missing(&def, &wanted)
	if err != nil {
		return nil, err
	}
	undeclared := slices.DeleteFunc(slices.Clone(wanted.Fields), func(f space.Field) bool {
		return slices.ContainsFunc(def.Fields, func(has space.Field) bool { return has.Path == f.Path })
	})
	if o.Lease != 0 && o.Lease != def.Lease {
		return nil, &cluster.Error{
			Code:   cluster.CodeSpaceConflict,
			Detail: fmt.Sprintf("the lease of space %q is %v, not %v, and cannot be changed; set the lease on each write, or use a new space", name, def.Lease, o.Lease),
		}
	}
	alter := Alteration{AddIndexes: missing, AddFields: undeclared}
	if o.MemoryLimit != 0 && o.MemoryLimit != def.MemoryLimit {
		alter.MemoryLimit = &o.MemoryLimit
	}
	if len(missing) > 0 || len(undeclared) > 0 || alter.MemoryLimit != nil {
		if def, err = g.AlterSpace(ctx, name, alter); err != nil {
			return nil, err
		}
	}
	typed := def
	typed.Fields = c.fields
	return &Space[T]{g: g, def: def, codec: c, typed: typed, warned: new(atomic.Bool)}, nil
}

// missing returns the indexes that an existing space lacks, or why entries of
// this layout cannot be in it.
func (l *structLayout) missing(def, wanted *space.Definition) ([]space.Index, error) {
	if def.Shape == space.ShapeBytes {
		return nil, &space.Error{Code: space.CodeWrongKind, Detail: fmt.Sprintf("space %q holds bytes, not fields", def.Name)}
	}
	for _, role := range []struct{ name, has, want string }{
		{"key", def.Key, wanted.Key}, {"routing field", def.Routing, wanted.Routing}, {"group", def.Group, wanted.Group},
	} {
		// A space without a key field accepts any. A type without a routing or group field uses the
		// space's.
		if role.want == "" || role.has == role.want || role.has == "" && role.name == "key" {
			continue
		}
		has := "none"
		if role.has != "" {
			has = fmt.Sprintf("%q", role.has)
		}
		return nil, &cluster.Error{
			Code:   cluster.CodeSpaceConflict,
			Detail: fmt.Sprintf("the %s of space %q is %s, that of %s is %q", role.name, def.Name, has, l.goType, role.want),
		}
	}
	var missing []space.Index
	for _, x := range wanted.Indexes {
		same := func(y space.Index) bool { return y.Ordered == x.Ordered && slices.Equal(y.Fields, x.Fields) }
		if slices.ContainsFunc(def.Indexes, same) {
			continue // under any name
		}
		if i := slices.IndexFunc(def.Indexes, func(y space.Index) bool { return y.Name == x.Name }); i >= 0 {
			return nil, &cluster.Error{
				Code:   cluster.CodeSpaceConflict,
				Detail: fmt.Sprintf("index %q of space %q is over %s, that of %s over %s", x.Name, def.Name, indexText(def.Indexes[i]), l.goType, indexText(x)),
			}
		}
		missing = append(missing, x)
	}
	return missing, nil
}

func indexText(x space.Index) string {
	text := "(" + strings.Join(x.Fields, ", ") + ")"
	if x.Ordered {
		text += " ordered"
	}
	return text
}
