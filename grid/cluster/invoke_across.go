package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// acrossInvoker is an Invoker that also has handlers which may use any partition. Such a handler commits
// its own transaction through the member's router, so the call needs no command here.
type acrossInvoker interface {
	// Across reports whether a call is for such a handler.
	Across(call *Invocation) bool
	// InvokeAcross runs the call and returns its OpRespond operations. left is the time until the call's
	// identity expires, which is five seconds after the caller's deadline.
	InvokeAcross(ctx context.Context, call *Invocation, left time.Duration) ([]space.Op, error)
	// TryAcross is InvokeAcross for a follower. It returns rpc.ErrLeaderOnly instead of queuing for a contended entry.
	TryAcross(ctx context.Context, call *Invocation, left time.Duration) ([]space.Op, error)
	// Hosts reports whether the handler of a call, of either kind, is registered.
	Hosts(call *Invocation) bool
}

// acrossFunc is InvokeAcross or TryAcross.
type acrossFunc func(ctx context.Context, call *Invocation, left time.Duration) ([]space.Op, error)

// across returns the invoker of a call whose handler may use any partition, and nil for other calls.
func (n *localNode) across(call *Invocation) acrossInvoker {
	if invoker := n.ext.across; invoker != nil && invoker.Across(call) {
		return invoker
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
