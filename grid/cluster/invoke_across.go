package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/space"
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
	// Hosts reports whether the handler of a call is registered.
	Hosts(call *Invocation) bool
}

// acrossFunc is InvokeAcross or TryAcross.
type acrossFunc func(ctx context.Context, call *Invocation, left time.Duration) ([]space.Op, error)

// inTransact reports whether a call skips the scheduler of its group.
func (n *localNode) inTransact(home *group.Hosted, call *Invocation) bool {
	return n.ext.across != nil && n.ext.across.Across(call, home.Level())
}

// invokeInTransact runs a call that has had no effect in this attempt. An earlier attempt may have proposed a command,
// which leaves no deduplication record. So a retry first closes the call's identity, which also tells whether that
// command has committed.
func (h *groupReplica) invokeInTransact(ctx context.Context, l *leadership, p *group.Hosted, call *Invocation) ([]byte, error) {
	if call.Repeat {
		if reply, err := hotkey.Fence(ctx, &l.hotKeys, call); reply != nil || err != nil {
			return reply, err
		}
	}
	return invokeAcross(withTrace(ctx, call), h.n.ext.across.InvokeAcross, l.Now(call.Partition), p, call)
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
