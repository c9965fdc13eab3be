package client

import "context"

// NextID returns an id for a new entry of a space that a reader with owner: grid fills from a table whose key is
// serial or an identity. It comes from the table's sequence, so no other call and no SQL insert gets it.
//
// It blocks for one request to a member. It fails with ErrUnavailable if that member has no ids left and the
// database gives none within two seconds, and with ErrInvalid if the space has no sequence that the reader may use.
func (s *Space[T]) NextID(ctx context.Context) (int64, error) {
	ids, err := s.g.handle.NextIDs(ctx, "", s.def.Name, 1, nil)
	if err != nil {
		return 0, err
	}
	return ids[0], nil
}
