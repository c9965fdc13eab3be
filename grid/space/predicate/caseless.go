package predicate

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

var patternEscapes = strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`)

// withCaseless returns the predicate in which =, <> and in compare a citext with constants as SQL does: as ilike without wildcards.
// It comes before withColumns. The result is p itself if nothing changes.
func (p *Predicate) withCaseless(columnOf func(path string) sqltype.Column) (*Predicate, error) {
	changed := false
	var bind func(c cond) (cond, *Error)
	bind = func(c cond) (_ cond, err *Error) {
		if constants := c.comparedTexts(); constants != nil && columnOf(c.left.path.name).IsCaseless() {
			changed = true
			return c.ignoringCase(constants)
		}
		if c.kids == nil {
			return c, nil
		}
		kids := make([]cond, len(c.kids))
		for i := range kids {
			if kids[i], err = bind(c.kids[i]); err != nil {
				return cond{}, err
			}
		}
		return junction(c.op, kids), nil
	}
	root, err := bind(p.root)
	if err == nil && !changed {
		return p, nil
	}
	return finished(root, err)
}

// comparedTexts returns the constants of a leaf that tests a field for equality with strings, and otherwise nil.
func (c *cond) comparedTexts() [][]byte {
	constants := c.list
	if (c.op == opEq || c.op == opNe) && c.right.op == termConstant {
		constants = [][]byte{c.right.value}
	}
	if c.left.op != termField || c.left.decimal || c.wholePattern || slices.ContainsFunc(constants, func(v []byte) bool { return classOf(v) != classString }) {
		return nil
	}
	return constants
}

func (c *cond) ignoringCase(constants [][]byte) (_ cond, err *Error) {
	join, test := opOr, opILike
	if c.op == opNe || c.op == opNotIn {
		join, test = opAnd, opNotILike
	}
	tests := make([]cond, len(constants))
	for i, v := range constants {
		text, _ := content(v)
		if tests[i], err = patterned(test, c.left, term{op: termConstant, value: appendText(patternEscapes.Replace(string(text)))}); err != nil {
			return cond{}, err
		}
	}
	return junction(join, tests), nil
}
