package grid

import (
	"context"
	"fmt"
	"reflect"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// checkOpen refuses the use of a zero Space, which is what processingunit.Space returns until its unit is deployed.
func (s *Space[T]) checkOpen() error {
	if s.g != nil {
		return nil
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("the space of %s is not open", reflect.TypeFor[T]()),
		Hint: "use a unit's space once the unit is deployed, as in its handlers or OnReady, or open it with grid.OpenSpace",
	}
}

// bound returns a filter with its values in the stored form of T's fields.
func (s *Space[T]) bound(f Filter) Filter { return s.codec.Bind(s.current(), f) }

// Resolve checks a condition and the names of some fields against T. It returns the condition with its values in the
// stored form of T's fields, so that a watch selects what [Space.Query] does, and bytes that are equal for equal
// conditions. It connects the space to package processingunit; applications rarely need it.
func (s *Space[T]) Resolve(where Condition, fields ...string) (bound Condition, identity []byte, err error) {
	if err := s.checkOpen(); err != nil {
		return bound, nil, err
	}
	return typed.Resolve(&s.typed, s.bound(where), fields)
}

// boundFor is bound for a query, which may have an order.
func (s *Space[T]) boundFor(f Filter, o QueryOptions) Filter {
	return s.codec.BindSorted(s.current(), f, o.OrderBy)
}

// checked returns the parts of a change, to be checked against T when they are applied.
func (s *Space[T]) checked(parts []ChangePart) []ChangePart {
	return s.codec.Checked(s.current(), parts, s.warnUnknown)
}

// warnUnknown logs the first mutation of a field that T lacks. It is often a misspelling, but a program may
// also keep fields that it never reads.
func (s *Space[T]) warnUnknown(path string) {
	if s.g.log != nil && !s.warned.Swap(true) {
		s.g.log.Warn("grid: a change names a field that the struct does not have; the tag option strict refuses such changes",
			"space", s.def.Name, "struct", s.codec.GoType.String(), "field", path)
	}
}

// Nack releases the entry: see [Grid.Nack]. Mutations are checked against T as in [Space.Change].
func (h Held[T]) Nack(ctx context.Context, o NackOptions, parts ...ChangePart) error {
	if len(parts) == 0 || h.g == nil {
		return h.Claim.Nack(ctx, o, parts...)
	}
	if def, ok := h.g.current(h.space); ok {
		if c, err := typed.CodecIn[T](def); err == nil {
			parts = c.Checked(nil, parts, nil)
		}
	}
	return h.Claim.Nack(ctx, o, parts...)
}

// keyArgument resolves a key that is given as a T or as Keys.
func (s *Space[T]) keyArgument(key any) any {
	if s.g == nil || !s.codec.SpellsTypedKeys() {
		return s.codec.KeyArgument(&s.def, key)
	}
	return handle.ValidatedKey(s.g.remote, func() any { return s.codec.KeyArgument(s.codec.KeyDefinition(&s.def, s.current()), key) })
}

// key is [Key] for this space.
func (s *Space[T]) key(key any) ([]byte, error) { return Key(s.keyArgument(key)) }
