package client

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
)

// NextID returns an id for a new entry of a space that a reader with owner: grid fills from a table whose key is
// serial or an identity. It comes from the table's sequence, so no other call and no SQL insert gets it.
//
// It blocks for one request to a member. It fails with ErrUnavailable if that member has no ids left and the
// database gives none within two seconds, and with ErrInvalid if the space has no sequence that the reader may use.
// If T's key has the tag option auto, a space without a table gets its ids from a counter in the grid.
func (s *Space[T]) NextID(ctx context.Context) (int64, error) {
	return s.core.nextID(ctx)
}

func (s *spaceCore) nextID(ctx context.Context) (int64, error) {
	return s.g.handle.NextID(ctx, "", s.def.Name, nil, typed.IDWish{Counter: s.codec.Counts(s.g.current(s.def.ID))})
}

// Insert stores a new entry, or fails with ErrExists. If the key field is zero and has the tag option auto, or a
// sequence in a reader's table, Insert first draws a key and sets the field in v. It fails as [Space.NextID] does.
func (s *Space[T]) Insert(ctx context.Context, v *T, options ...WriteOption) (Version, error) {
	return s.core.insert(ctx, v, options)
}

func (s *spaceCore) insert(ctx context.Context, v any, options []WriteOption) (Version, error) {
	return s.writeDrawn(ctx, v, append(slices.Clip(options), IfAbsent()))
}

// writeDrawn writes a value whose key may have to be drawn.
func (s *spaceCore) writeDrawn(ctx context.Context, v any, options []WriteOption) (version Version, err error) {
	from := typed.KeySource{ID: func(wish typed.IDWish) (int64, error) { return s.g.handle.NextID(ctx, "", s.def.Name, nil, wish) }, UUID: handle.NewUUID}
	err = s.codec.WriteDrawn(s.g.current(s.def.ID), v, from, func(drawn bool) error {
		e, err := s.entry(v, nil)
		if err != nil {
			return err
		}
		if drawn {
			options = append(slices.Clip(options), IfAbsent())
		}
		version, err = s.writeEntry(ctx, e, options)
		return err
	})
	return version, err
}
