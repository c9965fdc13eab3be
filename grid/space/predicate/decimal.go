package predicate

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// A leaf is decimal if it compares exact decimal numbers. All its terms are then marked as decimal: its
// fields are read as numbers whether they hold text, integers or floats, and its constants are text without
// trailing zeros. One marked term makes a leaf decimal, and so does WithDecimals.
//
// A predicate is parsed before the fields of its space are known. Until then, a constant that a float would
// round keeps its digits beside its value. They are not encoded.

const decimalHint = "write a decimal as 12.50 or '12.50'"

// exactConstant is the decimal meaning of a constant.
type exactConstant struct {
	digits string         // as they were written, if the term is not decimal
	number decimal.Number // if it is
}

// exactMembers is the decimal meaning of the list of an in.
type exactMembers struct {
	written []term           // if the leaf is not decimal; its own list may have merged some
	numbers []decimal.Number // if it is: in the order of its list
}

// WithDecimals returns the predicate in which every comparison that involves a decimal field is exact.
// isDecimal is asked about paths as Paths gives them. The result is p itself if nothing changes. It fails with
// an [*Error] if such a field is compared with a constant that is no number.
func (p *Predicate) WithDecimals(isDecimal func(path string) bool) (*Predicate, error) {
	if !p.root.needsDecimals(isDecimal) {
		return p, nil
	}
	return finished(p.root.withDecimals(isDecimal))
}

func (c *cond) needsDecimals(isDecimal func(string) bool) bool {
	for i := range c.kids {
		if c.kids[i].needsDecimals(isDecimal) {
			return true
		}
	}
	plainNullTest := (c.op == opIsNull || c.op == opNotNull) && c.left.op == termField
	return c.op.takesDecimals() && !c.left.decimal && !plainNullTest && (c.left.reads(isDecimal) || c.right.reads(isDecimal))
}

func (op condOp) takesDecimals() bool { return op >= opEq && op <= opNotNull }

func (t *term) reads(isDecimal func(string) bool) bool {
	for i := range t.kids {
		if t.kids[i].reads(isDecimal) {
			return true
		}
	}
	return t.op == termField && isDecimal(t.path.name)
}

func (c cond) withDecimals(isDecimal func(string) bool) (_ cond, err *Error) {
	if !c.needsDecimals(isDecimal) {
		return c, nil
	}
	if c.kids != nil {
		kids := make([]cond, len(c.kids))
		for i := range kids {
			if kids[i], err = c.kids[i].withDecimals(isDecimal); err != nil {
				return cond{}, err
			}
		}
		return junction(c.op, kids), nil
	}
	leaf, err := c.asDecimal()
	if err != nil {
		return cond{}, &Error{Detail: mismatch(&c, "%s", err.Detail).Detail, Hint: err.Hint, Offset: err.Offset}
	}
	return leaf, nil
}

// asDecimal returns the decimal form of a leaf.
func (c cond) asDecimal() (_ cond, err *Error) {
	switch {
	case c.exact != nil:
		in, err := decimalMembership(c.left, c.exact.written)
		return negatedIf(c.op == opNe || c.op == opNotIn, in, err)
	case c.list != nil:
		in, err := decimalMembership(c.left, constants(c.list))
		return negatedIf(c.op == opNotIn, in, err)
	case c.op.comparison():
		return decimalComparison(c.op, c.left, c.right)
	}
	c.left, err = c.left.asDecimal()
	return c, err
}

func constants(values [][]byte) []term {
	terms := make([]term, len(values))
	for i, v := range values {
		terms[i] = term{op: termConstant, value: v}
	}
	return terms
}

// asDecimal returns the term with all its parts marked as decimal.
func (t term) asDecimal() (term, *Error) {
	switch {
	case t.decimal:
		return t, nil
	case t.op == termField:
		return t.decimalField(), nil
	case t.op != termConstant:
		return decimalCalculation(t.op, t.kids)
	case t.exact != nil:
		return decimalLiteral(t.exact.digits)
	}
	n, err := decimal.FromValue(t.value)
	if err != nil {
		var w writer
		w.value(t.value)
		return term{}, refuse(decimalHint, "%s is no decimal: %v", excerpt(w.b.String()), err)
	}
	return decimalConstant(n), nil
}

// decimalField marks a field as decimal. Of the casts it keeps that of a numeric.
func (t term) decimalField() term {
	field := term{op: termField, path: t.path, decimal: true}
	if t.cast == sqltype.AsNumeric {
		field.cast = t.cast
	}
	return field
}

func decimalLiteral(text string) (term, *Error) {
	n, err := decimal.Parse([]byte(text))
	if err != nil {
		return term{}, refuse(decimalHint, "%s is no decimal: %v", excerpt(text), err)
	}
	return decimalConstant(n), nil
}

func decimalConstant(n decimal.Number) term {
	n = n.Trim()
	return term{op: termConstant, value: n.AppendValue(nil), decimal: true, exact: &exactConstant{number: n}}
}

// onlyDecimal reports whether a term can be computed with, but only as a decimal. So it is with "0.10".
func (t term) onlyDecimal() bool {
	if t.decimal || t.op != termConstant || classOf(t.value) == classNumber {
		return t.decimal
	}
	_, err := t.asDecimal()
	return err == nil && (t.exact != nil || classOf(t.value) == classString)
}

// decimalCalculation is calculation for decimals. Constants are folded unless a division remains.
func decimalCalculation(op termOp, operands []term) (_ term, err *Error) {
	t, constant := term{op: op, kids: make([]term, len(operands)), decimal: true}, true
	for i := range operands {
		if t.kids[i], err = operands[i].asDecimal(); err != nil {
			return term{}, err
		}
		if constant = constant && t.kids[i].op == termConstant; t.kids[i].cast != sqltype.NoCast {
			t.cast = sqltype.AsDouble
		}
	}
	if !constant {
		return t, nil
	}
	switch value, ok := t.fraction(&entry{}); {
	case !ok:
		return term{}, refuse("write the value that is meant", "a constant is out of range, not finite, or divided by zero")
	case !value.divided:
		return decimalConstant(value.numerator), nil
	}
	return t, nil
}

// foldedDigits returns the exact result of a calculation of constants, or nil if it has none.
func foldedDigits(op termOp, operands []term) *exactConstant {
	t, err := decimalCalculation(op, operands)
	if err != nil || t.op != termConstant {
		return nil
	}
	return &exactConstant{digits: t.exact.number.String()}
}

// decimalComparison is comparison for decimals.
func decimalComparison(op condOp, left, right term) (c cond, err *Error) {
	if left.op == termConstant {
		op, left, right = mirrored[op], right, left
	}
	if c.left, err = left.asDecimal(); err != nil {
		return cond{}, err
	}
	if c.right, err = right.asDecimal(); err != nil {
		return cond{}, err
	}
	if c.op = op; left.op == termConstant {
		return truth(c.holdsOfDecimals(&entry{})), nil
	}
	return c, nil
}

// membershipOfTerms is membership for constants that may be decimal, or may become so.
func membershipOfTerms(left term, members []term) (cond, *Error) {
	list, decimals, digits := make([][]byte, len(members)), left.decimal, false
	for i := range members {
		list[i], decimals, digits = members[i].value, decimals || members[i].decimal, digits || members[i].exact != nil
	}
	if decimals {
		return decimalMembership(left, members)
	}
	c, err := membership(left, list)
	if digits && c.op.takesDecimals() {
		c.exact = &exactMembers{written: members}
	}
	return c, err
}

func decimalMembership(left term, members []term) (c cond, err *Error) {
	if len(members) > MaxList {
		return cond{}, refuse("ask for a range", "a list of %d values, more than %d", len(members), MaxList)
	}
	sorted := make([]term, len(members))
	for i := range members {
		if sorted[i], err = members[i].asDecimal(); err != nil {
			return cond{}, err
		}
	}
	slices.SortFunc(sorted, func(a, b term) int { return a.exact.number.Compare(b.exact.number) })
	switch sorted = slices.CompactFunc(sorted, func(a, b term) bool { return bytes.Equal(a.value, b.value) }); len(sorted) {
	case 0:
		return never, nil
	case 1:
		return decimalComparison(opEq, left, sorted[0])
	}
	c = cond{op: opIn, exact: &exactMembers{}}
	for i := range sorted {
		c.list, c.exact.numbers = append(c.list, sorted[i].value), append(c.exact.numbers, sorted[i].exact.number)
	}
	if c.left, err = left.asDecimal(); err == nil && left.op == termConstant {
		return truth(c.holdsOfDecimals(&entry{})), nil
	}
	return c, err
}

// DecimalBound is Bound for an index on a decimal field. Its values are not stored ones, but the keys by
// which the grid orders decimals.
func (p *Predicate) DecimalBound(path string) (Bound, bool) {
	return p.root.bound(path, indexKeys{decimal: true})
}

// decimalBound is the bound of a decimal leaf on its field.
func (c *cond) decimalBound() (Bound, bool) {
	switch {
	case c.op == opIn:
		keys := make([][]byte, len(c.list))
		for i, n := range c.exact.numbers {
			keys[i] = n.AppendKey(nil)
		}
		return Bound{Equal: keys}, true
	case c.right.op == termConstant && c.op != opNe:
		return compared(c.op, c.right.exact.number.AppendKey(nil)), true
	}
	return Bound{}, false
}

// noteDigits records the digits of the next constants, which stand for an argument or its elements.
func (p *parser) noteDigits(argument any) {
	list, ok := argument.([]any)
	if !ok {
		list = []any{argument}
	}
	for _, v := range list {
		exact, _ := v.(msgp.Digits)
		p.countConstant(exact.Text)
	}
}

// countConstant numbers a constant, and records its digits unless they are empty.
func (p *parser) countConstant(digits string) {
	if digits != "" {
		if p.digits == nil {
			p.digits = map[int]*exactConstant{}
		}
		p.digits[p.constants] = &exactConstant{digits: digits}
	}
	p.constants++
}

// decimalField reads the `(field)` after the word decimal.
func (p *parser) decimalField() (expr, *Error) {
	e, err := p.parenthesis()
	if err == nil && e.term.op != termField {
		err = placed(refuse("write decimal(price), or decimal '12.50' for a constant", "decimal( takes a field"), e.at)
	}
	if err == nil {
		e.term = e.term.decimalField()
	}
	return e, err
}
