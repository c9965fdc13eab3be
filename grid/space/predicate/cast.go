package predicate

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// A field with a cast, written as in sql_real(f), is read as its sort key: see sqltype.Cast. withColumns adds the casts.
// The constants of a comparison keep their stored form, and the members of a list are keys. Arithmetic over a cast has
// NaN as a value, as it does in SQL.

var encodedNaN = []byte(sqltype.NaN)

// castField reads the `(field)` after the name of a cast.
func (p *parser) castField(cast sqltype.Cast) (expr, *Error) {
	e, err := p.parenthesis()
	if err == nil && (e.term.op != termField || e.term.decimal) {
		err = placed(refuse("put the name of a field in the parentheses", "%s( takes a field", cast), e.at)
	}
	if err == nil {
		e.term = e.term.withCast(cast)
	}
	return e, err
}

// withCast returns a field with the cast that its text or its encoding has.
func (t term) withCast(cast sqltype.Cast) term {
	t.cast, t.path = cast, &path{steps: t.path.steps, name: t.path.name}
	if cast == sqltype.AsPart {
		t.cast, t.path.part = sqltype.NoCast, true
	}
	return t
}

// writtenCast is the inverse of withCast.
func (t *term) writtenCast() sqltype.Cast {
	if t.op == termField && t.path.part {
		return sqltype.AsPart
	}
	return t.cast
}

// castField reads what follows termCast.
func (d *decoder) castField() (term, *Error) {
	code, err := d.count(math.MaxUint8)
	cast := sqltype.Cast(code)
	if err != nil || !cast.Known() || d.decimal && cast != sqltype.AsNumeric && cast != sqltype.AsPart {
		return term{}, refuse("", "no cast of a field")
	}
	p, err := d.path()
	if err != nil {
		return term{}, err
	}
	return term{op: termField, path: p, decimal: d.decimal}.withCast(cast), nil
}

// holdsOfCasts decides a leaf that has a cast.
func (c *cond) holdsOfCasts(e *entry) bool {
	var leftRoom, rightRoom sqltype.KeyBuffer
	others := cmp.Or(c.left.cast, c.right.cast).OfOperand()
	a, b := c.left.key(e, others, leftRoom[:0]), c.right.key(e, others, rightRoom[:0])
	switch {
	case a == nil || b == nil:
	case others.IsNumber() && c.op.ordering():
		return isNumberKey(a) && isNumberKey(b) && c.op.accepts(msgp.Compare(a, b))
	case others.IsLower() && c.op == opILike:
		return likes(opLike, a, b)
	case others.IsLower() && c.op == opNotILike:
		return likes(opNotLike, a, b)
	}
	return c.leaf(a, b)
}

func isNumberKey(v []byte) bool { return classOf(v) == classNumber || string(v) == sqltype.NaN }

// key is eval in a leaf that has a cast. others is the cast for a term without one.
func (t *term) key(e *entry, others sqltype.Cast, room []byte) []byte {
	var v []byte
	switch t.op {
	case termNone:
	case termField:
		v = e.locate(t.path)
	case termConstant:
		v = t.value
	default:
		n := t.castNumber(e)
		if math.IsNaN(n.f) {
			return encodedNaN
		}
		if n.form == unknownNumber {
			return nil
		}
		return n.append(room)
	}
	if v == nil {
		return nil
	}
	return cmp.Or(t.cast, others).Key(room, v)
}

// castNumber is number for a term in which a float may be NaN.
func (t *term) castNumber(e *entry) number {
	nan := number{form: floatNumber, f: math.NaN()}
	switch {
	case t.cast == sqltype.NoCast:
		return t.number(e)
	case t.kids == nil:
		var room sqltype.KeyBuffer
		v := t.value
		if t.op == termField {
			v = t.cast.Key(room[:0], e.locate(t.path))
		}
		if string(v) == sqltype.NaN {
			return nan
		}
		return floatOfKey(v)
	}
	a := t.kids[0].castNumber(e)
	if t.op == termNeg {
		return number{form: a.form, f: -a.f}
	}
	b := t.kids[1].castNumber(e)
	n := compute(t.op, a, b)
	dividesByZero := (t.op == termDiv || t.op == termMod) && b.widened() == 0 && !math.IsNaN(a.f)
	if n.form == unknownNumber && a.form != unknownNumber && b.form != unknownNumber && !dividesByZero {
		return nan
	}
	return n
}

// floatOfKey reads a number as a float. The key of a whole float is an integer, which must not be divided as one.
func floatOfKey(v []byte) number {
	if u, _, err := msgp.ReadUint(v); err == nil {
		return float(float64(u))
	}
	n := numberOf(v)
	if n.form == integerNumber {
		return float(n.widened())
	}
	return n
}

// readsNonFinite reports whether a field of a decimal term has a cast, and is NaN or infinite.
func (t *term) readsNonFinite(e *entry) bool {
	if t.cast == sqltype.NoCast {
		return false
	}
	for i := range t.kids {
		if t.kids[i].readsNonFinite(e) {
			return true
		}
	}
	if t.op != termField {
		return false
	}
	n, err := decimal.FromValue(e.locate(t.path))
	return err == nil && !n.Finite()
}

// holdsOfNonFinite decides a decimal leaf with floats, whose rules for NaN and the infinities are those of a numeric.
func (c *cond) holdsOfNonFinite(e *entry) bool {
	floats := cond{op: c.op, left: c.left.asDouble(), right: c.right.asDouble()}
	for _, member := range c.list {
		floats.list = append(floats.list, sqltype.AsDouble.Key(nil, member))
	}
	return floats.holdsOfCasts(e)
}

func (t *term) asDouble() term {
	double := term{op: t.op, path: t.path, cast: sqltype.AsDouble}
	if t.op == termConstant {
		double.value = sqltype.AsDouble.Key(nil, t.value)
	}
	for i := range t.kids {
		double.kids = append(double.kids, t.kids[i].asDouble())
	}
	return double
}

// castBound is Bound for an index that holds the keys of a cast. Its values are such keys.
func (p *Predicate) castBound(path string, cast sqltype.Cast) (Bound, bool) {
	return p.root.bound(path, indexKeys{cast: cast})
}

// castBound is the bound of a leaf on the keys of its field. Without the cast only equality has one, since the stored
// values have another order.
func (c *cond) castBound(cast sqltype.Cast) (Bound, bool) {
	members := c.list
	switch {
	case c.left.cast == cast && c.op == opIn:
		return among(members), true
	case c.left.cast == cast && c.right.op == termConstant && (c.op == opEq || c.op.ordering()):
		return comparedKey(c.op, cast, cast.OfOperand().Key(nil, c.right.value)), true
	case c.left.cast != sqltype.NoCast:
		return Bound{}, false
	case c.op == opEq && c.right.op == termConstant:
		members = [][]byte{c.right.value}
	case c.op != opIn:
		return Bound{}, false
	}
	keys := make([][]byte, len(members))
	for i, v := range members {
		keys[i] = cast.Key(nil, v)
	}
	slices.SortFunc(keys, compareSpelled)
	return among(slices.CompactFunc(keys, bytes.Equal)), true
}

// comparedKey is compared for keys. Those of numbers end with NaN.
func comparedKey(op condOp, cast sqltype.Cast, key []byte) Bound {
	if op == opEq || !cast.IsNumber() {
		return compared(op, key)
	}
	b := Bound{Low: extents[classNumber].Low, High: encodedNaN}
	if op == opLt || op == opLe {
		b.High, b.HighOpen = key, op == opLt
	} else {
		b.Low, b.LowOpen = key, op == opGt
	}
	return b
}
