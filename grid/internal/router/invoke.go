package router

import (
	"context"
	"errors"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// pendingInvocation is a call of a handler that is in progress.
type pendingInvocation struct {
	rpc.Invocation
	group control.GroupID
	call  Call // the state of its command
	// bucket is the hash of its handler. It is set from callroute.MinCalls on.
	bucket int
}

// pendingInvocations pools the state of calls, which would be a third of what a caller allocates. That makes garbage
// collections rarer, each of which stalls all callers of a busy client.
var pendingInvocations = sync.Pool{New: func() any { return new(pendingInvocation) }}

// begin assigns the identity to the call if ok is true, and returns ok.
func (x *pendingInvocation) begin(id commandIdentity, ok bool) bool {
	if x.call.id, x.call.begun = id, ok; ok {
		x.History, x.Sequence, x.Acked, x.Deadline = id.history, id.sequence, id.acked, id.deadline
	}
	return ok
}

// Invoke runs a unit's handler on a member, and returns the reply
// to the command that commits the handler's transaction. It blocks and retries like Do.
func (r *Router) Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	return r.InvokeOnce(ctx, "", unit, handler, p, key, body)
}

// InvokeOnce is Invoke with a request ID that the caller has chosen.
func (r *Router) InvokeOnce(ctx context.Context, id, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	table := r.State().Table
	if int(p) >= len(table) {
		return space.Reply{}, errNoPartition(p)
	}
	if len(key) > space.MaxKeyBytes || len(body) > space.MaxValueBytes {
		return space.Reply{}, &space.Error{Code: space.CodeTooLarge, Detail: "key or request of an invocation", Hint: "send less at once"}
	}
	permit, err := r.admit(ctx)
	if err != nil {
		return space.Reply{}, err
	}
	x := pendingInvocations.Get().(*pendingInvocation)
	x.Invocation = rpc.Invocation{Partition: p, Unit: unit, Handler: handler, Key: key, Body: body, ID: id, Session: r.mu.session}
	x.group, x.call.Partition = table[p], p
	rpc.Place(&x.Invocation, r.State().Level)
	defer func() {
		r.release(&x.call)
		permit.Release(ctx, x.call.Err)
		*x = pendingInvocation{}
		pendingInvocations.Put(x)
	}()
	if span := r.startSpan(ctx, &x.Invocation); span != nil {
		defer func() { tracing.End(span, x.call.errorType()) }()
	}
	load := r.calls.enter(key)
	defer r.calls.leave(load)
	r.send(ctx, x, load)
	return x.call.Reply, x.call.Err
}

// send takes the routes that callroute.Choose returns, until the call has an outcome.
func (r *Router) send(ctx context.Context, x *pendingInvocation, load *keyLoad) {
	facts := r.factsOf(x, load)
	var asked control.MemberID
	var reason error
	for {
		route := callroute.Choose(&facts)
		switch route {
		case callroute.Spread, callroute.ToFollower:
			if r.invokeOnFollower(ctx, x, route) {
				return
			}
		case callroute.Shared:
			out, member, sent := r.invokeShared(ctx, x)
			if asked = member; sent {
				if reason = r.handleInvokeOutcome(x, out); reason == nil {
					return
				}
			}
		default:
			r.invokeAlone(ctx, x, asked, reason)
			return
		}
		facts.Tried |= route
		facts.Retry = x.call.begun // the attempt may have taken effect, so the identity must stay
	}
}

// invokeAlone sends a call in its own request, and retries until it has an outcome. If reason is
// not nil, an earlier attempt at the member asked has failed with it.
func (r *Router) invokeAlone(ctx context.Context, x *pendingInvocation, asked control.MemberID, reason error) {
	loop := r.newRetryLoop(ctx, x.group)
	loop.links, loop.member = r.linksFor(x.Partition), asked
	defer loop.end()
	for reason == nil || loop.retry(reason) {
		var out rpc.Outcome
		svc, err := loop.service()
		if err == nil && !x.call.begun {
			var id commandIdentity
			id, err = r.identify(loop.attemptCtx, x.group, svc, x.Partition)
			x.begin(id, err == nil)
		}
		if out.Err = err; err == nil {
			out.Reply, out.Err = svc.Invoke(loop.attemptCtx, x.group, x.Invocation)
		}
		if reason = r.handleInvokeOutcome(x, out); reason == nil {
			return
		}
	}
	x.call.fail(loop.reason)
}

// handleInvokeOutcome processes the outcome of an attempt. It returns the reason for a retry, or
// nil if the call has ended.
func (r *Router) handleInvokeOutcome(x *pendingInvocation, out rpc.Outcome) (reason error) {
	c, err := &x.call, out.Err
	if err == nil {
		c.Reply, err = space.DecodeReply(out.Reply)
	}
	if err == nil {
		if err = r.handleReply(c); err == nil {
			return nil
		}
	}
	c.Reply = space.Reply{}
	switch {
	case errors.Is(err, rpc.ErrLineFull) && !c.maybeApplied:
		c.Err = err
	case errors.Is(err, rpc.ErrIndeterminate):
		c.maybeApplied, x.Repeat = true, true
		return err
	case rpc.Repeatable(err):
		return err
	case c.maybeApplied:
		c.fail(err) // this rejection says nothing about an earlier attempt that may have arrived
	default:
		c.Err = err
	}
	return nil
}

// linksFor returns the links that carry calls of handlers for a partition.
func (r *Router) linksFor(p space.PartitionID) *rpc.Links { return &r.invocations[p%invocationLinks] }
