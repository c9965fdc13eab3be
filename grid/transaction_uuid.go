package grid

import (
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

// NewUUID returns a random UUID (version 4, in lower case) for the key of a new entry. It is an ordinary UUID, but chosen
// so that the entry is stored on the same members as the request's key or, in [Grid.Transact], the first entry that the
// transaction has used. A commit that involves no other members takes one round instead of three. Each run of a
// transaction gets other UUIDs. NewUUID does not block.
func (tx *Tx) NewUUID() string {
	state, home := tx.home()
	for {
		id := handle.DrawUUID()
		if state == nil || state.Table[space.PartitionOf(id[:], len(state.Table))] == state.Table[home] {
			return string(id[:])
		}
	}
}

// home returns a partition of the group in which the transaction would best insert an entry. The state is nil if any will do.
func (tx *Tx) home() (*control.State, space.PartitionID) {
	g := tx.gridHandle()
	if g == nil {
		return nil, 0
	}
	switch state := g.unguarded.State(); {
	case len(state.Groups) < 2:
	case tx.handler != nil:
		return state, tx.handler.call.Partition
	case len(tx.order) > 0:
		return state, tx.order[0].partition
	}
	return nil, 0
}

// gridHandle returns the handle or the member that runs the transaction, or nil.
func (tx *Tx) gridHandle() *Grid {
	if s := tx.source.asGrid(); s != nil {
		return s.g
	}
	if s, ok := tx.source.(*groupSource); ok {
		return s.member
	}
	return nil
}
