package grid

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// Filter selects entries. It is a [Template], a condition from [Where], or both combined with
// [Condition.And]. A nil Filter matches all entries.
type Filter interface {
	// parts returns the encoded template and condition; either may be nil.
	parts() (template, condition []byte, err error)
}

// Condition is a predicate on an entry. It serves as a filter in searches and as a precondition in
// changes.
type Condition struct {
	p   *predicate.Predicate
	err error // parse error, returned when the condition is used
	// args are those that still need the stored form of their field; nil if there are none.
	args *conditionArguments
}

// Where parses a condition, such as
//
//	grid.Where("price < ? and section = ?", 20, "A")
//
// The syntax is that of package predicate: comparisons, in, between, prefix, contains and is null,
// combined with and, or and not, over fields, constants and arithmetic. Arguments replace the
// placeholders ?, $1 or :name. A syntax error is returned by the call that uses the condition. It
// matches ErrInvalid and wraps a *predicate.Error with the position.
//
// A [Space] converts arguments and constants to the stored form of their fields, so you can match a
// UUID by its value or its text. A comparison that the stored form does not support is ErrInvalid,
// and the error names the field.
func Where(text string, args ...any) Condition {
	parsed, kept, unstored := splitArguments(args)
	if unstored != nil {
		_, err := predicate.Parse(text, args...) // err gives the position, unstored the field
		return Condition{err: errors.Join(err, unstored)}
	}
	p, err := predicate.Parse(text, parsed...)
	return Condition{p: p, err: err, args: kept}
}

// And returns a filter that matches entries that satisfy both the condition and the template.
func (c Condition) And(t Template) Filter { return combinedFilter{c, t} }

//nolint:unparam // a Filter has two parts
func (c Condition) parts() (template, condition []byte, err error) {
	if c.args != nil && c.err == nil {
		c = c.untyped(&space.Definition{}) // only to get its error
	}
	switch {
	case errors.Is(c.err, space.ErrInvalid):
		return nil, nil, c.err
	case c.err != nil:
		return nil, nil, fmt.Errorf("%w: %w", space.ErrInvalid, c.err)
	case c.p == nil:
		return nil, nil, nil
	}
	return nil, c.p.Append(nil), nil
}

// asCondition reads what parts returned.
func asCondition(condition []byte) Condition {
	p, err := predicate.Decode(condition)
	return Condition{p: p, err: err}
}

// combinedFilter is a condition and a template, both of which must hold.
type combinedFilter struct {
	condition Condition
	template  Template
}

func (n combinedFilter) parts() (template, condition []byte, err error) {
	if _, condition, err = n.condition.parts(); err != nil {
		return nil, nil, err
	}
	template, err = n.template.encode()
	return template, condition, err
}

// filterFor encodes a filter, which may be nil, for a space. It rejects a filter that names an
// undeclared field and so could never match.
func filterFor(def *space.Definition, f Filter) (template, condition []byte, err error) {
	if f == nil {
		return nil, nil, nil
	}
	if hasArguments(f) {
		f = bindFilter(f, untypedBinder(def))
	}
	if template, condition, err = f.parts(); err != nil {
		return nil, nil, err
	}
	return template, condition, def.CheckFilter(template, condition)
}

//nolint:unparam // a Filter has two parts
func (t Template) parts() (template, condition []byte, err error) {
	template, err = t.encode()
	return template, nil, err
}
