package typed

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// mutationPart is a part of a change that is a mutation.
type mutationPart interface {
	asMutation() Mutation
}

func (m Mutation) asMutation() Mutation    { return m }
func (a Addition[N]) asMutation() Mutation { return a.m }

// checkedParts applies the parts of a change after checking them against a struct type.
type checkedParts struct {
	layout  *Layout
	current *space.Definition // may be nil
	parts   []ChangePart
	// unknown is called for a mutation of a field that the struct lacks. It may be nil.
	unknown func(path string)
}

func (c *checkedParts) amend(op *space.Op) error {
	if err := c.layout.checkColumns(nil); err != nil {
		return err
	}
	for _, part := range c.parts {
		var err error
		switch p := part.(type) {
		case mutationPart:
			err = c.mutate(op, p.asMutation())
		case Condition:
			if c.layout.Renames() {
				p = Renamed(p, c.layout.StoredName)
			}
			if p = p.withDecimals(c.current); c.layout.Converts || p.args != nil {
				p = p.bind(c.layout.Plan.Compared)
			}
			err = c.layout.zeros.apply(p).amend(op)
		default:
			err = p.amend(op)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *checkedParts) mutate(op *space.Op, m Mutation) error {
	known := true
	m.m.Field = c.layout.StoredName(m.m.Field)
	if m.err == nil && c.layout.composite() && c.layout.isKeyField(m.m.Field) { // the space may not know its key fields
		return errKeyChanges(m.m.Field)
	}
	m, decimal := m.forDecimal(c.current)
	if m.err == nil && !decimal && m.m.Field != c.layout.keyName { // ChangeOp refuses to change the key
		known, m.err = c.layout.Plan.Check(&m.m, m.arg)
	}
	switch {
	case known:
	case c.layout.strict:
		m.err = &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("%s has no such field", c.layout.GoType), Hint: "use the stored name, or Grid.Change for a field that the struct lacks",
		}
	case c.unknown != nil:
		c.unknown(m.path)
	}
	return m.amend(op)
}

// Checked returns the parts of a change, to be checked against the struct when they are applied.
// current is the space's definition, and unknown is called for a mutation of a field that the struct lacks.
// Both may be nil.
func (l *Layout) Checked(current *space.Definition, parts []ChangePart, unknown func(path string)) []ChangePart {
	return []ChangePart{&checkedParts{layout: l, current: current, parts: parts, unknown: unknown}}
}
