package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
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
	return g.handle.NextIDs(ctx, g.localMember(), spaceName, n, nil)
}

// localMember returns the member in this process, or "".
func (g *Grid) localMember() MemberID {
	if g.node == nil {
		return ""
	}
	return g.node.Name()
}

// NextID returns an id for a new entry. It blocks and fails as [Grid.NextIDs] does. If T's key has the tag option
// auto, it also works in a space without a table, from level 23 on: the ids then come from a replicated counter, start at 1
// and are never given twice. Each then costs a read, by which it skips the keys that writers have chosen.
func (s *Space[T]) NextID(ctx context.Context) (int64, error) {
	return s.core().drawID(ctx)
}

func (s *spaceCore) drawID(ctx context.Context) (int64, error) {
	if err := s.checkOpen(); err != nil {
		return 0, err
	}
	draw := func(wish typed.IDWish) (int64, error) { return s.nextID(ctx, nil, wish) }
	return typed.DrawFree(typed.IDWish{Counter: s.codec.Counts(s.current())}, draw, func(id int64) error {
		_, err := s.read(ctx, id, nil)
		return err
	})
}

func (s *spaceCore) nextID(ctx context.Context, near *space.PartitionID, wish typed.IDWish) (int64, error) {
	return s.g.handle.NextID(ctx, s.g.localMember(), s.def.Name, near, wish)
}

// NextID is [Space.NextID] in a transaction or a handler. The id is not part of the transaction: an attempt that
// aborts leaves a gap, and the next attempt gets another id. Like [Tx.NewUUID], it prefers an id whose entry is stored on
// the same members as the transaction's others. It skips no id for that, so it may return any.
func (v TxSpace[T]) NextID() (int64, error) {
	return v.s.core().in(v.tx).drawID()
}

func (v txSpaceCore) drawID() (int64, error) {
	if err := v.s.checkOpen(); err != nil {
		return 0, err
	}
	return typed.DrawFree(typed.IDWish{Counter: v.s.codec.Counts(v.s.current())}, v.nextID, func(id int64) error {
		k, err := v.s.key(id)
		if err == nil {
			_, err = v.tx.read(v.s.def.Name, k, false)
		}
		return err
	})
}

func (v txSpaceCore) nextID(wish typed.IDWish) (int64, error) {
	defer v.tx.endWait(v.tx.beginRead())
	ctx := v.tx.ctx
	if v.tx.source.asGrid() == nil {
		ctx = access.With(ctx, nil) // a handler has the member's rights
	}
	if state, home := v.tx.home(); state != nil {
		return v.s.nextID(ctx, &home, wish)
	}
	return v.s.nextID(ctx, nil, wish)
}
