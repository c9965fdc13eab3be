package predicate

// Rewrite returns the predicate with its constants replaced. Package grid uses it to give them the
// stored form of their fields.
//
// replace is called for each constant that a field is tested against, with the field's path as Paths
// gives it, and returns one or more canonical values: the test then holds for any of them. op is "=" for
// =, <> and in, "<" for the other comparisons, "prefix" or "contains". It is also called with a nil
// constant, and its values ignored, for a field that is computed with (op "+") or ordered against another
// field (op "<"). Comparisons of decimals stay as they are. An error of replace is returned as it is.
func (p *Predicate) Rewrite(replace func(path, op string, constant []byte) ([][]byte, error)) (*Predicate, error) {
	root, err := constantRewriter(replace).cond(p.root)
	if err != nil {
		return nil, err
	}
	return finished(root, nil)
}

type constantRewriter func(path, op string, constant []byte) ([][]byte, error)

func (replace constantRewriter) cond(c cond) (cond, error) {
	switch {
	case c.kids != nil:
		kids := make([]cond, len(c.kids))
		for i := range kids {
			var err error
			if kids[i], err = replace.cond(c.kids[i]); err != nil {
				return cond{}, err
			}
		}
		return junction(c.op, kids), nil
	case c.left.decimal:
		return c, nil
	case c.element != nil:
		return replace.elements(c)
	case c.op.pattern():
		_, err := replace(c.left.path.name, "prefix", c.right.value) // a field without prefixes has no patterns
		return c, err
	case c.left.op == termField && c.list != nil:
		return replace.members(c, c.list)
	case c.left.op != termField || c.right.op != termConstant:
		for _, t := range [...]term{c.left, c.right} {
			if err := replace.fields(t, c.op.ordering(), "<"); err != nil {
				return cond{}, err
			}
		}
		return c, nil
	case c.op == opEq, c.op == opNe:
		return replace.members(c, [][]byte{c.right.value})
	}
	return replace.alternatives(c)
}

// fields reports the fields of a term that is not tested against a constant; the term itself only if report is set.
func (replace constantRewriter) fields(t term, report bool, op string) error {
	if t.op == termField && report {
		_, err := replace(t.path.name, op, nil)
		return err
	}
	for _, kid := range t.kids {
		if err := replace.fields(kid, true, "+"); err != nil {
			return err
		}
	}
	return nil
}

// members rewrites a test for equality with any of the constants.
func (replace constantRewriter) members(c cond, constants [][]byte) (cond, error) {
	var list [][]byte
	for _, constant := range constants {
		values, err := replace(c.left.path.name, "=", constant)
		if err != nil {
			return cond{}, err
		}
		list = append(list, values...)
	}
	in, err := membership(c.left, list)
	switch {
	case err != nil:
		return cond{}, err
	case c.op == opNe, c.op == opNotIn:
		return negate(in), nil
	}
	return in, nil
}

// alternatives rewrites an ordering, a prefix or a contains into one test for each replacement.
func (replace constantRewriter) alternatives(c cond) (cond, error) {
	op, join := "<", opOr // a value of another class is unknown, so any one test decides
	build := func(left, right term) (cond, *Error) { return comparison(c.op, left, right) }
	switch c.op {
	case opPrefix, opNotPrefix:
		op, build = "prefix", beginning
	case opContains:
		op, build = "contains", containing
	case opNotContains:
		op, build, join = "contains", containing, opAnd
	}
	values, err := replace(c.left.path.name, op, c.right.value)
	if err != nil {
		return cond{}, err
	}
	tests := make([]cond, len(values))
	for i, v := range values {
		test, err := build(c.left, term{op: termConstant, value: v})
		if err != nil {
			return cond{}, err
		}
		test.op = c.op
		tests[i] = test
	}
	return junction(join, tests), nil
}
