package predicate

import "slices"

// Default returns the predicate that treats the field at path, written as Paths gives it, as having a
// canonical value wherever it is absent or null. `is null` and `is not null` keep their meaning.
func (p *Predicate) Default(path string, value []byte) (*Predicate, error) {
	field, err := parsePath(path)
	if err != nil {
		return nil, err
	}
	return finished(p.root.withDefault(field, value), nil)
}

// withDefault replaces each leaf that reads the field by `leaf or field is null and leaf'`, where leaf' has
// the value in place of the field. Mostly leaf' is a constant, and if it is false the leaf stays as it is.
func (c cond) withDefault(field *path, value []byte) cond {
	if c.kids != nil {
		kids := make([]cond, len(c.kids))
		for i := range kids {
			kids[i] = c.kids[i].withDefault(field, value)
		}
		return junction(c.op, kids)
	}
	if c.op == opIsNull || c.op == opNotNull || c.element != nil || !slices.Contains(c.appendPaths(nil), field.name) {
		return c
	}
	absent := cond{op: opIsNull, left: term{op: termField, path: field}}
	return junction(opOr, []cond{c, junction(opAnd, []cond{absent, c.substituted(field, value)})})
}

// substituted returns a leaf with a value in place of a field. What the constructors refuse is never true.
func (c cond) substituted(field *path, value []byte) cond {
	left, leftErr := c.left.substituted(field, value)
	right, rightErr := c.right.substituted(field, value)
	var err *Error
	switch c.left, c.right = left, right; {
	case leftErr != nil || rightErr != nil:
		return never
	case c.appendPaths(nil) == nil:
		return truth(c.holds(&entry{}))
	case c.list != nil:
		return c
	}
	if c, err = pair(c.op, left, right); err != nil {
		return never
	}
	return c
}

func (t term) substituted(field *path, value []byte) (_ term, err *Error) {
	switch {
	case t.op == termField && t.path.name == field.name && t.decimal:
		return term{op: termConstant, value: value}.asDecimal()
	case t.op == termField && t.path.name == field.name:
		return term{op: termConstant, value: value}, nil
	case t.kids == nil:
		return t, nil
	}
	kids := make([]term, len(t.kids))
	for i := range kids {
		if kids[i], err = t.kids[i].substituted(field, value); err != nil {
			return term{}, err
		}
	}
	return calculation(t.op, kids...)
}
