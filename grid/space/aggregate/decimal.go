package aggregate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// decimalSumBytes is what a decimal sum takes in memory, roughly.
const decimalSumBytes = 96

// decimalPath is a path of a specification that leads to a decimal field.
type decimalPath struct {
	path string
	decimal.Type
}

// Bind makes the columns and groups exact for the decimal fields of a space. Their sums, averages, extremes
// and groups are then strings such as "12.50". Enums are ordered by their labels, and Validate then refuses
// what the grid cannot compute for an SQL type. Package grid calls it.
func (s *Spec) Bind(def *space.Definition) {
	s.bindSQLTypes(def)
	s.bindMarks(def)
	s.decimals = nil
	for _, f := range def.Fields {
		reads := func(c Column) bool { return c.Path == f.Path && c.Func != FuncCount }
		if f.Type == predicate.Decimal && (slices.Contains(s.GroupBy, f.Path) || slices.ContainsFunc(s.Columns, reads)) {
			s.decimals = append(s.decimals, decimalPath{f.Path, decimal.Type{Precision: f.Precision, Scale: f.Scale}})
		}
	}
}

// BindHaving returns a condition on the rows of a bound specification that is exact for their decimals and SQL
// types. The error is a *space.Error, for a value that is compared with what is not of its type.
func (s *Spec) BindHaving(having *predicate.Predicate) (*predicate.Predicate, error) {
	having, err := privatePredicate.WithColumns(having, func(path string) sqltype.Column {
		if steps, err := predicate.SplitPath(path); err == nil && len(steps) == 1 {
			return s.shownMarked(steps[0])
		}
		return sqltype.Column{}
	})
	if err == nil {
		having, err = having.WithDecimals(func(path string) bool {
			steps, err := predicate.SplitPath(path)
			return err == nil && len(steps) == 1 && s.showsDecimal(steps[0])
		})
	}
	if err == nil && len(s.sqlTypes) > 0 {
		having, err = privatePredicate.WithSQLTypes(having, func(path string) string {
			if steps, err := predicate.SplitPath(path); err == nil && len(steps) == 1 {
				return string(s.shownSQLType(steps[0]))
			}
			return ""
		})
	}
	if err != nil {
		return nil, invalid("", "the condition on rows: %v", err)
	}
	return having, nil
}

// decimalAt returns the type of the decimal field at a path, or nil.
func (s *Spec) decimalAt(path string) *decimal.Type {
	for i := range s.decimals {
		if s.decimals[i].path == path {
			return &s.decimals[i].Type
		}
	}
	return nil
}

// showsDecimal reports whether the column or the group of a name has decimals as its values.
func (s *Spec) showsDecimal(name string) bool {
	if i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Title() == name }); i >= 0 {
		c := &s.Columns[i]
		return c.Func >= FuncSum && c.Func <= FuncAvg && s.decimalAt(c.Path) != nil
	}
	return s.decimalAt(name) != nil
}

// comparer returns the order of the column or the group of a name.
func (s *Spec) comparer(name string) func(a, b []byte) int {
	path, compare := name, s.shownMarked(name).Cast().Compare
	if i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Title() == name }); i >= 0 {
		path = s.Columns[i].Path
	}
	if s.showsDecimal(name) {
		compare = decimal.CompareValues
	} else if t := s.shownSQLType(name); t.Kind() == sqltype.Enum {
		compare = t.Compare
	}
	return func(a, b []byte) int { return s.placingNulls(path, a, b, compare(a, b)) }
}

// compareAt orders two values of a path.
func (s *Spec) compareAt(path string, a, b []byte) int {
	if s.decimalAt(path) != nil {
		return decimal.CompareValues(a, b)
	}
	if t := s.sqlTypeAt(path); t != "" && t.Kind() == sqltype.Enum {
		return t.Compare(a, b)
	}
	if cast := s.castAt(path); cast != sqltype.NoCast {
		return cast.Compare(a, b)
	}
	return msgp.Compare(a, b)
}

// appendDecimals appends the decimals of a specification, if it has any.
func (s *Spec) appendDecimals(dst []byte) []byte {
	if len(s.decimals) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(len(s.decimals)))
	for _, d := range s.decimals {
		dst = append(appendBytes(dst, d.path), d.Precision, d.Scale)
	}
	return dst
}

func (s *Spec) readDecimals(d *decoder) {
	if len(d.b) == 0 {
		return
	}
	for range d.count(MaxGroupBy+MaxColumns, 3) {
		x := decimalPath{string(d.bytes()), decimal.Type{Precision: d.byte(), Scale: d.byte()}}
		if s.decimals = append(s.decimals, x); !x.Valid() {
			d.fail()
		}
	}
	if len(s.decimals) == 0 {
		d.fail()
	}
}

// plainAt is plain for the value of a path, which may be a decimal.
func (p *Partial) plainAt(path string, v []byte) []byte {
	t := p.spec.decimalAt(path)
	if cast := p.spec.castAt(path); cast.IsFloat() {
		p.room = append(p.room[:0], cast.Printed(p.room[:0], v)...)
		return p.room
	}
	if t == nil {
		return p.plain(v)
	}
	n, err := decimal.FromValue(v)
	if err != nil {
		return v
	}
	p.room = t.Normal(n).AppendValue(p.room[:0])
	return p.room
}

// sumDecimal adds the value of a decimal field to a cell.
func (p *Partial) sumDecimal(c *Column, x *cell, v, key []byte) error {
	n, err := decimal.FromValue(v)
	if err == nil && x.decimalSum == nil {
		if err := p.startDecimalSum(x); err != nil {
			return err
		}
	}
	if err == nil {
		err = x.decimalSum.Add(n)
	}
	if err == nil {
		x.n++
		return nil
	}
	code := space.CodeWrongKind
	if errors.Is(err, decimal.ErrTooLong) {
		code = space.CodeRange
	}
	return &space.Error{
		Code: code, Detail: fmt.Sprintf("aggregate: %s: field %s of the entry %.100q: %v", c.Title(), c.Path, key, err),
		Hint: fmt.Sprintf("repair the entry, or leave it out by a condition such as %s * 0 = 0", c.Path),
	}
}

func (p *Partial) startDecimalSum(x *cell) error {
	x.decimalSum = new(decimal.Sum)
	return p.hold(decimalSumBytes)
}

// mergeDecimalSum adds the total of another partial to a cell.
func (p *Partial) mergeDecimalSum(x *cell, total decimal.Number) error {
	if x.decimalSum == nil {
		if err := p.startDecimalSum(x); err != nil {
			return err
		}
	}
	if x.decimalSum.Merge(total) != nil {
		return damaged()
	}
	return nil
}

// finishDecimal returns the value of a cell that has seen decimals, at no less than the scale of their type.
// It returns false for an extreme that is no number.
func (c *Column) finishDecimal(x *cell, t decimal.Type) (string, bool) {
	if x.decimalSum == nil {
		n, err := decimal.FromValue(x.value)
		if fitted, unfit := t.Fit(n); unfit == nil {
			n = fitted
		}
		return n.String(), err == nil
	}
	zero, _ := t.Fit(decimal.Number{})
	_ = x.decimalSum.Add(zero) // it is finite and short
	if c.Func == FuncAvg {
		return x.decimalSum.Mean(x.n).String(), true
	}
	return x.decimalSum.Total().String(), true
}
