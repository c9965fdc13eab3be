package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// NextIDs returns n ids for new entries of a space that a reader with owner: grid fills from a table whose key
// is serial or an identity. They come from the table's sequence, so no other call and no SQL insert gets them. They
// are neither consecutive nor ordered by time, and those that you do not use leave gaps.
//
// Members take ids in blocks from a replicated reserve, so NextIDs needs the database only once that is used up. It then
// fails with ErrUnavailable after two seconds. It fails with ErrInvalid if the space has no sequence that the reader
// may use, the sequence is behind the rows, or the grid is below level 15. In a secured grid it takes the right write on
// the whole space.
func (g *Grid) NextIDs(ctx context.Context, spaceName string, n int) ([]int64, error) {
	return g.nextIDs(ctx, spaceName, n, nil)
}

func (g *Grid) nextIDs(ctx context.Context, spaceName string, n int, near *space.PartitionID) ([]int64, error) {
	var self MemberID
	if g.node != nil {
		self = g.node.Name()
	}
	return g.handle.NextIDs(ctx, self, spaceName, n, near)
}

// NextID returns an id for a new entry. It blocks and fails as [Grid.NextIDs] does.
func (s *Space[T]) NextID(ctx context.Context) (int64, error) { return s.nextID(ctx, nil) }

func (s *Space[T]) nextID(ctx context.Context, near *space.PartitionID) (int64, error) {
	if err := s.checkOpen(); err != nil {
		return 0, err
	}
	ids, err := s.g.nextIDs(ctx, s.def.Name, 1, near)
	if err != nil {
		return 0, err
	}
	return ids[0], nil
}

// NextID is [Space.NextID] in a transaction or a handler. The id is not part of the transaction: an attempt that
// aborts leaves a gap, and the next attempt gets another id. Like [Tx.NewUUID], it prefers an id whose entry is stored on
// the same members as the transaction's others. It skips no id for that, so it may return any.
func (v TxSpace[T]) NextID() (int64, error) {
	if err := v.s.checkOpen(); err != nil {
		return 0, err
	}
	ctx := v.tx.ctx
	if v.tx.source.asGrid() == nil {
		ctx = access.With(ctx, nil) // a handler has the member's rights
	}
	if state, home := v.tx.home(); state != nil {
		return v.s.nextID(ctx, &home)
	}
	return v.s.nextID(ctx, nil)
}
