package predicate

import "slices"

// rename returns the predicate with other names for its top-level fields. stored returns the name for one of them, which
// may be the same. If none changes, the result is p.
func (p *Predicate) rename(stored func(name string) string) (*Predicate, error) {
	r := renamer{stored: stored}
	root := r.cond(p.root)
	if !r.changed {
		return p, nil
	}
	return finished(root, nil)
}

type renamer struct {
	stored  func(name string) string
	changed bool
}

// cond leaves the condition on the elements of a list alone, because its paths do not start at the entry.
func (r *renamer) cond(c cond) cond {
	c.left, c.right, c.kids = r.term(c.left), r.term(c.right), slices.Clone(c.kids)
	for i := range c.kids {
		c.kids[i] = r.cond(c.kids[i])
	}
	return c
}

func (r *renamer) term(t term) term {
	t.kids = slices.Clone(t.kids)
	for i := range t.kids {
		t.kids[i] = r.term(t.kids[i])
	}
	if t.op != termField {
		return t
	}
	if name := r.stored(t.path.steps[0]); name != t.path.steps[0] {
		t.path, _ = newPath(append([]string{name}, t.path.steps[1:]...)) // it has as many steps as before
		r.changed = true
	}
	return t
}
