package readers

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// A space without a table gets its ids from a counter: an ordinary entry, which is as durable as the entries that have
// those ids. Members take blocks from it as from a sequence. It outlasts a drop of its space.
const (
	counterSpace = "spacegrid.ids"
	counterField = "last"
)

// countIDs answers a request with IDRequest.Counter for a space that has no reader.
func (m *Manager) countIDs(ctx context.Context, q *handle.IDRequest) (ids []int64, err error) {
	if _, known := m.router.State().Space(q.Space); !known {
		if err := m.router.Agree(ctx); err != nil {
			return nil, err
		}
	}
	def, known := m.router.State().Space(q.Space)
	if !known {
		return nil, handle.NoSpace(q.Space)
	}
	if q.Above > 0 {
		ids, err = m.advanceCounter(ctx, def.Name, q.Above, q.Count)
	} else {
		ids, err = m.ids.take(ctx, idSource{space: def.ID}, &idWish{count: q.Count}, func(ctx context.Context, n int) ([]int64, error) {
			return m.advanceCounter(ctx, def.Name, 0, n)
		})
	}
	if _, refused := errors.AsType[*space.Error](err); err != nil && !refused {
		// The cause is not wrapped: it might say that the outcome is unknown.
		return nil, fmt.Errorf("%w: the counter of space %q has given no ids in time: %s", cluster.ErrUnavailable, def.Name, err.Error())
	}
	return ids, err
}

// advanceCounter returns the next n ids of a space, all of them greater than above.
func (m *Manager) advanceCounter(ctx context.Context, name string, above int64, n int) ([]int64, error) {
	ctx = access.With(ctx, nil)
	counters, err := m.counters(ctx)
	if err != nil {
		return nil, err
	}
	call := &cluster.Call{Partition: m.router.State().PartitionOf(counters, []byte(name)), Once: true, Ops: []space.Op{{
		Code: space.OpChange, Space: counters, Key: []byte(name), Kind: space.KindFields, Flags: space.FlagCreate | space.FlagReturn,
		Mutations: []space.Mutation{
			{Code: space.MutHighest, Field: counterField, Arg: msgp.AppendInt(nil, above)},
			{Code: space.MutAdd, Field: counterField, Arg: msgp.AppendInt(nil, int64(n)), Offset: space.AddToAny},
		},
	}}}
	if m.router.Do(ctx, []*cluster.Call{call}); call.Err != nil {
		return nil, call.Err
	}
	if err := call.Reply.Err(); err != nil {
		return nil, err
	}
	last, _, err := msgp.ReadInt(field(call.Reply.Results[0].Entries[0].Value, counterField))
	if err != nil {
		return nil, fmt.Errorf("the counter of space %s: %w", name, err)
	}
	ids := make([]int64, n)
	for i := range ids {
		ids[i] = last - int64(n-1-i)
	}
	return ids, nil
}

// counters returns the space of the counters, which it creates at the first use.
func (m *Manager) counters(ctx context.Context) (space.ID, error) {
	if def, ok := m.router.State().Space(counterSpace); ok {
		return def.ID, nil
	}
	reply, err := m.router.Control(ctx, &control.CreateSpace{Definition: space.Definition{Name: counterSpace, Shape: space.ShapeFields}})
	return reply.Space, err
}
