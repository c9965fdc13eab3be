package grid

import (
	"errors"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// A call tries up to three routes, the cheapest first: the memory of its group, the member's router, and Transact. A run
// on a route that cannot commit it is wasted. So a handler skips a route while more than a fifth of its calls have left
// it. Every probeEvery-th call still tries it, so that the handler returns there when groups merge or contention ends.
const (
	missWeight = 4
	maxMisses  = 64
	probeEvery = 32
)

// handlerRoute predicts the route of a handler's next call on this member.
type handlerRoute struct {
	group, routed routePredictor
	meter         callroute.Meter
}

// routePredictor predicts whether a call can commit on one route. Concurrent calls may lose an update, which does no harm.
type routePredictor struct {
	// misses is a saturating counter: it rises with each call that leaves the route, and falls with the others.
	misses  atomic.Int32
	skipped atomic.Uint32
}

func (r *routePredictor) count(missed bool) {
	if misses := r.misses.Load(); missed {
		r.misses.Store(min(misses+missWeight, maxMisses))
	} else if misses > 0 {
		r.misses.Store(misses - 1)
	}
}

// missing reports whether many recent calls have left the route.
func (r *routePredictor) missing() bool { return r.misses.Load() >= maxMisses/2 }

// skips is missing, except for the calls that try the route anyway.
func (r *routePredictor) skips() bool { return r.missing() && r.skipped.Add(1)%probeEvery != 0 }

// countInGroup records the error of a run on the memory of a group. r may be nil.
func (r *handlerRoute) countInGroup(err error) {
	if r != nil {
		r.group.count(err != nil && errors.Is(err, rpc.ErrOtherGroup))
	}
}

// lengths returns the meter of the handler's runs, which is nil if r is.
func (r *handlerRoute) lengths() *callroute.Meter {
	if r == nil {
		return nil
	}
	return &r.meter
}

// Profile returns what is known of the handler of a call, and its meter.
func (h *handlerRegistry) Profile(call *cluster.Invocation) (callroute.Handler, *callroute.Meter) {
	handler := h.find(call)
	if handler == nil {
		return callroute.Handler{Length: callroute.Long}, nil
	}
	known, r := handler.profile(), handler.route
	if r != nil {
		// While the key has a queue in Transact, a call joins that. Otherwise the memory of its group would open a second
		// queue, and each would have to wait for the locks of the other.
		queued := handler.g.keyQueues.HasKey(string(call.Key))
		known.LeavesGroup = r.group.missing() && (r.group.skips() || queued)
		known.LeavesRouted = queued || r.routed.skips()
	}
	return known, r.lengths()
}

// profile is the part of Profile that predicts no route.
func (h *hostedHandler) profile() callroute.Handler {
	known := h.route.lengths().Report().Handler()
	known.Hosted, known.Confined, known.Across = true, h.route == nil, h.Across
	return known
}

// LengthOf returns the length of the recent runs of a call's handler.
func (h *handlerRegistry) LengthOf(call *cluster.Invocation) callroute.Report {
	if handler := h.find(call); handler != nil {
		return handler.route.lengths().Report()
	}
	return callroute.Report(callroute.Long)
}
