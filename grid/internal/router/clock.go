package router

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// clockAge is how long a router extrapolates a partition's clock from the leader's last report. The
// clock stops while the partition has no leader but the estimate does not, so the estimate is
// refreshed at this interval.
const clockAge = time.Second

// clockMargin is how long before that a refresh may begin.
const clockMargin = clockAge / 10

// Clock returns an estimate of a partition's current clock, for computing the time left on a lease.
// The estimate is ahead of the clock by at most one round trip to the leader, plus the time that
// the partition had no leader during the last second. Clock blocks for that round trip, about
// once a second for each group.
func (r *Router) Clock(ctx context.Context, p space.PartitionID) (space.Time, error) {
	table := r.State().Table
	if int(p) >= len(table) {
		return 0, errNoPartition(p)
	}
	s := r.session(p)
	asked := time.Now()
	g := table[p]
	if clock, age := s.extrapolate(asked); age <= clockAge {
		// One caller refreshes the estimate shortly before it expires. Otherwise all concurrent callers would.
		if age <= clockAge-clockMargin || !r.refreshing[g].CompareAndSwap(false, true) {
			return clock, nil
		}
		defer r.refreshing[g].Store(false)
	}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	greetings, err := Ask(ctx, r, g, rpc.Linearizable, func(ctx context.Context, svc rpc.Service) ([]rpc.Greeting, error) { return r.hello(ctx, g, svc, p) })
	if err != nil {
		return 0, err
	}
	for _, x := range greetings {
		r.session(x.Partition).applyHandshake(x.History, x.Clock, asked)
	}
	if clock, age := s.extrapolate(time.Now()); age <= clockAge {
		return clock, nil
	}
	return 0, fmt.Errorf("%w: group %d does not know partition %d yet", rpc.ErrUnavailable, g, p)
}

// extrapolate returns the clock as of the last handshake, and the age of that. Without one, the age is the longest possible.
func (s *session) extrapolate(now time.Time) (clock space.Time, age time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.at.IsZero() {
		return 0, math.MaxInt64
	}
	age = now.Sub(s.mu.at)
	return s.mu.clock.Add(age), age
}
