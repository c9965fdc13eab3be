package predicate

import (
	"bytes"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// Fields with SQL types are compared by rewriting the predicate, so matching and indexes know nothing of them.
// Constants get the stored form of their field, the order of an enum becomes a list of labels, and a time becomes
// the date before it. A rewritten predicate is not changed by another rewrite.

const textHint = "test its text with like, ilike or prefix, or declare the field as string to compare its text"

// withSQLTypes returns the predicate that compares fields as their SQL types do. typeOf returns the SQL of a
// space.Field for a path as Paths gives it, or "". The result is p itself if nothing changes. It fails with an
// [*Error] that names the type if a constant is none of its values, or if the answer could differ from that of SQL.
func (p *Predicate) withSQLTypes(typeOf func(path string) string) (*Predicate, error) {
	b := sqlBinder{typeOf: func(path string) sqltype.Type { return sqltype.Type(typeOf(path)) }}
	root, err := b.cond(p.root)
	if err == nil && !b.changed {
		return p, nil
	}
	return finished(root, err)
}

type sqlBinder struct {
	typeOf  func(path string) sqltype.Type
	changed bool
}

func (b *sqlBinder) cond(c cond) (_ cond, err *Error) {
	if c.kids == nil {
		return b.leaf(c)
	}
	kids := make([]cond, len(c.kids))
	for i := range kids {
		if kids[i], err = b.cond(c.kids[i]); err != nil {
			return cond{}, err
		}
	}
	return junction(c.op, kids), nil
}

// typeIn returns the type of the first field of a term that has one, and the path of that field.
func (b *sqlBinder) typeIn(t *term) (sqltype.Type, string) {
	if t.op == termField {
		return b.typeOf(t.path.name), t.path.name
	}
	for i := range t.kids {
		if of, path := b.typeIn(&t.kids[i]); of != "" {
			return of, path
		}
	}
	return "", ""
}

// sqlLeaf is a leaf with the field in it that has an SQL type.
type sqlLeaf struct {
	cond
	of   sqltype.Type
	path string
}

func (l *sqlLeaf) refuse(hint, why string) *Error {
	err := mismatch(&l.cond, "%s is of type %s, %s", l.path, l.of.Name(), why)
	err.Hint = hint
	return err
}

func (b *sqlBinder) leaf(c cond) (cond, *Error) {
	l := sqlLeaf{cond: c}
	l.of, l.path = b.typeIn(&c.left)
	if l.of == "" {
		l.of, l.path = b.typeIn(&c.right)
	}
	switch {
	case l.of == "", c.op.pattern(), c.op == opPrefix, c.op == opNotPrefix, c.left.op == termField && (c.op == opIsNull || c.op == opNotNull):
		return c, nil
	case c.left.decimal && (l.of.Kind() == sqltype.Document || l.of.Kind() == sqltype.Opaque): // an explicit conversion
		return c, nil
	case c.left.kids != nil || c.right.kids != nil || c.left.decimal:
		return cond{}, l.refuse("compare the field itself", "with which the grid cannot compute")
	case c.element != nil:
		return b.elements(&l)
	case !l.of.Comparable():
		return cond{}, l.refuse(textHint, "which the grid cannot compare as SQL does")
	case c.op.ordering() && !l.of.Ordered():
		return cond{}, l.refuse("use =, <> or in", "which the grid cannot order as SQL does")
	case c.right.op == termField:
		return c, b.checkFields(&l)
	case c.op == opContains || c.op == opNotContains:
		return b.contains(&l)
	case c.op.ordering():
		return b.ordering(&l)
	}
	return b.members(&l)
}

// elements binds the condition of an any, in which the element has the type of the list's elements.
func (b *sqlBinder) elements(l *sqlLeaf) (cond, *Error) {
	inner := sqlBinder{typeOf: func(path string) sqltype.Type {
		if path == elementName && l.of.Kind() == sqltype.List {
			return l.of.Element()
		}
		return ""
	}}
	element, err := inner.cond(*l.element)
	l.element, b.changed = &element, b.changed || inner.changed
	return l.cond, err
}

// checkFields refuses a test between two fields unless their stored forms compare as they do.
func (b *sqlBinder) checkFields(l *sqlLeaf) *Error {
	left, right := b.typeOf(l.left.path.name), b.typeOf(l.right.path.name)
	if l.op == opContains || l.op == opNotContains {
		left = left.Element()
	}
	switch {
	case l.op.ordering() && l.of.Kind() == sqltype.Enum:
		return l.refuse("compare it with a label", "which the grid cannot order against another field")
	case storedAs(left) != storedAs(right):
		return l.refuse("compare it with a constant", "which the grid compares only with a field of the same type")
	}
	return nil
}

// storedAs returns the same text for types whose values compare with each other as they are stored.
func storedAs(t sqltype.Type) string {
	switch t.Kind() {
	case sqltype.Time, sqltype.Char, sqltype.Plain:
		return ""
	case sqltype.TimeOfDay:
		word, _, _ := strings.Cut(string(t), "(")
		return word
	}
	return string(t)
}

// constant returns the stored form of a constant. exact is false for a time within a date, and stored is then that date.
func (b *sqlBinder) constant(l *sqlLeaf, of sqltype.Type, v []byte) (stored []byte, exact bool, _ *Error) {
	at, _, err := msgp.ReadTime(v)
	if err == nil && of.Kind() == sqltype.Date {
		stored, exact, err = sqltype.DateOf(at)
	} else {
		stored, err = of.Constant(v)
		exact = true
	}
	if err != nil {
		var w writer
		w.value(v)
		return nil, false, l.refuse("compare it with a value of that type", "which does not have the value "+excerpt(w.b.String())+": "+err.Error())
	}
	b.changed = b.changed || !bytes.Equal(stored, v)
	return stored, exact, nil
}

func (b *sqlBinder) contains(l *sqlLeaf) (cond, *Error) {
	if l.of.Kind() != sqltype.List {
		return l.cond, nil
	}
	stored, exact, err := b.constant(l, l.of.Element(), l.right.value)
	if err == nil && exact { // otherwise the time stays, which no date equals
		l.right = term{op: termConstant, value: stored}
	}
	return l.cond, err
}

// members binds =, <>, in and not in.
func (b *sqlBinder) members(l *sqlLeaf) (cond, *Error) {
	given := l.list
	if given == nil {
		given = [][]byte{l.right.value}
	}
	list := make([][]byte, 0, len(given))
	for _, v := range given {
		stored, exact, err := b.constant(l, l.of, v)
		if err != nil {
			return cond{}, err
		}
		if exact {
			list = append(list, stored)
		}
	}
	if slices.EqualFunc(list, given, bytes.Equal) {
		return l.cond, nil
	}
	in, err := oneOf(l.left, list)
	return negatedIf(l.op == opNe || l.op == opNotIn, in, err)
}

// oneOf is membership that stays unknown for null if the list is empty, so that its negation is right too.
func oneOf(field term, list [][]byte) (cond, *Error) {
	if len(list) == 0 {
		return comparison(opNe, field, field)
	}
	return membership(field, list)
}

func (b *sqlBinder) ordering(l *sqlLeaf) (cond, *Error) {
	stored, exact, err := b.constant(l, l.of, l.right.value)
	op := l.op
	switch {
	case err != nil:
		return cond{}, err
	case l.of.Kind() == sqltype.Enum:
		b.changed = true
		return oneOf(l.left, labelsWhere(l.of, op, stored))
	case l.of.Kind() == sqltype.Date && !sqltype.SortsAsText(stored) && l.left.cast != sqltype.AsDate:
		return cond{}, l.refuse("use =", "which the grid orders only within the years 1 to 9999")
	case !exact && op == opGe:
		op = opGt
	case !exact && op == opLt:
		op = opLe
	}
	return comparison(op, l.left, term{op: termConstant, value: stored})
}

// labelsWhere returns the labels of an enum for which a comparison with one of them holds.
func labelsWhere(enum sqltype.Type, op condOp, bound []byte) (labels [][]byte) {
	limit, rank := enum.AppendSortKey(nil, bound), int64(0)
	for label := range enum.Labels() {
		if compares(op, msgp.AppendInt(nil, rank), limit) {
			labels = append(labels, appendText(label))
		}
		rank++
	}
	return labels
}
