package router

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// clockAge is how long a router extrapolates a partition's clock from the leader's last report. The
// clock stops while the partition has no leader but the estimate does not, so the estimate is
// refreshed at this interval.
const clockAge = time.Second

// Clock returns an estimate of a partition's current clock, for computing the time left on a lease.
// The estimate is ahead of the clock by at most one round trip to the leader, plus the time that
// the partition had no leader during the last second. Clock blocks for that round trip, at most
// once a second for each group.
func (r *Router) Clock(ctx context.Context, p space.PartitionID) (space.Time, error) {
	table := r.State().Table
	if int(p) >= len(table) {
		return 0, errNoPartition(p)
	}
	s := r.session(p)
	asked := time.Now()
	if clock, ok := s.estimate(asked); ok {
		return clock, nil
	}
	ctx, cancel := Bounded(ctx)
	defer cancel()
	g := table[p]
	greetings, err := Ask(ctx, r, g, rpc.Linearizable, func(ctx context.Context, svc rpc.Service) ([]rpc.Greeting, error) { return r.hello(ctx, g, svc, p) })
	if err != nil {
		return 0, err
	}
	for _, x := range greetings {
		r.session(x.Partition).applyHandshake(x.History, x.Clock, asked)
	}
	if clock, ok := s.estimate(time.Now()); ok {
		return clock, nil
	}
	return 0, fmt.Errorf("%w: group %d does not know partition %d yet", rpc.ErrUnavailable, g, p)
}

// estimate extrapolates the clock from the last handshake. It returns false if there was none
// within clockAge.
func (s *session) estimate(now time.Time) (space.Time, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := now.Sub(s.mu.at)
	if s.mu.at.IsZero() || since > clockAge {
		return 0, false
	}
	return s.mu.clock.Add(since), true
}
