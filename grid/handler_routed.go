package grid

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// A routed call runs on any member, whatever that holds. It reads through the member's router, which uses a local replica
// where there is one, and commits under the call's identity in any number of groups: see router.CommitCall. It never
// waits in a queue. If two runs fail to commit, the leader takes the call, and also reports why a write is refused.

// The attempts of a routed call's command. The lower ones belong to its runs on a follower's memory.
const firstRoutedAttempt, lastRoutedAttempt = 2, 3

// usualRoutedOps is the number of operations for which a call has pooled memory. An operation has about 250 bytes.
const usualRoutedOps = 8

var routedOps = sync.Pool{New: func() any { return new([usualRoutedOps]space.Op) }}

// routedCall is one call that runs through the router.
type routedCall struct {
	handler *hostedHandler
	call    *cluster.Invocation
	trace   *tracing.Call
	// answer gets the outcome, and before that the error of a run that is abandoned.
	answer chan rpc.Outcome
}

// InvokeRouted runs the first attempt of a call, and returns the reply of its command. It returns rpc.ErrLeaderOnly if the
// call has had no effect. The handler runs on a goroutine of the pool, so that one which hangs blocks nobody.
func (h *handlerRegistry) InvokeRouted(ctx context.Context, call *cluster.Invocation, pool *stack.Pool) ([]byte, error) {
	handler := h.find(call)
	if handler == nil || handler.route == nil || int(call.Partition) >= len(handler.g.unguarded.State().Table) {
		return nil, rpc.ErrLeaderOnly
	}
	ctx, cancel := router.Bounded(access.With(ctx, nil))
	defer cancel()
	x := &routedCall{handler: handler, call: call, answer: make(chan rpc.Outcome, 2)}
	x.trace = tracing.NewCall(ctx, call.Unit, call.Handler, string(handler.g.node.Name()))
	defer x.trace.End()
	pool.Go(func() {
		reply, err := x.commit(ctx)
		handler.route.routed.count(errors.Is(err, rpc.ErrLeaderOnly))
		x.answer <- rpc.Outcome{Reply: reply, Err: err}
	})
	select {
	case out := <-x.answer:
		return out.Reply, out.Err
	case <-ctx.Done():
		return nil, rpc.Indeterminate(context.Cause(ctx))
	}
}

// commit runs the handler until a run has committed.
func (x *routedCall) commit(ctx context.Context) ([]byte, error) {
	g := x.handler.g
	room := routedOps.Get().(*[usualRoutedOps]space.Op)
	defer func() {
		clear(room[:])
		routedOps.Put(room)
	}()
	for attempt := uint8(firstRoutedAttempt); attempt <= lastRoutedAttempt; attempt++ {
		s := &gridSource{g: g, queue: g.keyQueues.Begin(ctx, g.router), unversioned: true, retried: attempt > firstRoutedAttempt}
		s.tx = Tx{ctx: ctx, source: s}
		s.queue.Bypass(true)
		ops, err := x.run(s, room[:0])
		if err != nil {
			if s.tx.conflict != nil {
				s.tx.cost.meter.CountConflict()
			}
			break
		}
		markWritten(ops)
		reply, err := router.CommitCall(ctx, g.unguarded, x.call, attempt, ops)
		x.trace.Commit(rpc.ErrorType(err))
		switch {
		case err == nil:
			s.publishCommitted()
			return reply, nil
		case errors.Is(err, ErrIndeterminate):
			return nil, err
		case !errors.Is(err, ErrConflict) && !errors.Is(err, ErrLocked):
			return nil, rpc.ErrLeaderOnly
		}
		s.tx.cost.meter.CountConflict()
	}
	return nil, rpc.ErrLeaderOnly
}

// run runs the handler once, and returns the operations that commit its response or its refusal. The reads may be stale,
// so a refusal goes through the log too. The operations are appended to room. An error means that the run is discarded.
func (x *routedCall) run(s *gridSource, room []space.Op) ([]space.Op, error) {
	h, tx := x.handler, &s.tx
	new(handlerRun).attach(tx, x.call)
	defer borrowBuffer(tx).release(tx)
	var outcome dedupRecord
	var key []byte
	var err error
	if x.call.ID != "" {
		var known bool
		key = dedupKey(x.call, s.g.Partitions())
		if outcome, known, err = h.recall(tx, key); known || err != nil {
			return outcome.appendTo(tx.appendOps(room, false)), err
		}
	}
	outcome.Response, err = h.executeTraced(s, x.trace, x.abandon)
	if discarded := cmp.Or(tx.broken, tx.conflict); discarded != nil {
		return nil, discarded
	}
	if err != nil {
		tx.messages = txMessages{}
	}
	ops := tx.appendOps(room, err == nil)
	if remembered := err == nil || outcome.refuse(h.g, err); remembered && key != nil {
		def, err := s.definition(answerSpace)
		if err != nil {
			return nil, err
		}
		if ops, err = h.remember(ops, x.call, def.ID, key, &outcome); err != nil {
			return nil, err
		}
	}
	return outcome.appendTo(ops), nil
}

// abandon answers the call while its handler still runs. That run is discarded.
func (x *routedCall) abandon(err error) { x.answer <- rpc.Outcome{Err: err} }
