package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// SpaceOptions are the settings of a space that struct tags cannot express. A zero field sets nothing.
type SpaceOptions struct {
	// Lease is the lease of entries that are written without one. An existing space is altered to
	// it, which needs space.LevelStructures. Its entries keep their leases.
	Lease time.Duration
	// MemoryLimit is in bytes, as in space.Definition. An existing space is altered to it.
	MemoryLimit int64
	// Evict is what the space does at that limit, as in space.Definition. An existing space is altered to it.
	Evict space.Eviction
}

// OpenSpace implements grid.OpenSpaceWith for a struct's layout, and returns the space's definition. mode
// is for a space that has to be created.
func (h *Handle) OpenSpace(ctx context.Context, c *typed.Layout, name string, o SpaceOptions, mode space.Distribution) (*space.Definition, error) {
	wanted, err := c.Definition(name)
	if err != nil {
		return nil, err
	}
	wanted.Lease, wanted.MemoryLimit, wanted.Evict = o.Lease, o.MemoryLimit, o.Evict
	def, err := h.Describe(ctx, name)
	if errors.Is(err, space.ErrNoSpace) {
		wanted.Mode = mode
		def, err = h.createFor(ctx, c, &wanted)
	}
	if err != nil {
		return nil, err
	}
	if err := checkKeyFields(c, &def); err != nil {
		return nil, err
	}
	missing, err := missingIndexes(c, &def, &wanted)
	if err != nil {
		return nil, err
	}
	undeclared, err := missingFields(c, &def, &wanted)
	if err != nil {
		return nil, err
	}
	alter := &control.AlterSpace{Space: def.ID, AddIndexes: missing, AddFields: undeclared}
	if o.MemoryLimit != 0 && o.MemoryLimit != def.MemoryLimit {
		alter.MemoryLimit = &o.MemoryLimit
	}
	if o.Evict != space.EvictToArchive && o.Evict != def.Evict {
		alter.Evict = &o.Evict
	}
	if o.Lease != 0 && o.Lease != def.Lease {
		alter.Lease = &o.Lease
	}
	if len(missing)+len(undeclared) > 0 || alter.MemoryLimit != nil || alter.Evict != nil || alter.Lease != nil {
		if def, err = h.AlterSpace(ctx, name, alter); err != nil {
			return nil, err
		}
	}
	return &def, nil
}

// createFor creates a space for a layout, or returns the one that was created concurrently.
func (h *Handle) createFor(ctx context.Context, l *typed.Layout, wanted *space.Definition) (space.Definition, error) {
	if err := l.Plan.Storable(); err != nil {
		return space.Definition{}, err
	}
	if wanted.Level() >= space.LevelConstraints {
		if err := h.NeedLevel(ctx, space.LevelConstraints, "a constraint or a key of several fields"); err != nil {
			return space.Definition{}, err
		}
	}
	def, err := h.CreateSpace(ctx, *wanted)
	if errors.Is(err, control.ErrSpaceConflict) {
		return h.Describe(ctx, wanted.Name)
	}
	return def, err
}

// missingFields returns the declarations that an existing space lacks. A decimal replaces the type any, but no
// other type, since the programs that rely on that may not read decimals.
func missingFields(l *typed.Layout, def, wanted *space.Definition) (missing []space.Field, err error) {
	for _, f := range wanted.Fields {
		i := slices.IndexFunc(def.Fields, func(has space.Field) bool { return has.Path == f.Path })
		switch {
		case i < 0, f.Type == predicate.Decimal && def.Fields[i].Type == predicate.Any:
			missing = append(missing, f)
		case f.Type == predicate.Decimal && def.Fields[i].Type != predicate.Decimal:
			return nil, &control.Error{
				Code: control.CodeSpaceConflict,
				Detail: fmt.Sprintf("field %s of space %q is declared as %s, and in %s as a decimal; convert it: spacegrid space alter %s --field '%s:%s' --rewrite",
					f.Path, def.Name, def.Fields[i].Type, l.GoType, def.Name, f.Path, f.TypeName()),
			}
		}
	}
	return missing, nil
}

// missingIndexes returns the indexes that an existing space lacks, or why entries of
// this layout cannot be in it.
func missingIndexes(l *typed.Layout, def, wanted *space.Definition) ([]space.Index, error) {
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
		return nil, &control.Error{
			Code: control.CodeSpaceConflict,
			Detail: fmt.Sprintf("the %s of space %q is %s, that of %s is %q, and it cannot be altered: change the tag back, or copy the entries to a new space",
				role.name, def.Name, has, l.GoType, role.want),
		}
	}
	var missing []space.Index
	for _, x := range wanted.Indexes {
		same := func(y space.Index) bool { return y.Ordered == x.Ordered && slices.Equal(y.Fields, x.Fields) }
		if slices.ContainsFunc(def.Indexes, same) {
			continue // under any name
		}
		// If a tag has changed, the old index stays for the programs that still have the old tag.
		taken := func(y space.Index) bool { return y.Name == x.Name }
		for name, n := x.Name, 2; slices.ContainsFunc(def.Indexes, taken) || n > 2 && slices.ContainsFunc(wanted.Indexes, taken); n++ {
			x.Name = fmt.Sprintf("%s-%d", name, n)
		}
		missing = append(missing, x)
	}
	return missing, nil
}
