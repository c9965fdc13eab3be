package router

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// PollStructure is a long poll for the structure under a key. It blocks until that has another version than the
// given one, where 0 stands for none, or for about a second. It returns the entry, or the zero Entry if there is no
// structure. The leader makes no quorum check, so the result is only a hint. Applications do not need it.
func (r *Router) PollStructure(ctx context.Context, id space.ID, key []byte, version space.Seq) (space.Entry, error) {
	state := r.State()
	if state.Level < space.LevelStructures {
		return space.Entry{}, rpc.ErrUnavailable
	}
	l := &Lookup{Get: rpc.Get{
		Partition: state.PartitionOf(id, key), Space: id, Key: key, Query: &structure.Query{Version: uint64(version), Await: true},
	}}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	switch r.read(ctx, rpc.Tentative, []*Lookup{l}); {
	case l.Err != nil:
		return space.Entry{}, l.Err
	case l.Found.Code == space.CodeNoSpace:
		return space.Entry{}, space.ErrNoSpace
	case !l.Found.Entry.Kind.IsStructure():
		return space.Entry{}, nil
	}
	return l.Found.Entry, nil
}
