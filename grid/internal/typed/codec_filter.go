package typed

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// Filter arguments are bound late. A filter is built before its space is known, but the stored form
// of a value such as a UUID depends on the tag of its field. So a condition keeps such arguments,
// and is bound to a space when it is used: each constant is replaced by the stored values that
// represent it in its field.

// conditionArguments are the arguments that have several forms, by the constant that each was parsed as.
type conditionArguments struct {
	byConstant map[string]gocodec.Argument
}

// constantBinder returns the stored values that stand for an argument in the field at a path. op is as in
// predicate.Rewrite.
type constantBinder func(path []string, op string, a gocodec.Argument) ([][]byte, error)

// ordinaryValue reports whether a value is of a common type that has only one form.
func ordinaryValue(v any) bool {
	switch v.(type) {
	case nil, bool, int, int64, float64, string, []byte, []string, []int, msgp.Digits:
		return true
	case time.Time:
		return !zonedTime(v)
	}
	return false
}

// zonedTime reports whether a value is a time outside UTC. A constant has no zone, which a date field needs.
func zonedTime(v any) bool {
	t, ok := v.(time.Time)
	if p, pointer := v.(*time.Time); pointer && p != nil {
		t, ok = *p, true
	}
	_, offset := t.Zone()
	return ok && offset != 0
}

// splitArguments returns arguments that predicate.Parse takes, and those of them that have several forms.
func splitArguments(args []any) (parsed []any, kept *conditionArguments, err error) {
	if !slices.ContainsFunc(args, func(v any) bool { return !ordinaryValue(v) }) {
		return args, nil, nil
	}
	kept, parsed = &conditionArguments{byConstant: map[string]gocodec.Argument{}}, slices.Clone(args)
	for i, v := range args {
		if named, ok := v.(map[string]any); ok && len(args) == 1 {
			named = maps.Clone(named)
			for name, v := range named {
				if plain, err := kept.add(v); err == nil { // otherwise Parse reports it, if the name is used
					named[name] = plain
				}
			}
			parsed[i] = named
		} else if parsed[i], err = kept.add(v); err != nil {
			return nil, nil, errPath("argument", strconv.Itoa(i+1), err)
		}
	}
	if len(kept.byConstant) == 0 {
		kept = nil
	}
	return parsed, kept, nil
}

// add keeps an argument, and the elements of a list, which `in` takes one by one. It returns what to parse.
func (c *conditionArguments) add(v any) (any, error) {
	a, err := c.keep(v)
	if err != nil {
		return nil, err
	}
	list := reflect.ValueOf(v)
	_, mixed := v.([]any)
	if _, times := v.([]time.Time); msgp.KindOf(a.Value) != msgp.Array || a.Literal() && !mixed && !times || list.Kind() != reflect.Slice && list.Kind() != reflect.Array {
		if _, has := v.(msgp.Digits); has {
			return v, nil
		}
		if a.HasStruct() {
			v, err = msgp.Decode(a.Value)
		}
		return withDigits(v, a), err
	}
	elements := make([]any, list.Len())
	for i := range elements {
		element, err := c.keep(list.Index(i).Interface())
		if err == nil {
			elements[i], err = msgp.Decode(element.Value)
		}
		if err != nil {
			return nil, err
		}
		elements[i] = withDigits(elements[i], element)
	}
	if parsed, err := msgp.AppendValue(nil, elements); err == nil && !a.Literal() {
		c.byConstant[string(parsed)] = a
	}
	return elements, nil
}

func (c *conditionArguments) keep(v any) (gocodec.Argument, error) {
	a, err := gocodec.NewArgument(v)
	if err == nil && (!a.Literal() || zonedTime(v)) {
		c.byConstant[string(a.Value)] = a
	}
	return a, err
}

// bind returns the condition with its constants replaced. If all their forms together exceed the limits of
// a predicate, as those of a long list may, it uses the form that a write stores.
func (c Condition) bind(binder constantBinder) Condition {
	if c.err != nil || c.p == nil {
		return c
	}
	bound := c.rewritten(binder)
	if _, tooLarge := errors.AsType[*predicate.Error](bound.err); !tooLarge {
		return bound
	}
	return c.rewritten(func(path []string, op string, a gocodec.Argument) ([][]byte, error) {
		values, err := binder(path, op, a)
		return values[:min(len(values), 1)], err
	})
}

func (c Condition) rewritten(binder constantBinder) Condition {
	p, err := c.p.Rewrite(func(path, op string, constant []byte) ([][]byte, error) {
		steps, err := predicate.SplitPath(path)
		if err != nil {
			return [][]byte{constant}, nil //nolint:nilerr // no struct has such a field
		}
		if c.args != nil {
			if a, ok := c.args.byConstant[string(constant)]; ok {
				return binder(steps, op, a)
			}
		}
		return binder(steps, op, gocodec.Argument{Value: constant})
	})
	return Condition{p: p, err: err}
}

// untyped binds the arguments of a condition to a space without a Go type.
func (c Condition) untyped(def *space.Definition) Condition {
	if c.args == nil {
		return c
	}
	return c.bind(untypedBinder(def))
}

// untypedBinder matches an argument in each form that its field may hold.
func untypedBinder(def *space.Definition) constantBinder {
	return withSQLTypes(def, func(path []string, op string, a gocodec.Argument) ([][]byte, error) {
		values, err := a.Untyped(path, op)
		if len(values) < 2 || op != "=" {
			return values, err
		}
		admitted := slices.DeleteFunc(slices.Clone(values), func(v []byte) bool {
			p, err := equalsAny(path, [][]byte{v})
			return err != nil || def.CheckFilter(nil, p.Append(nil)) != nil
		})
		if len(admitted) == 0 {
			return values[:1], nil // so that CheckFilter reports the error
		}
		return admitted, nil
	})
}

// equalsAny returns the predicate that the field at a path has one of the stored values.
func equalsAny(path []string, values [][]byte) (_ *predicate.Predicate, err error) {
	members := make([]any, len(values))
	for i, v := range values {
		if members[i], err = msgp.Decode(v); err != nil {
			return nil, err
		}
	}
	steps := make([]string, len(path))
	for i, step := range path {
		steps[i] = declared.QuotedStep(step)
	}
	return predicate.In(strings.Join(steps, "."), members...)
}

// hasArguments reports whether a filter may have values that need the stored form of their field.
func hasArguments(f Filter) bool {
	switch f := f.(type) {
	case Condition:
		return f.args != nil
	case combinedFilter:
		return f.condition.args != nil || hasArguments(f.template)
	case Template:
		for _, v := range f {
			if !ordinaryValue(v) {
				return true
			}
		}
	}
	return false
}

// boundFilter is a filter whose values have the stored form of their fields.
type boundFilter struct {
	template  []byte
	condition Condition
}

func (b boundFilter) parts() (template, condition []byte, err error) {
	_, condition, err = b.condition.parts()
	return b.template, condition, err
}

// failedFilter is a filter that could not be bound. The call that uses it returns the error.
type failedFilter struct{ err error }

//nolint:unparam // a Filter has two parts
func (f failedFilter) parts() (template, condition []byte, err error) { return nil, nil, f.err }

// bindFilter binds both parts of a filter. A template field with several stored forms moves into
// the condition, and so does one that an absent field matches.
func bindFilter(f Filter, binder constantBinder, zeros zeroFields) Filter {
	var n combinedFilter
	switch f := f.(type) {
	case Condition:
		n.condition = f
	case Template:
		n.template = f
	case combinedFilter:
		n = f
	default:
		return f
	}
	b := boundFilter{condition: n.condition.bind(binder)}
	for _, name := range slices.Sorted(maps.Keys(n.template)) {
		if err := b.addField(name, n.template[name], binder, zeros); err != nil {
			return failedFilter{fmt.Errorf("template: %w", err)}
		}
	}
	b.condition = zeros.apply(b.condition)
	return b
}

// addField adds a field of a template.
func (b *boundFilter) addField(name string, v any, binder constantBinder, zeros zeroFields) error {
	a, err := gocodec.NewArgument(v)
	if err != nil {
		return errPath("field", name, err)
	}
	values := [][]byte{a.Value}
	if msgp.KindOf(a.Value) != msgp.Nil {
		if values, err = binder([]string{name}, "=", a); err != nil {
			return err
		}
	}
	if len(values) == 1 && !zeros.has(declared.QuotedStep(name), values[0]) {
		if b.template, err = msgp.SetField(nil, b.template, name, values[0]); err != nil {
			return unstorable(err, "")
		}
		return nil
	}
	p, err := equalsAny([]string{name}, values)
	if err == nil && b.condition.p != nil {
		p, err = predicate.And(b.condition.p, p)
	}
	if b.condition.err == nil {
		b.condition = Condition{p: p, err: err}
	}
	return nil
}

// Bind returns a filter with its values in the stored form of the struct's fields. current is the space's
// definition, or nil.
func (l *Layout) Bind(current *space.Definition, f Filter) Filter {
	if err := l.checkColumns(nil); err != nil {
		return failedFilter{err}
	}
	if l.Renames() {
		f = renamedFilter(f, l.StoredName)
	}
	if f = BindDecimals(current, f); !l.Converts && !hasArguments(f) && l.zeros == nil {
		return bindSQLTypes(current, f)
	}
	return bindSQLTypes(current, bindFilter(f, withSQLTypes(current, l.Plan.Compared), l.zeros))
}
