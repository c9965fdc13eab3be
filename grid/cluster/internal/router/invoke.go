package router

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// pendingInvocation is a call of a handler on its way.
type pendingInvocation struct {
	rpc.Invocation
	group control.GroupID
	call  Call // what is known of its command
}

// begin gives the call an identity if there is one, and reports that.
func (x *pendingInvocation) begin(id commandIdentity, ok bool) bool {
	if x.call.id, x.call.begun = id, ok; ok {
		x.History, x.Sequence, x.Acked, x.Deadline = id.history, id.sequence, id.acked, id.deadline
	}
	return ok
}

// Invoke runs a unit's handler beside the partition of a key and returns the
// reply of the command that its transaction became. Repeats are handled like
// those of Do.
func (r *Router) Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	return r.InvokeOnce(ctx, "", unit, handler, p, key, body)
}

// InvokeOnce is Invoke for a request that has an id of its caller's.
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
	x := pendingInvocation{
		Invocation: rpc.Invocation{Partition: p, Unit: unit, Handler: handler, Key: key, Body: body, ID: id, Session: r.mu.session},
		group:      table[p], call: Call{Partition: p},
	}
	defer r.release(&x.call)
	load := r.keyLoads.of(key)
	load.calls.Add(1)
	defer load.calls.Add(-1)
	if out, asked := r.invokeBatched(ctx, &x, load); errors.Is(out.Err, rpc.ErrNoLine) {
		r.invokeAlone(ctx, &x, "", nil)
	} else if reason := r.handleInvokeOutcome(&x, out); reason != nil {
		r.invokeAlone(ctx, &x, asked, reason)
	}
	return x.call.Reply, x.call.Err
}

// invokeAlone sends a call until it has an outcome: after an attempt at a member that has failed for a
// reason, if there is one.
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

// handleInvokeOutcome takes in what came of an attempt, and returns why there has to be another, if there has.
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
		c.fail(err) // this refusal says nothing about the sending that may have arrived
	default:
		c.Err = err
	}
	return nil
}

// linksFor returns the links over which handlers beside a partition are called.
func (r *Router) linksFor(p space.PartitionID) *rpc.Links { return &r.invocations[p%invocationLinks] }
