package space

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// BindFilter returns a template and a predicate, both as in Op, that compare the decimal fields of the space
// as numbers and its SQL types as SQL does, wherever they are evaluated. A template compares bytes, so its decimals move into the
// predicate. Binding again changes nothing. The error is an *Error, for a constant that its field cannot be
// compared with.
func (d *Definition) BindFilter(template, condition []byte) (boundTemplate, boundCondition []byte, err error) {
	if !d.converts() {
		return template, condition, nil
	}
	return d.bindFilter(template, condition, predicate.Decode, d.BindCondition)
}

// BindCondition is BindFilter for a parsed predicate, whose constants still have all their digits.
func (d *Definition) BindCondition(p *predicate.Predicate) (*predicate.Predicate, error) {
	if slices.ContainsFunc(d.Fields, Field.isCaseless) {
		var err error
		if p, err = privatePredicate.WithCaseless(p, d.column); err != nil {
			return nil, d.refuseBinding(err)
		}
	}
	return d.bindInPartition(p)
}

// bindInPartition is the part of BindCondition that the replicas of every release agree on.
func (d *Definition) bindInPartition(p *predicate.Predicate) (*predicate.Predicate, error) {
	bound, err := d.bindColumns(p)
	if err != nil {
		return nil, err
	}
	bound, err = bound.WithDecimals(d.declaresDecimal)
	if err == nil && d.hasSQLTypes() {
		bound, err = privatePredicate.WithSQLTypes(bound, d.sqlTypeAt)
	}
	return bound, d.refuseBinding(err)
}

func (d *Definition) refuseBinding(err error) error {
	if refused, ok := errors.AsType[*predicate.Error](err); ok {
		return &Error{Code: CodeInvalid, Detail: fmt.Sprintf("space %q: %s", d.Name, refused.Detail), Hint: refused.Hint, unfit: true}
	}
	return err
}

func (d *Definition) bindFilter(template, condition []byte, decode decodePredicate, bind func(*predicate.Predicate) (*predicate.Predicate, error)) (boundTemplate, boundCondition []byte, err error) {
	template, parts, err := d.bindTemplate(template)
	if err != nil || len(parts) == 0 && len(condition) == 0 {
		return template, condition, d.refuseBinding(err)
	}
	var given *predicate.Predicate
	if len(condition) > 0 {
		if given, err = decode(condition); err != nil {
			return nil, nil, d.refuseBinding(err)
		}
	}
	bound := given
	if len(parts) > 0 {
		if given != nil {
			parts = append(parts, given)
		}
		if bound, err = predicate.And(parts...); err != nil {
			return nil, nil, d.refuseBinding(err)
		}
	}
	if bound, err = bind(bound); err != nil || bound == given {
		return template, condition, err
	}
	return template, bound.Append(nil), nil
}

// bindTemplate returns a template without the fields whose bytes cannot be compared, and a test for each of them. A
// field inside of a map stays, in its stored form, because the template demands the whole map.
func (d *Definition) bindTemplate(template []byte) (rest []byte, tests []*predicate.Predicate, err error) {
	if len(template) == 0 || !msgp.IsCanonical(template) {
		return template, nil, nil
	}
	for name, v := range msgp.EachField(template) {
		path := quotedStep(string(name))
		if msgp.KindOf(v) == msgp.Nil {
			continue
		}
		if stored, ok := d.templateValue(path, v); ok {
			if !bytes.Equal(stored, v) {
				if template, err = msgp.SetField(nil, template, string(name), stored); err != nil {
					return nil, nil, err
				}
			}
			continue
		}
		if cast := d.column(path).Cast(); cast.IsFloat() { // a template has values of the column's type
			v = cast.Key(nil, v)
		}
		value, err := msgp.Decode(v)
		if err != nil {
			return nil, nil, err
		}
		test, err := predicate.Eq(path, value)
		if err != nil {
			return nil, nil, err
		}
		at, err := msgp.Locate(template, string(name), nil)
		if err != nil {
			return nil, nil, err
		}
		template, tests = at.Unset(nil), append(tests, test)
	}
	for _, f := range d.Fields {
		if f.isNumbered() && strings.Contains(f.Path, ".") {
			if stored, _ := f.storedIn(template, f.Path); stored != nil { // what does not fit matches nothing
				template = stored
			}
		}
	}
	if len(tests) > 0 && hasNoFields(KindFields, template) {
		template = nil
	}
	return template, tests, nil
}

// templateValue returns the bytes that a field has if it equals a value, and false if that takes a predicate.
func (d *Definition) templateValue(path string, v []byte) ([]byte, bool) {
	t := sqltype.Type(d.sqlTypeAt(path))
	stored, err := t.Constant(v)
	column := d.column(path)
	return stored, err == nil && t.Comparable() && !d.declaresDecimal(path) && column.Comparable() && !column.IsFloat()
}

// boundFilter is BindFilter inside a partition. A filter that cannot be bound keeps the meaning that it has
// for its sender, which does not know these types.
func (p *Partition) boundFilter(sp *entries, template, condition []byte) (boundTemplate, boundCondition []byte) {
	if sp.converts {
		if t, c, err := sp.def.bindFilter(template, condition, p.predicates.decode, sp.def.bindInPartition); err == nil {
			return t, c
		}
		unmarked := sp.def.unmarked()
		if t, c, err := unmarked.bindFilter(template, condition, p.predicates.decode, unmarked.bindInPartition); err == nil {
			return t, c
		}
	}
	return template, condition
}

// setFilter replaces the operation's filter, and reports whether the new one differs.
func (o *Op) setFilter(template, condition []byte) bool {
	changed := !bytes.Equal(template, o.Template) || !bytes.Equal(condition, o.Predicate)
	o.Template, o.Predicate = template, condition
	return changed
}

// decimalBound is bound for an index on a decimal field. Its values are keys: see decimal.Key.
func (f *filter) decimalBound(path string) (predicate.Bound, bool) {
	if v, ok := f.equal(path); ok {
		return predicate.Bound{Equal: [][]byte{decimal.Key(nil, v)}}, true
	}
	if f.predicate == nil {
		return predicate.Bound{}, false
	}
	return f.predicate.DecimalBound(path)
}
