package predicate

import (
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// elementName is the name of the element itself in the condition of an `any`.
const elementName = "_"

// anyHint is for a path that leads into a list.
const anyHint = "test the elements of a list with any(list, field = 'x')"

// anyElement reads `(list, condition)`.
func (p *parser) anyElement() (expr, *Error) {
	list, err := p.operand()
	if err != nil {
		return expr{}, err
	}
	if err := p.expect(","); err != nil {
		return expr{}, err
	}
	e, err := p.disjunction()
	if err != nil {
		return expr{}, err
	}
	element, err := e.condition()
	if err != nil {
		return expr{}, err
	}
	if e.cond, err = overElements(opAny, list, element); err != nil {
		return expr{}, placed(err, e.at)
	}
	return expr{at: e.at, cond: e.cond}, p.expect(")")
}

// overElements builds an any, or its negation.
func overElements(op condOp, list term, element cond) (cond, *Error) {
	if list.op != termField {
		return cond{}, refuse(anyHint, "only a field has elements")
	}
	return cond{op: op, left: list, element: &element}, nil
}

// holdsOfElements decides an any. It is unknown unless v is a list.
func (c *cond) holdsOfElements(v []byte) bool {
	if msgp.KindOf(v) != msgp.Array {
		return false
	}
	n, rest, err := msgp.ReadArrayHeader(v)
	var e entry
	for ; n > 0 && err == nil; n-- {
		element := rest
		if rest, err = msgp.Skip(element); err != nil {
			return false
		}
		if e = (entry{fields: element[:len(element)-len(rest)], element: true}); c.element.holds(&e) {
			return c.op == opAny
		}
	}
	return c.op == opNotAny
}

// elements rewrites the condition of an any. Its fields are reported as those of the list's first element.
func (replace constantRewriter) elements(c cond) (cond, error) {
	element, err := constantRewriter(func(path, op string, constant []byte) ([][]byte, error) {
		if first, _, _ := strings.Cut(path, "."); first == elementName {
			return replace(c.left.path.name+".0"+path[len(first):], op, constant)
		}
		return replace(c.left.path.name+".0."+path, op, constant)
	}).cond(*c.element)
	c.element = &element
	return c, err
}
