package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/entry/tablemode"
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

// OpenSpace implements grid.OpenSpaceWith for a struct's layout. It returns the space's definition, and the layout of its
// entries. mode is for a space that has to be created.
func (h *Handle) OpenSpace(ctx context.Context, l *typed.Layout, name string, o SpaceOptions, mode space.Distribution) (*space.Definition, *typed.Layout, error) {
	if _, err := l.Definition(name); err != nil {
		return nil, nil, err
	}
	def, err := h.Describe(ctx, name)
	if errors.Is(err, space.ErrNoSpace) {
		def, err = h.createFor(ctx, l, name, o, mode)
	}
	if err == nil {
		def, err = h.declareRenames(ctx, l, &def)
	}
	if err == nil {
		l, err = l.In(&def)
	}
	if err != nil {
		return nil, nil, err
	}
	l = h.checking(ctx, l, &def)
	alter, err := h.alterationFor(ctx, l, &def, o)
	if alter != nil {
		aliases := def.Aliases // the grid may not have them yet
		def, err = h.AlterSpace(ctx, name, alter)
		private.Space.AddAliases(&def, aliases)
	}
	if err != nil {
		return nil, nil, err
	}
	return &def, l, nil
}

// createFor creates a space for a layout, or returns the one that was created concurrently.
func (h *Handle) createFor(ctx context.Context, l *typed.Layout, name string, o SpaceOptions, mode space.Distribution) (space.Definition, error) {
	aliases := h.firstAliases(l)
	l, err := l.In(&space.Definition{Name: name, Aliases: aliases})
	if err == nil {
		err = l.Plan.Storable()
	}
	if err != nil {
		return space.Definition{}, err
	}
	def, err := l.Definition(name)
	def.Lease, def.MemoryLimit, def.Evict, def.Mode, def.Aliases = o.Lease, o.MemoryLimit, o.Evict, mode, aliases
	def.Fields = h.createdFields(def.Fields)
	if err == nil && len(def.KeyFields) > 0 {
		err = h.NeedLevel(ctx, space.LevelConstraints, "a key of several fields")
	}
	if err == nil {
		def, err = h.CreateSpace(ctx, def)
	}
	if errors.Is(err, control.ErrSpaceConflict) {
		return h.Describe(ctx, name)
	}
	return def, err
}

// alterationFor returns what an existing space lacks for a layout and its options, or nil.
func (h *Handle) alterationFor(ctx context.Context, l *typed.Layout, def *space.Definition, o SpaceOptions) (*control.AlterSpace, error) {
	wanted, err := l.Definition(def.Name)
	if err == nil {
		err = checkKeyFields(l, def)
	}
	if err != nil {
		return nil, err
	}
	alter, constraints := &control.AlterSpace{Space: def.ID}, h.missingConstraints(def, &wanted)
	control.SchemaOf(alter).AddConstraints = constraints
	if alter.AddIndexes, err = missingIndexes(l, def, &wanted); err != nil {
		return nil, err
	}
	if alter.AddFields, err = missingFields(l, def, &wanted); err != nil {
		return nil, err
	}
	if tablemode.Is(ctx) && typed.KnowsColumns(def) { // a declaration would pass for a column
		alter.AddFields = slices.DeleteFunc(alter.AddFields, func(f space.Field) bool {
			name, _, _ := strings.Cut(f.Path, ".")
			return !private.Space.Declares(def, name)
		})
	}
	if o.MemoryLimit != 0 && o.MemoryLimit != def.MemoryLimit {
		alter.MemoryLimit = &o.MemoryLimit
	}
	if o.Evict != space.EvictToArchive && o.Evict != def.Evict {
		alter.Evict = &o.Evict
	}
	if o.Lease != 0 && o.Lease != def.Lease {
		alter.Lease = &o.Lease
	}
	if len(alter.AddIndexes)+len(alter.AddFields)+len(constraints) == 0 && alter.MemoryLimit == nil && alter.Evict == nil && alter.Lease == nil {
		return nil, nil //nolint:nilnil // it lacks nothing
	}
	return alter, nil
}

// missingFields returns the declarations that an existing space lacks. A decimal replaces the type any, but no
// other type, since the programs that rely on that may not read decimals.
func missingFields(l *typed.Layout, def, wanted *space.Definition) (missing []space.Field, err error) {
	for _, f := range withoutDates(wanted.Fields) {
		i := slices.IndexFunc(def.Fields, func(has space.Field) bool { return has.Path == f.Path })
		switch {
		case i < 0, f.Type == predicate.Decimal && def.Fields[i].Type == predicate.Any, lacksSQLType(def, def.Fields[i], f):
			if i >= 0 && def.Fields[i].Type == f.Type {
				f.Column = def.Fields[i].Column
			}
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
