package grid

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
)

// viewRoutes decorates the routes of a handle to give its views read-your-writes: it tells them how
// far they must come to show each write that succeeds.
type viewRoutes struct {
	routes
	views *view.Set
}

func (r viewRoutes) Do(ctx context.Context, calls []*cluster.Call) {
	if t := r.views.Table(); t != nil {
		if cleared := clearedEventual(t, calls); cleared != nil {
			r.clear(ctx, cleared, calls)
			return
		}
	}
	r.routes.Do(ctx, calls)
	// A view that was opened meanwhile may have been loaded without these writes.
	if t := r.views.Table(); t != nil {
		for _, c := range calls {
			expectCall(t, c)
		}
	}
}

// clearedEventual returns the view of an eventual space that one of the calls clears, or nil.
func clearedEventual(t *view.Table, calls []*cluster.Call) *view.View {
	for _, c := range calls {
		for i := range c.Ops {
			if c.Ops[i].Code == space.OpClear && t.Eventual(c.Ops[i].Space) != nil {
				return t.Eventual(c.Ops[i].Space)
			}
		}
	}
	return nil
}

// clear orders calls that clear an eventual space between the handle's earlier and later operations,
// which do not go through the log.
func (r viewRoutes) clear(ctx context.Context, v *view.View, calls []*cluster.Call) {
	if err := v.SyncWrites(ctx); err != nil {
		for _, c := range calls {
			c.Err = err
		}
		return
	}
	r.routes.Do(ctx, calls)
	for _, c := range calls {
		expectCall(r.views.Table(), c)
	}
	_ = v.Sync(ctx) // the space is cleared whether or not this process shows it yet
}

func (r viewRoutes) Wait(ctx context.Context, c *cluster.Call) {
	r.routes.Wait(ctx, c)
	if c.Err == nil {
		expectOps(r.views.Table(), c.Ops, func(v *view.View, _ int) { v.ExpectIn(c.Partition) })
	}
}

func (r viewRoutes) WaitAny(ctx context.Context, op space.Op) (space.Reply, error) {
	reply, err := r.routes.WaitAny(ctx, op)
	if err == nil {
		expectOps(r.views.Table(), []space.Op{op}, func(v *view.View, _ int) { v.ExpectAnywhere() })
	}
	return reply, err
}

func (r viewRoutes) Transact(ctx context.Context, parts []*cluster.TxnPart) error {
	err := r.routes.Transact(ctx, parts)
	t := r.views.Table()
	if t == nil || err != nil && !errors.Is(err, ErrIndeterminate) {
		return err
	}
	for _, p := range parts {
		expectOps(t, p.Ops, func(v *view.View, i int) {
			// Only a transaction in one partition reports versions, and only those of its writes.
			if len(parts) == 1 && i < len(p.Results) && p.Ops[i].Code == space.OpWrite && p.Results[i].Version != 0 {
				v.Expect(p.Partition, p.Ops[i].Key, p.Results[i].Version)
			} else {
				v.ExpectIn(p.Partition)
			}
		})
	}
	return err
}

func (r viewRoutes) Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	reply, err := r.routes.Invoke(ctx, unit, handler, p, key, body)
	expectResponse(r.views.Table(), p, &reply)
	return reply, err
}

func (r viewRoutes) InvokeOnce(ctx context.Context, id, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	reply, err := r.routes.InvokeOnce(ctx, id, unit, handler, p, key, body)
	expectResponse(r.views.Table(), p, &reply)
	return reply, err
}

// expectOps calls expect for each operation that writes, with each view of its space.
func expectOps(t *view.Table, ops []space.Op, expect func(v *view.View, op int)) {
	for i := range ops {
		if views := t.Of(ops[i].Space); len(views) > 0 && opWrites(ops[i]) {
			for _, v := range views {
				expect(v, i)
			}
		}
	}
}

func expectCall(t *view.Table, c *cluster.Call) {
	if c.Err != nil || c.Reply.Code != space.OK {
		return
	}
	expectOps(t, c.Ops, func(v *view.View, i int) {
		if i < len(c.Reply.Results) && c.Reply.Results[i].Code == space.OK {
			v.Expect(c.Partition, c.Ops[i].Key, c.Reply.Seq)
		}
	})
}

// The caller of a handler does not know what that has written. So the response carries a set of bits,
// one for each written space. Spaces that share a bit make a read wait needlessly, and never too little.

const spaceBits = 63

func spaceBit(id space.ID) space.Seq { return 1 << (id % spaceBits) }

// markWritten puts the spaces that a handler's command writes into its response, the last operation.
func markWritten(ops []space.Op) {
	var written space.Seq
	for i := range ops {
		if code := ops[i].Code; code == space.OpWrite || code == space.OpTake || code == space.OpAck {
			written |= spaceBit(ops[i].Space)
		}
	}
	if n := len(ops); n > 0 && ops[n-1].Code == space.OpRespond {
		ops[n-1].Match = written
	}
}

func expectResponse(t *view.Table, p space.PartitionID, reply *space.Reply) {
	if t == nil || reply.Code != space.OK || len(reply.Results) == 0 {
		return
	}
	written := reply.Results[len(reply.Results)-1].Version
	for id, views := range t.All() {
		if written&spaceBit(id) != 0 {
			for _, v := range views {
				if reply.Seq == 0 { // the handler may use any partition
					v.ExpectAnywhere()
				} else {
					v.Expect(p, nil, reply.Seq)
				}
			}
		}
	}
}
