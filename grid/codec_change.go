package grid

import (
	"context"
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
	layout *structLayout
	parts  []ChangePart
	// unknown is called for a mutation of a field that the struct lacks. It may be nil.
	unknown func(path string)
}

func (c *checkedParts) amend(op *space.Op) error {
	for _, part := range c.parts {
		var err error
		switch p := part.(type) {
		case mutationPart:
			err = c.mutate(op, p.asMutation())
		case Condition:
			if c.layout.converts || p.args != nil {
				p = p.bind(c.layout.plan.Compared)
			}
			err = p.amend(op)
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
	if m.err == nil && m.m.Field != c.layout.keyName { // changeOp refuses to change the key
		known, m.err = c.layout.plan.Check(&m.m, m.arg)
	}
	switch {
	case known:
	case c.layout.strict:
		m.err = &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("%s has no such field", c.layout.goType), Hint: "use the stored name, or Grid.Change for a field that the struct lacks",
		}
	case c.unknown != nil:
		c.unknown(m.path)
	}
	return m.amend(op)
}

// checked returns the parts of a change, to be checked against T when they are applied.
func (s *Space[T]) checked(parts []ChangePart) []ChangePart {
	return []ChangePart{&checkedParts{layout: s.codec.structLayout, parts: parts, unknown: s.warnUnknown}}
}

// warnUnknown logs the first mutation of a field that T lacks. It is often a misspelling, but a program may
// also keep fields that it never reads.
func (s *Space[T]) warnUnknown(path string) {
	if s.g.log != nil && !s.warned.Swap(true) {
		s.g.log.Warn("grid: a change names a field that the struct does not have; the tag option strict refuses such changes",
			"space", s.def.Name, "struct", s.codec.goType.String(), "field", path)
	}
}

// Nack releases the entry: see [Grid.Nack]. Mutations are checked against T as in [Space.Change].
func (h Held[T]) Nack(ctx context.Context, o NackOptions, parts ...ChangePart) error {
	if c, err := newCodec[T](); err == nil && len(parts) > 0 {
		parts = []ChangePart{&checkedParts{layout: c.structLayout, parts: parts}}
	}
	return h.Claim.Nack(ctx, o, parts...)
}
