package group

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Leadership is one term in which a replica leads its group. It has the partitions' clocks and the commit stamps, and
// proposes commands. Its methods may be called concurrently.
type Leadership struct {
	Term uint64
	// A partition's clock is its base plus the monotonic time since Started. The Bases map is copied
	// on write when a partition arrives.
	Started time.Time
	Bases   atomic.Pointer[map[space.PartitionID]space.Time]

	of     *Group
	stamps stamper
}

// NewLeadership returns the leadership of a term, without clocks.
func (h *Group) NewLeadership(term uint64) *Leadership {
	return &Leadership{Term: term, of: h, stamps: stamper{drawing: make(chan struct{}, 1)}}
}

// Now returns the current time on a partition's clock, which is monotonic.
func (l *Leadership) Now(p space.PartitionID) space.Time { return l.At(p, time.Now()) }

// At converts a local time to a partition's clock.
func (l *Leadership) At(p space.PartitionID, now time.Time) space.Time {
	base, ok := (*l.Bases.Load())[p]
	if !ok {
		return 0 // this stamp does not advance the clock
	}
	return base.Add(now.Sub(l.Started))
}

// SetClock makes a partition's clock continue from clock, its reading at the local time at.
func (l *Leadership) SetClock(p space.PartitionID, clock space.Time, at time.Time) {
	for {
		old := l.Bases.Load()
		bases := maps.Clone(*old)
		bases[p] = clock - space.Time(at.Sub(l.Started))
		if l.Bases.CompareAndSwap(old, &bases) {
			return
		}
	}
}

// Tick advances a partition's clock to the leader's time through the log, so that a lease that has
// expired for this leader has expired for all later leaders too.
func (l *Leadership) Tick(ctx context.Context, id space.PartitionID) error {
	if err := l.ProposeSystem(ctx, []SystemCommand{{id, space.TickCommand()}}); err != nil {
		// The read that triggered the expiry has no effect of its own, so its outcome is not in
		// doubt.
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	return nil
}

// ConfirmLead verifies with a quorum check that this replica still leads, so that the preceding
// read was not stale.
func (l *Leadership) ConfirmLead(ctx context.Context) error {
	h := l.of
	err := h.Translate(h.Raft.Confirm(ctx, l.Term))
	if err != nil && !rpc.Repeatable(err) {
		return err
	}
	if h.Quarantined.Load() {
		return h.NotLeader() // the data that was read may be corrupt
	}
	if err != nil {
		// A read has no effect, so it can be retried whatever happened to the quorum check.
		if h.Leadership() == nil {
			return h.NotLeader()
		}
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	return nil
}
