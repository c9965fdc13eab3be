package cluster

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// errHomeMoved holds back the reply to a retry, whose earlier attempt has shared a commit with other calls.
var errHomeMoved = errors.New("cluster: the call has committed, and the partition that decided so has just moved")

// acrossInvoker is an Invoker that can also run a handler in a transaction of its own, which it commits through the
// member's router. That reaches other groups, and the call may share that commit with others.
type acrossInvoker interface {
	// Profile returns what is known of the handler of a call, and its meter, which may be nil. Each call of it counts as a
	// call of the handler that the predictions apply to.
	Profile(call *Invocation) (callroute.Handler, *callroute.Meter)
	// LengthOf returns only what callers are told of the handler.
	LengthOf(call *Invocation) callroute.Report
	// InvokeAcross runs the call and returns its OpRespond operations. left is the time until the call's
	// identity expires, which is five seconds after the caller's deadline.
	InvokeAcross(ctx context.Context, call *Invocation, left time.Duration, pool *stack.Pool) ([]space.Op, error)
	// TryAcross is InvokeAcross for a follower. It returns rpc.ErrLeaderOnly instead of queuing for a contended entry.
	TryAcross(ctx context.Context, call *Invocation, left time.Duration, pool *stack.Pool) ([]space.Op, error)
	// InvokeRouted runs the first attempt of a call with the reads of the member's router, and commits it through that
	// under the call's identity. It returns rpc.ErrLeaderOnly if the call has had no effect, and needs a queue.
	InvokeRouted(ctx context.Context, call *Invocation, pool *stack.Pool) ([]byte, error)
}

// acrossFunc is InvokeAcross or TryAcross.
type acrossFunc func(ctx context.Context, call *Invocation, left time.Duration, pool *stack.Pool) ([]space.Op, error)

// invokeInTransact is the leader's route Transact. An earlier attempt may have committed under the call's identity, which leaves
// no deduplication record. So a retry first closes that identity, which also tells whether it has.
func (h *groupReplica) invokeInTransact(ctx context.Context, l *leadership, p *group.Hosted, call *Invocation) ([]byte, error) {
	if call.Repeat {
		reply, err := hotkey.Fence(ctx, &l.hotKeys, call)
		if err == nil && reply != nil {
			err = h.finishAttempt(ctx, l, p, reply)
		}
		if err != nil {
			return nil, err
		}
		if reply != nil {
			return reply, nil
		}
	}
	return h.n.invokeAcross(ctx, h.n.ext.across.InvokeAcross, l.Now(call.Partition), p, call)
}

// finishAttempt installs the prepared parts of the attempt that has recorded a reply in p. A retry is answered only after
// that, and the attempt's coordinator may have died.
func (h *groupReplica) finishAttempt(ctx context.Context, l *leadership, p *group.Hosted, recorded []byte) error {
	reply, err := space.DecodeReply(recorded)
	if err != nil {
		return rpc.Indeterminate(err)
	}
	id, prepared := router.DecidedIn(p.ID(), &reply)
	switch home := h.FSM.Partition(id); {
	case !prepared:
		return nil
	case id == p.ID():
		return h.finishCommitted(ctx, p)
	case home != nil:
		return h.finishCommitted(ctx, home)
	case l.Now(p.ID()) < reply.Clock.Add(TxnTime): // from then on, the leader of its new group finishes it
		return rpc.Indeterminate(errHomeMoved)
	}
	return nil
}

// finishCommitted installs the prepared parts of all transactions that p has decided to commit.
func (h *groupReplica) finishCommitted(ctx context.Context, p *group.Hosted) error {
	var open []space.UnsettledTxn
	here := false
	err := h.Inspect(ctx, func() {
		if here = h.FSM.Partition(p.ID()) == p; here {
			open = p.Unsettled(math.MaxInt64, math.MaxInt)
		}
	})
	if err == nil && !here {
		return h.NotLeader()
	}
	if err == nil {
		err = router.FinishCommitted(ctx, h.n.router, open)
	}
	if err != nil {
		return rpc.Indeterminate(err)
	}
	return nil
}

// invokeAcross answers a call as Apply would: it refuses an identity whose earlier attempts cannot be
// known any more, and turns the response into a reply. The reply has no Seq, since the writes may lie anywhere.
func (n *localNode) invokeAcross(ctx context.Context, invoke acrossFunc, now space.Time, p *group.Hosted, call *Invocation) ([]byte, error) {
	reply := space.Reply{Failed: -1, Clock: now}
	switch left := call.Deadline.Sub(reply.Clock); {
	case call.History != p.History():
		reply.Code = space.CodeHistory
	case left <= 0:
		reply.Code = space.CodeLate
	default:
		ops, err := invoke(ctx, call, left, &n.handlers)
		if err != nil {
			return nil, err
		}
		for i := range ops {
			reply.Results = append(reply.Results, space.Result{Version: ops[i].Match, Count: ops[i].Limit, Entries: []space.Entry{{Value: ops[i].Value}}})
		}
	}
	return reply.Append(nil), nil
}
