package cluster

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// This file is a member's side of a handler call. It collects the facts, and takes the routes that callroute.Choose returns.

func (n *localNode) Invoke(ctx context.Context, g GroupID, call Invocation) ([]byte, error) {
	if err := n.refuseSealed(); err != nil {
		return nil, err
	}
	a, err := enterCall(ctx, n.monitor.Admission, &call, false)
	if err != nil {
		return nil, err
	}
	defer a.leave(ctx)

	spread := g&rpc.OnFollower != 0
	g &^= rpc.OnFollower
	h, l, err := n.leading(g)
	switch {
	case err != nil && spread:
		return n.invokeOnFollower(ctx, g, &call)
	case err != nil:
		return nil, err
	}
	p := h.FSM.Partition(call.Partition)
	switch {
	case p == nil:
		return nil, &NotLeaderError{Group: g}
	case n.cfg.Handlers == nil:
		return nil, ErrUnknownHandler
	case len(call.Scatter) > 0:
		return h.scatter(ctx, l, &call)
	}
	x := leaderCall{h: h, l: l, home: p, call: &call}
	x.collectFacts()
	x.facts.Unplaced = !spread && !rpc.Placed(&call)
	return x.invoke(ctx)
}

// profile returns what this member knows of the handler of a call.
func (n *localNode) profile(call *Invocation) (callroute.Handler, *callroute.Meter) {
	if n.ext.across == nil {
		return callroute.Handler{Length: callroute.Long}, nil
	}
	return n.ext.across.Profile(call)
}

// lengthOf returns the length of a call's handler. An Invoker that does not time its runs counts as long.
func (n *localNode) lengthOf(call *Invocation) callroute.Report {
	if n.ext.across == nil {
		return callroute.Report(callroute.Long)
	}
	return n.ext.across.LengthOf(call)
}

// leaderCall is a call on the leader of its group.
type leaderCall struct {
	h     *groupReplica
	l     *leadership
	home  *group.Hosted
	call  *Invocation
	facts callroute.Facts
	meter *callroute.Meter
}

func (x *leaderCall) collectFacts() {
	queued := x.h.hotKeys.HasQueue(&x.l.hotKeys, x.call)
	x.facts = callroute.Facts{Place: callroute.Leader, Level: x.home.Level(), Tried: x.facts.Tried, Retry: x.call.Repeat, Queued: queued}
	x.facts.Handler, x.meter = x.h.n.profile(x.call)
}

// invoke takes one route after another until the call has an outcome.
func (x *leaderCall) invoke(ctx context.Context) (reply []byte, err error) {
	h, n := x.h, x.h.n
	var passed func() // ends the count of a call that was passed on, also if it has come back
	var resume func() // ends the pause of the key's queue
	defer func() {
		if passed != nil {
			passed()
		}
		if resume != nil {
			resume()
		}
	}()
	for {
		route, left := callroute.Choose(&x.facts), rpc.ErrLeaderOnly
		if resume == nil && x.facts.PausesQueue(route) {
			resume = h.hotKeys.Pause(ctx, &x.l.hotKeys, x.call)
		}
		switch route {
		case callroute.Spread, callroute.ToFollower:
			reply, passed, err = router.PassOn(ctx, n.router, h.ID, x.call)
		case callroute.Routed:
			reply, err = n.ext.across.InvokeRouted(withTrace(ctx, x.call), x.call, &n.handlers)
		case callroute.Transact:
			return h.invokeInTransact(withTrace(ctx, x.call), x.l, x.home, x.call)
		default:
			left = rpc.ErrOtherGroup
			reply, err = h.hotKeys.Invoke(ctx, &x.l.hotKeys, x.home, x.call, route, x.meter)
		}
		if err == nil || !errors.Is(err, left) {
			return reply, err
		}
		x.facts.Tried |= route
		if route&callroute.InGroup != 0 {
			x.collectFacts() // the calls that have run meanwhile may have changed the predictions
		}
	}
}

// enqueueCall starts a call without blocking, if its route is a lane or a queue. It reports whether it did.
func (h *groupReplica) enqueueCall(ctx context.Context, l *leadership, call *Invocation, answer func(Outcome)) bool {
	home := h.FSM.Partition(call.Partition)
	if home == nil || h.n.cfg.Handlers == nil || len(call.Scatter) > 0 {
		return false
	}
	first := leaderCall{h: h, l: l, home: home, call: call}
	first.collectFacts()
	route := callroute.Choose(&first.facts)
	if route != callroute.Lane && route != callroute.Queue {
		return false
	}
	h.hotKeys.Enqueue(ctx, &l.hotKeys, home, call, route, first.meter, func(out Outcome) {
		if out.Err == nil || !errors.Is(out.Err, rpc.ErrOtherGroup) {
			answer(out)
			return
		}
		go func() {
			ctx, cancel := rpc.UntilExpiry(ctx, call)
			defer cancel()
			next := leaderCall{h: h, l: l, home: home, call: call}
			next.collectFacts()
			next.facts.Tried = route
			reply, err := next.invoke(ctx)
			answer(Outcome{Reply: reply, Err: err})
		}()
	})
	return true
}

// invokeOnFollower runs a call that a router has sent to this member to take load off the leader. It returns
// rpc.ErrLeaderOnly if the call has had no effect, and must go to the leader.
func (n *localNode) invokeOnFollower(ctx context.Context, g GroupID, call *Invocation) ([]byte, error) {
	if len(call.Scatter) > 0 {
		return nil, rpc.ErrLeaderOnly
	}
	h, facts := n.replicaOf(g), callroute.Facts{Place: callroute.Follower, Level: n.Cluster.State().Level, Retry: call.Repeat}
	facts.Handler, _ = n.profile(call)
	var home *group.Hosted
	var now space.Time
	if h != nil && facts.Hosted {
		var err error
		home = h.FSM.Partition(call.Partition)
		if _, _, led := h.Raft.Leader(); home == nil || !led {
			return nil, rpc.ErrLeaderOnly
		}
		if now, err = n.router.Clock(ctx, call.Partition); err != nil {
			return nil, rpc.ErrLeaderOnly
		}
		facts.HasReplica, facts.Level = true, home.Level()
	}

	for {
		switch route := callroute.Choose(&facts); route {
		case callroute.Alone:
			if reply, err := h.hotKeys.InvokeOnFollower(ctx, hotKeyFollower{h}, call); !errors.Is(err, rpc.ErrOtherGroup) {
				return reply, err
			}
			facts.Tried |= route
		case callroute.Transact:
			return n.invokeAcross(withTrace(ctx, call), n.ext.across.TryAcross, now, home, call)
		case callroute.Routed:
			return n.ext.across.InvokeRouted(withTrace(ctx, call), call, &n.handlers)
		default:
			return nil, rpc.ErrLeaderOnly
		}
	}
}
