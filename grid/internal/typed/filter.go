package typed

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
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

// Where implements grid.Where.
func Where(text string, args ...any) Condition {
	parsed, kept, unstored := splitArguments(args)
	if unstored != nil {
		_, err := predicate.Parse(text, args...) // err gives the position, unstored the field
		return Condition{err: errors.Join(err, unstored)}
	}
	p, err := predicate.Parse(text, parsed...)
	if err != nil && parsesWithOtherText(text, parsed) {
		err = fmt.Errorf("%w: %w", private.Space.Unfit(&space.Error{Code: space.CodeInvalid}), err)
	}
	return Condition{p: p, err: err, args: kept}
}

// parsesWithOtherText reports whether a condition is refused only for what its string arguments say, as for a pattern that ends
// in a backslash. That is the mistake of whoever has typed them, and not of the program.
func parsesWithOtherText(text string, args []any) bool {
	plain := slices.Clone(args)
	for i := range plain {
		if _, isText := plain[i].(string); isText {
			plain[i] = "a"
		}
	}
	_, err := predicate.Parse(text, plain...)
	return err == nil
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

// FilterFor encodes a filter, which may be nil, for a space. It rejects a filter that names an
// undeclared field and so could never match.
func FilterFor(def *space.Definition, f Filter) (template, condition []byte, err error) {
	if f == nil {
		return nil, nil, nil
	}
	if len(def.Aliases) > 0 {
		f = renamedFilter(f, private.Space.StoredNames(def))
	}
	if f = BindDecimals(def, f); hasArguments(f) {
		f = bindFilter(f, untypedBinder(def), nil)
	}
	if template, condition, err = f.parts(); err != nil {
		return nil, nil, err
	}
	if template, condition, err = def.BindFilter(template, condition); err != nil {
		return nil, nil, err
	}
	return template, condition, def.CheckFilter(template, condition)
}

//nolint:unparam // a Filter has two parts
func (t Template) parts() (template, condition []byte, err error) {
	template, err = t.encode()
	return template, nil, err
}

// Predicate returns the parsed form of a condition, or the error that a call with it would return. bind,
// which may be nil, makes it exact for decimals. Both are nil for the zero Condition.
func Predicate(c Condition, bind func(*predicate.Predicate) (*predicate.Predicate, error)) (*predicate.Predicate, error) {
	if c.err == nil && c.p != nil && bind != nil {
		c.p, c.err = bind(c.p)
	}
	_, _, err := c.parts()
	return c.p, err
}

// Resolve checks a filter without a template, and the names of top-level fields, for a space. It returns a condition
// that needs no further binding, and its encoding.
func Resolve(def *space.Definition, f Filter, fields []string) (Condition, []byte, error) {
	for _, name := range fields {
		step := declared.QuotedStep(name)
		declares := func(x space.Field) bool { return x.Path == step || strings.HasPrefix(x.Path, step+".") }
		if len(def.Fields) > 0 && !slices.ContainsFunc(def.Fields, declares) {
			return Condition{}, nil, &space.Error{
				Code: space.CodeInvalid, Detail: fmt.Sprintf("the entries of space %q have no field %q", def.Name, name),
				Hint: "give the stored name of a top-level field",
			}
		}
	}
	_, condition, err := FilterFor(def, f)
	if err != nil || condition == nil {
		return Condition{}, nil, err
	}
	return asCondition(condition), condition, nil
}
