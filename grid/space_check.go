package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
)

// bound returns a filter with its values in the stored form of T's fields.
func (s *Space[T]) bound(f Filter) Filter { return s.codec.Bind(f) }

// checked returns the parts of a change, to be checked against T when they are applied.
func (s *Space[T]) checked(parts []ChangePart) []ChangePart {
	return s.codec.Checked(parts, s.warnUnknown)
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
	if c, err := typed.NewCodec[T](); err == nil && len(parts) > 0 {
		parts = c.Checked(parts, nil)
	}
	return h.Claim.Nack(ctx, o, parts...)
}
