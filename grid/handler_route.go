package grid

import (
	"errors"
	"sync/atomic"
	"time"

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

// longRun is the time from which a run is worth passing on to another member. maxLongRuns bounds the counter of those.
const (
	longRun     = 50 * time.Microsecond
	maxLongRuns = 16
)

// handlerRoute predicts the route of a handler's next call on this member.
type handlerRoute struct {
	group, routed routePredictor
	// long is a saturating counter, which rises with each long run and falls with each short one.
	long atomic.Int32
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

// countRun records how long a run took. r may be nil.
func (r *handlerRoute) countRun(took time.Duration) {
	if r == nil {
		return
	}
	if long := r.long.Load(); took >= longRun && long < maxLongRuns {
		r.long.Store(long + 1)
	} else if took < longRun && long > 0 {
		r.long.Store(long - 1)
	}
}

// runsLong reports whether most of the recent runs were long. r may be nil.
func (r *handlerRoute) runsLong() bool { return r != nil && r.long.Load() >= maxLongRuns/2 }
