package predicate

import (
	"bytes"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// withColumns returns the predicate that tests the columns of a table as SQL does. It comes before WithDecimals and
// withSQLTypes, and fails as the latter does. columnOf is asked about paths as Paths gives them. The result is p itself if
// nothing changes, as when it is called again.
func (p *Predicate) withColumns(columnOf func(path string) sqltype.Column) (*Predicate, error) {
	b := columnBinder{columnOf: columnOf}
	root, err := b.cond(p.root)
	if err == nil && !b.changed {
		return p, nil
	}
	return finished(root, err)
}

type columnBinder struct {
	columnOf func(path string) sqltype.Column
	changed  bool
}

// columnField is a field that a leaf reads.
type columnField struct {
	sqltype.Column
	path string
}

func (f *columnField) refuse(c *cond, hint, why string) *Error {
	err := mismatch(c, "%s is of type %s, %s", f.path, f.Name(), why)
	err.Hint = hint
	return err
}

func (b *columnBinder) cond(c cond) (_ cond, err *Error) {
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

func (b *columnBinder) fieldsOf(c *cond) (fields []columnField, marked bool) {
	for _, path := range c.appendPaths(nil) {
		f := columnField{b.columnOf(path), path}
		fields, marked = append(fields, f), marked || f.Mark != ""
	}
	return fields, marked
}

func (b *columnBinder) leaf(c cond) (cond, *Error) {
	hasElements := c.element != nil || c.op == opContains || c.op == opNotContains
	c.left, c.right = b.parts(c.left, hasElements), b.parts(c.right, false)
	fields, marked := b.fieldsOf(&c)
	switch {
	case !marked, c.left.op == termField && (c.op == opIsNull || c.op == opNotNull):
		return c, nil
	case fields[0].IsList() && hasElements:
		return b.elements(c, fields)
	}
	for i := range fields {
		if f := &fields[i]; !f.Comparable() {
			return cond{}, f.refuse(&c, f.Hint(f.path), "which the grid cannot compare as SQL does")
		}
	}
	switch {
	case c.op.pattern(), c.op == opPrefix, c.op == opNotPrefix, c.wholePattern:
		return b.pattern(c, &fields[0])
	case slices.ContainsFunc(fields, func(f columnField) bool { return f.IsFloat() }):
		return b.floats(c, fields)
	case c.left.kids != nil || c.right.kids != nil || c.left.decimal || c.right.roundedToInteger():
		return b.exactNumbers(c, fields)
	case len(fields) == 2 && (fields[0].SQL.Kind() == sqltype.Char) != (fields[1].SQL.Kind() == sqltype.Char):
		return cond{}, fields[0].refuse(&c, "compare it with a constant", "and the grid compares a char only with another char")
	case c.op.ordering(): // equal values have one stored form
		c.left, c.right = b.cast(c.left), b.cast(c.right)
	}
	return c, nil
}

// parts returns a term whose paths into a jsonb column also lead into a document that is held as text. So does the path of the
// column itself if its elements are asked for.
func (b *columnBinder) parts(t term, elements bool) term {
	if t.op == termField && !t.path.part {
		if column := b.columnOf(t.path.name); column.IsPart || elements && column.IsDocument() {
			t.path, b.changed = t.path.asPart(), true
		}
	}
	t.kids = slices.Clone(t.kids)
	for i := range t.kids {
		t.kids[i] = b.parts(t.kids[i], false)
	}
	return t
}

// cast returns a term whose fields have the casts of their columns.
func (b *columnBinder) cast(t term) term {
	if t.op == termField && !t.path.part {
		return b.castTo(t, b.columnOf(t.path.name).Cast())
	}
	t.kids = slices.Clone(t.kids)
	for i := range t.kids {
		t.kids[i] = b.cast(t.kids[i])
		if t.kids[i].cast != sqltype.NoCast {
			t.cast = sqltype.AsDouble
		}
	}
	return t
}

func (b *columnBinder) castTo(field term, cast sqltype.Cast) term {
	field.cast, b.changed = cast, b.changed || field.cast != cast
	return field
}

// elements binds a contains or an any, which SQL applies to all dimensions of an array.
func (b *columnBinder) elements(c cond, fields []columnField) (cond, *Error) {
	list := &fields[0]
	element := list.Element()
	switch {
	case element.SQL.Kind() == sqltype.Document, !element.Comparable() && c.element == nil:
		return cond{}, list.refuse(&c, list.Hint(list.path), "whose elements the grid cannot compare as SQL does")
	case c.element == nil && len(fields) > 1 && slices.ContainsFunc(fields, func(f columnField) bool { return f.IsFloat() || !f.Comparable() }):
		return cond{}, list.refuse(&c, "look for a constant", "in which the grid cannot look for that field as SQL does")
	case c.element == nil && element.IsFloat():
		self, _ := newPath([]string{elementName}) // it is a path
		op := opAny
		if c.op == opNotContains {
			op = opNotAny
		}
		c, b.changed = cond{op: op, left: c.left, element: &cond{op: opEq, left: term{op: termField, path: self}, right: c.right}}, true
	}
	c.left = b.castTo(c.left, list.ListCast())
	if c.element == nil {
		return c, nil
	}
	inner := columnBinder{columnOf: func(path string) sqltype.Column {
		if path == elementName {
			return element
		}
		return sqltype.Column{}
	}}
	test, err := inner.cond(*c.element)
	c.element, b.changed = &test, b.changed || inner.changed
	return c, err
}

// pattern binds a like, an ilike or a prefix.
func (b *columnBinder) pattern(c cond, f *columnField) (cond, *Error) {
	text, _ := content(c.right.value)
	folds := c.op == opILike || c.op == opNotILike
	switch {
	case f.SQL.Kind() == sqltype.Char && seesPadding(&c, string(text)):
		return cond{}, f.refuse(&c, "use =, or end the pattern with a character other than a blank and then %", "whose padding this pattern would see in SQL")
	case f.IsCaseless() && !folds:
		return cond{}, f.refuse(&c, "use ilike", "whose patterns ignore case in SQL")
	case f.Stored == Bytes.String() && c.op.pattern() && (folds || bytes.ContainsFunc(text, func(r rune) bool { return r == '_' || r > 0x7f })):
		return cond{}, f.refuse(&c, "use prefix, or like with ASCII and %", "which SQL matches by bytes and not by characters")
	case folds:
		return b.ilike(c, f, string(text))
	}
	return c, nil
}

func (b *columnBinder) ilike(c cond, f *columnField, pattern string) (cond, *Error) {
	lower, known := f.LowerCast()
	switch {
	case !known:
		return cond{}, f.refuse(&c, "use like, or keep the text in lower case in a column of its own", "whose collation has rules for case that the grid lacks")
	case lower != sqltype.AsLower && !sqltype.FoldsCase(pattern):
		return cond{}, f.refuse(&c, "use like", "in which the grid ignores the case only of Latin, Greek, Cyrillic and Armenian letters")
	}
	c.left = b.castTo(c.left, lower)
	return c, nil
}

// seesPadding reports whether trailing blanks could decide a match. They cannot if a % follows the last literal
// character, and that is no blank.
func seesPadding(c *cond, text string) bool {
	if !c.op.pattern() {
		return c.wholePattern || strings.HasSuffix(text, " ")
	}
	open, afterLiteral := false, true
	for i := 0; i < len(text); i++ {
		if open = text[i] == '%'; open {
			continue
		}
		wild := text[i] == '_'
		if text[i] == '\\' {
			i++ // a pattern does not end in one
		}
		afterLiteral = !wild && text[i] != ' '
	}
	return !open || !afterLiteral
}

// floats binds a leaf that reads a real or a double precision.
func (b *columnBinder) floats(c cond, fields []columnField) (_ cond, err *Error) {
	f := &fields[slices.IndexFunc(fields, func(f columnField) bool { return f.IsFloat() })]
	computes := c.left.kids != nil || c.right.kids != nil
	for i := range fields {
		switch other := &fields[i]; {
		case computes && other.Mark == sqltype.MarkReal:
			return cond{}, other.refuse(&c, "compare the field itself", "with which the grid cannot compute as SQL does")
		case c.left.decimal || other.Stored == Decimal.String():
			return cond{}, f.refuse(&c, "compare it with a float or an integer", "which the grid cannot compare with a decimal as SQL does")
		}
	}
	bound := c
	bound.left, bound.right, bound.exact = b.cast(c.left), b.cast(c.right), nil
	switch {
	case c.list != nil:
		list := make([][]byte, len(c.list))
		for i := 0; i < len(list) && err == nil; i++ {
			list[i], err = b.floatConstant(&c, f, bound.left.cast, c.list[i]) // SQL gives the members of a list the type of the column
		}
		if err != nil {
			return cond{}, err
		}
		in, err := membership(bound.left, list)
		return negatedIf(c.op == opNotIn, in, err)
	case c.right.op == termConstant:
		cast := sqltype.AsDouble
		if classOf(c.right.value) == classString { // as it does a constant in quotes
			cast = bound.left.cast
		}
		bound.right = term{op: termConstant}
		bound.right.value, err = b.floatConstant(&c, f, cast, c.right.value)
	}
	return bound, err
}

func (b *columnBinder) floatConstant(c *cond, f *columnField, cast sqltype.Cast, v []byte) ([]byte, *Error) {
	if classOf(v) == classString && !sqltype.IsFloatText(v) {
		return nil, f.refuse(c, "compare it with a number, 'NaN' or 'Infinity'", "which does not have that text as a value")
	}
	key := cast.Key(nil, v)
	b.changed = b.changed || !bytes.Equal(key, v)
	return key, nil
}

// exactNumbers binds arithmetic on integers and numerics. SQL takes a constant with a point for a numeric, and computes
// exactly with those. It truncates only the quotient of two integers, which a decimal leaf cannot do.
func (b *columnBinder) exactNumbers(c cond, fields []columnField) (cond, *Error) {
	if slices.ContainsFunc(fields, func(f columnField) bool {
		return f.Stored != Int.String() && f.Stored != Decimal.String() && f.Mark != sqltype.MarkNumeric
	}) {
		return c, nil
	}
	left, right := b.arithmeticOf(&c.left), b.arithmeticOf(&c.right)
	switch {
	case c.left.decimal:
		return c, nil
	case left.whole && (right.whole || c.right.op == termConstant && !c.right.roundedToInteger()):
		return c, nil
	case left.truncates || right.truncates:
		return cond{}, fields[0].refuse(&c, "multiply the dividend by 1.0 first, or test the quotient by itself",
			"and the grid cannot mix a division of integers with decimals as SQL does")
	case c.left.kids != nil || c.right.kids != nil:
		c.left, c.right = b.castNumerics(c.left), b.castNumerics(c.right)
	}
	if slices.ContainsFunc(fields, func(f columnField) bool { return f.Stored == Decimal.String() }) {
		return c, nil // WithDecimals converts it
	}
	b.changed = true
	return c.asDecimal()
}

// castNumerics returns a term in which the fields that may be NaN or infinite have a cast.
func (b *columnBinder) castNumerics(t term) term {
	if t.op == termField && !b.arithmeticOf(&t).whole {
		return b.castTo(t, sqltype.AsNumeric)
	}
	t.kids = slices.Clone(t.kids)
	for i := range t.kids {
		t.kids[i] = b.castNumerics(t.kids[i])
		if t.kids[i].cast != sqltype.NoCast {
			t.cast = sqltype.AsDouble
		}
	}
	return t
}

// arithmetic says of a term whether SQL gives it an integer type, and whether it divides one integer by another.
type arithmetic struct{ whole, truncates bool }

func (b *columnBinder) arithmeticOf(t *term) arithmetic {
	switch t.op {
	case termField:
		column := b.columnOf(t.path.name)
		return arithmetic{whole: column.Stored == Int.String() && column.Mark != sqltype.MarkNumeric}
	case termConstant:
		return arithmetic{whole: msgp.KindOf(t.value) == msgp.Int && !t.roundedToInteger()}
	}
	all := arithmetic{whole: true}
	for i := range t.kids {
		kid := b.arithmeticOf(&t.kids[i])
		all = arithmetic{all.whole && kid.whole, all.truncates || kid.truncates}
	}
	all.truncates = all.truncates || all.whole && t.op == termDiv
	return all
}

// roundedToInteger reports whether a constant has become an integer that its digits are not.
func (t *term) roundedToInteger() bool {
	if t.exact == nil || t.decimal || msgp.KindOf(t.value) != msgp.Int {
		return false
	}
	written, err := decimal.Parse([]byte(t.exact.digits))
	kept, _ := decimal.FromValue(t.value) // it is an integer
	return err == nil && written.Compare(kept) != 0
}
