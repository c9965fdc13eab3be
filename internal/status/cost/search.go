package cost

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Search is a search without its values: the fields that it asks for, sorted within each list.
type Search struct {
	Space string `json:"space"`
	// Equal has the fields that must have one of some values, and Ordered those with a range, or by which it sorts.
	Equal   []string `json:"equal,omitempty"`
	Ordered []string `json:"ordered,omitempty"`
	// Other has the remaining fields. A partition may find a bound for those that is not visible here, as for a column of
	// a table. So they count as served by any index that has them, and are never proposed for one.
	Other []string `json:"other,omitempty"`
}

// describe returns the fields of an encoded filter. orderBy may be empty.
func describe(spaceName string, template, condition []byte, orderBy string) Search {
	s := Search{Space: spaceName, Equal: templateFields(template)}
	if p, err := predicate.Decode(condition); err == nil {
		for _, path := range p.Paths() {
			b, bounded := p.Bound(path)
			if !bounded {
				b, bounded = p.DecimalBound(path)
			}
			switch {
			case slices.Contains(s.Equal, path):
			case !bounded:
				s.Other = append(s.Other, path)
			case b.Equal != nil:
				s.Equal = append(s.Equal, path)
			default:
				s.Ordered = append(s.Ordered, path)
			}
		}
	}
	if orderBy != "" && !slices.Contains(s.Equal, orderBy) && !slices.Contains(s.Ordered, orderBy) {
		s.Ordered = append(s.Ordered, orderBy)
	}
	slices.Sort(s.Equal)
	slices.Sort(s.Ordered)
	slices.Sort(s.Other)
	return s
}

func templateFields(template []byte) (fields []string) {
	n, rest, err := msgp.ReadMapHeader(template)
	for ; n > 0 && err == nil; n-- {
		var name []byte
		if name, rest, err = msgp.ReadString(rest); err == nil {
			fields = append(fields, string(name))
			rest, err = msgp.Skip(rest)
		}
	}
	return fields
}

// templateIsServed reports whether a template fixes all fields of an index. This usual case needs no allocation.
func templateIsServed(def *space.Definition, template []byte) bool {
	lacks := func(path string) bool {
		_, ok := msgp.FieldPath(template, path)
		return !ok
	}
	return len(template) > 0 && slices.ContainsFunc(def.Indexes, func(x space.Index) bool { return !slices.ContainsFunc(x.Fields, lacks) })
}

// LacksIndex reports whether an index could serve the search, and def has none that does.
func (s *Search) LacksIndex(def *space.Definition) bool {
	return len(s.Equal)+len(s.Ordered) > 0 && !slices.ContainsFunc(def.Indexes, s.servedBy)
}

func (s *Search) servedBy(x space.Index) bool {
	for i, field := range x.Fields {
		inOrder := x.Ordered && i == len(x.Fields)-1 && slices.Contains(s.Ordered, field)
		if !inOrder && !slices.Contains(s.Equal, field) && !slices.Contains(s.Other, field) {
			return false
		}
	}
	return true
}

// Index returns an index without a name that would serve a search for which LacksIndex holds.
func (s *Search) Index() space.Index {
	ordered := s.Ordered[:min(len(s.Ordered), 1)]
	equal := s.Equal[:min(len(s.Equal), space.MaxIndexFields-len(ordered))]
	return space.Index{Fields: slices.Concat(equal, ordered), Ordered: len(ordered) > 0}
}

// Same reports whether two searches ask for the same fields of the same space.
func (s *Search) Same(o *Search) bool {
	return s.Space == o.Space && slices.Equal(s.Equal, o.Equal) && slices.Equal(s.Ordered, o.Ordered) && slices.Equal(s.Other, o.Other)
}

// bytes returns the length of the names of its fields.
func (s *Search) bytes() (n int) {
	for _, field := range slices.Concat(s.Equal, s.Ordered, s.Other) {
		n += len(field)
	}
	return n
}
