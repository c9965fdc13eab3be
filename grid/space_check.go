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
func (s *spaceCore) checkOpen() error {
	if s.g != nil {
		return nil
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("the space of %s is not open", s.goType),
		Hint: "use a unit's space once the unit is deployed, as in its handlers or OnReady, or open it with grid.OpenSpace",
	}
}

// bound returns a filter with its values in the stored form of T's fields.
func (s *spaceCore) bound(f Filter) Filter { return s.codec.Bind(s.current(), f) }

// Resolve checks a condition and the names of some fields against T. It returns the condition with its values in the
// stored form of T's fields, so that a watch selects what [Space.Query] does, and bytes that are equal for equal
// conditions. It connects the space to package processingunit; applications rarely need it.
func (s *Space[T]) Resolve(where Condition, fields ...string) (bound Condition, identity []byte, err error) {
	return s.core().resolve(where, fields)
}

func (s *spaceCore) resolve(where Condition, fields []string) (bound Condition, identity []byte, err error) {
	if err := s.checkOpen(); err != nil {
		return bound, nil, err
	}
	return typed.Resolve(&s.typed, s.bound(where), fields)
}

// boundFor is bound for a query, which may have an order.
func (s *spaceCore) boundFor(f Filter, o QueryOptions) Filter {
	return s.codec.BindSorted(s.current(), f, o.OrderBy)
}

// checked returns the parts of a change, to be checked against T when they are applied.
func (s *spaceCore) checked(parts []ChangePart) []ChangePart {
	return s.codec.Checked(s.current(), parts, s.warnUnknown)
}

// warnUnknown logs the first mutation of a field that T lacks. It is often a misspelling, but a program may
// also keep fields that it never reads.
func (s *spaceCore) warnUnknown(path string) {
	if s.g.log != nil && !s.warned.Swap(true) {
		s.g.log.Warn("grid: a change names a field that the struct does not have; the tag option strict refuses such changes",
			"space", s.def.Name, "struct", s.codec.GoType.String(), "field", path)
	}
}

// Nack releases the entry: see [Grid.Nack]. Mutations are checked against T as in [Space.Change].
func (h Held[T]) Nack(ctx context.Context, o NackOptions, parts ...ChangePart) error {
	return nackChecked(ctx, h.Claim, reflect.TypeFor[T](), o, parts)
}

// nackChecked releases a claimed entry, with mutations that are checked against a struct type.
func nackChecked(ctx context.Context, claim *Claim, goType reflect.Type, o NackOptions, parts []ChangePart) error {
	if len(parts) == 0 || claim.g == nil {
		return claim.Nack(ctx, o, parts...)
	}
	if def, ok := claim.g.current(claim.space); ok {
		if c, err := typed.CodecIn(goType, def); err == nil {
			parts = c.Checked(nil, parts, nil)
		}
	}
	return claim.Nack(ctx, o, parts...)
}

// keyArgument resolves a key that is given as a T or as Keys. The space must be open.
func (s *spaceCore) keyArgument(key any) any {
	if !s.codec.SpellsTypedKeys() {
		return s.codec.KeyArgument(&s.def, key)
	}
	return handle.ValidatedKey(s.g.remote, func() any { return s.codec.KeyArgument(s.codec.KeyDefinition(&s.def, s.current()), key) })
}

// key is [Key] for this space. It fails if that is not open.
func (s *spaceCore) key(key any) ([]byte, error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	return Key(s.keyArgument(key))
}
