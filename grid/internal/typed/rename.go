package typed

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A renamed field keeps its stored name: see space.Alias. So a struct has one layout for each set of stored names, which
// encodes and decodes at no extra cost. Paths in filters, mutations and orders are resolved before anything looks at them.

// renamedKey identifies such a layout in the cache.
type renamedKey struct {
	goType reflect.Type
	names  string
}

// was reads the tag option was.
func (x *layoutField) was(former string) error {
	switch {
	case x.l.names != nil: // it has been read under the names in the tags
	case x.path != x.name:
		return x.refuse("keep its stored name, and rename only the Go field", "a field inside of another struct cannot be renamed")
	case former == "" || former == x.name:
		return x.refuse("write was=NAME, with the name that it had", "the option was names no other field")
	}
	return nil
}

// validateRenames refuses a former name that is in use, and renames that the encoding cannot follow.
func (l *Layout) validateRenames() error {
	for i := range l.Stored {
		f := &l.Stored[i]
		var problem string
		switch stored, _ := l.Plan.Stored(); {
		case f.Was == "":
			continue
		case stored != predicate.Map:
			problem = "the struct has marshalers of its own"
		case slices.ContainsFunc(l.Stored, func(o gocodec.StoredField) bool { return o.Name == f.Was || o.Was == f.Was && o.Name != f.Name }):
			problem = "another field has or had that name"
		default:
			continue
		}
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s.%s cannot be renamed from %q: %s", l.GoType, f.GoName, f.Was, problem)}
	}
	return nil
}

// CodecIn returns the codec of a struct type for the entries of a space, without opening that.
func CodecIn(t reflect.Type, def *space.Definition) (Codec, error) {
	c, err := NewCodec(t)
	if err == nil {
		c.Layout, err = c.In(def)
	}
	return c, err
}

// In returns the layout with the stored names of a space. It fails with ErrInvalid if two fields would have the same.
func (l *Layout) In(def *space.Definition) (*Layout, error) {
	names := gocodec.StoredNames(l.Stored, def)
	if names == nil {
		return l, nil
	}
	key := renamedKey{l.GoType, fmt.Sprintf("%q", names)}
	if renamed, ok := layouts.Load(key); ok {
		return renamed.(*Layout), nil
	}
	taken := map[string]string{}
	for i := range l.Stored {
		name := l.Stored[i].Name
		stored := storedIn(names, name)
		if other, twice := taken[stored]; twice {
			return nil, &space.Error{
				Code: space.CodeInvalid, Detail: fmt.Sprintf("%s has the fields %s and %s, which are names of one field in space %q since a rename", l.GoType, other, name, def.Name),
				Hint: "give the new field another name",
			}
		}
		taken[stored] = name
	}
	renamed, err := readLayout(l.GoType, names)
	if err == nil {
		layouts.Store(key, renamed)
	}
	return renamed, err
}

func storedIn(names map[string]string, name string) string {
	if stored, ok := names[name]; ok {
		return stored
	}
	return name
}

// Renames reports whether some field has, or has had, another name.
func (l *Layout) Renames() bool { return l.names != nil }

// StoredName returns the stored name of a top-level field.
func (l *Layout) StoredName(name string) string { return storedIn(l.names, name) }

// StoredPath is StoredName for the first step of a path.
func (l *Layout) StoredPath(path string) string {
	if l == nil || l.names == nil {
		return path
	}
	return declared.RenamedPath(path, l.StoredName)
}

// StoredOrder is StoredPath for a path that may have a minus sign before it.
func (l *Layout) StoredOrder(orderBy string) string {
	if path, descending := strings.CutPrefix(orderBy, "-"); descending {
		return "-" + l.StoredPath(path)
	}
	return l.StoredPath(orderBy)
}

// Renamed returns a condition with the stored names of its top-level fields.
func Renamed(c Condition, stored func(name string) string) Condition {
	if c.err == nil && c.p != nil {
		c.p, c.err = private.Predicate.Rename(c.p, stored)
	}
	return c
}

// renamedFilter is Renamed for any filter.
func renamedFilter(f Filter, stored func(name string) string) Filter {
	switch f := f.(type) {
	case Condition:
		return Renamed(f, stored)
	case Template:
		return f.renamed(stored)
	case combinedFilter:
		renamed := f.template.renamed(stored)
		if template, ok := renamed.(Template); ok {
			return combinedFilter{Renamed(f.condition, stored), template}
		}
		return renamed
	}
	return f
}

func (t Template) renamed(stored func(name string) string) Filter {
	renamed := make(Template, len(t))
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if _, twice := renamed[stored(name)]; twice {
			return failedFilter{&space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the template has the field %s under two names", stored(name))}}
		}
		renamed[stored(name)] = t[name]
	}
	return renamed
}

// marshal encodes the struct that v points to.
func (l *Layout) marshal(v any) (fields []byte, err error) {
	if l.names == nil {
		fields, err = gocodec.Marshal(v)
	} else {
		fields, err = l.Plan.Marshal(v)
	}
	if err != nil {
		return nil, err
	}
	return l.Plan.KeepUnfit(v, fields)
}
