package filter

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Spaces passes the entries of some spaces.
type Spaces struct {
	Only   []string // if not empty, none but these
	Except []string // none of these
}

var _ SpaceTest = Spaces{}

// PassSpace reports whether the space is one of those.
func (s Spaces) PassSpace(name string) bool {
	return (len(s.Only) == 0 || slices.Contains(s.Only, name)) && !slices.Contains(s.Except, name)
}

// Pass reports whether the entry's space is one of those.
func (s Spaces) Pass(e *Entry) bool { return s.PassSpace(e.Space) }

// Where passes entries of which a predicate is true. Entries of opaque bytes do not
// pass.
type Where struct {
	Predicate *predicate.Predicate
}

// Pass reports whether the predicate is true of the entry. It compares the decimal fields of the entry's space
// as numbers and its SQL types as SQL does, unless the space would refuse the predicate as a filter.
func (w Where) Pass(e *Entry) bool {
	p := w.Predicate
	if e.def != nil && (e.def.HasDecimals() || private.Space.HasSQLTypes(e.def) || private.Space.HasColumns(e.def)) {
		if bound, err := e.def.BindCondition(p); err == nil {
			p = bound
		}
	}
	return e.Kind == space.KindFields && p.Match(e.Fields)
}

// In makes a step apply to the entries of some spaces only, as if it were not there
// for all others.
func In(spaces Spaces, s Step) Step {
	s.in = append(slices.Clip(s.in), spaces)
	return s
}
