package cluster

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// acrossInvoker is an Invoker that can also run a handler in a transaction of its own, which it commits through the
// member's router. That reaches other groups, and needs a deduplication record instead of a command of the call.
type acrossInvoker interface {
	// Across reports whether a call whose home has the given level should run in that way from the start.
	Across(call *Invocation, level space.Level) bool
	// InvokeAcross runs the call and returns its OpRespond operations. left is the time until the call's
	// identity expires, which is five seconds after the caller's deadline.
	InvokeAcross(ctx context.Context, call *Invocation, left time.Duration) ([]space.Op, error)
	// TryAcross is InvokeAcross for a follower. It returns rpc.ErrLeaderOnly instead of queuing for a contended entry.
	TryAcross(ctx context.Context, call *Invocation, left time.Duration) ([]space.Op, error)
	// InvokeRouted runs the first attempt of a call with the reads of the member's router, and commits it through that
	// under the call's identity. It returns rpc.ErrLeaderOnly if the call has had no effect, and needs a queue.
	InvokeRouted(ctx context.Context, call *Invocation, pool *stack.Pool) ([]byte, error)
	// RunsLong reports whether the runs of a call's handler take long enough to be worth passing on.
	RunsLong(call *Invocation) bool
	// Hosts reports whether the handler of a call is registered.
	Hosts(call *Invocation) bool
}

// acrossFunc is InvokeAcross or TryAcross.
type acrossFunc func(ctx context.Context, call *Invocation, left time.Duration) ([]space.Op, error)

// inTransact reports whether a call skips the scheduler of its group.
func (n *localNode) inTransact(home *group.Hosted, call *Invocation) bool {
	return n.ext.across != nil && n.ext.across.Across(call, home.Level())
}

// invokeOutside runs a call that has had no effect in this attempt, outside the scheduler of its group. An earlier attempt
// may have proposed a command, which leaves no deduplication record. So a retry first closes the call's identity, which
// also tells whether that command has committed.
func (h *groupReplica) invokeOutside(ctx context.Context, l *leadership, p *group.Hosted, call *Invocation) ([]byte, error) {
	ctx = withTrace(ctx, call)
	if call.Repeat {
		reply, err := hotkey.Fence(ctx, &l.hotKeys, call)
		if err == nil && router.HasParticipants(reply) {
			err = h.finishCommitted(ctx, p)
		}
		if err != nil {
			return nil, err
		}
		if reply != nil {
			return reply, nil
		}
	} else if reply, err := h.n.ext.across.InvokeRouted(ctx, call, &h.n.handlers); !errors.Is(err, rpc.ErrLeaderOnly) {
		return reply, err
	}
	return invokeAcross(ctx, h.n.ext.across.InvokeAcross, l.Now(call.Partition), p, call)
}

// finishCommitted installs the prepared parts of all transactions that p has decided to commit. A retry is answered only
// after those of the attempt that committed, whose coordinator may have died.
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
func invokeAcross(ctx context.Context, invoke acrossFunc, now space.Time, p *group.Hosted, call *Invocation) ([]byte, error) {
	reply := space.Reply{Failed: -1, Clock: now}
	switch left := call.Deadline.Sub(reply.Clock); {
	case call.History != p.History():
		reply.Code = space.CodeHistory
	case left <= 0:
		reply.Code = space.CodeLate
	default:
		ops, err := invoke(ctx, call, left)
		if err != nil {
			return nil, err
		}
		for i := range ops {
			reply.Results = append(reply.Results, space.Result{Version: ops[i].Match, Count: ops[i].Limit, Entries: []space.Entry{{Value: ops[i].Value}}})
		}
	}
	return reply.Append(nil), nil
}
