package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A partition's clock stops while there is no leader, but leases should still expire on time. A new
// leader therefore advances the clock by the length of the outage before it serves. It has two
// estimates and uses the shorter one, because an entry that expires early is lost:
//
//   - The wall clock, relative to the zero point that the last leader recorded in the partition or,
//     after a cold start, in this member's store. It survives restarts, but is only as accurate as
//     the members' clocks.
//   - The monotonic time since this member last read the clock from a leader. A wrong wall clock does
//     not affect it. A member that has just started asks the others for their readings, so it is
//     unavailable only after all members were down.

// clockSlack is how far a partition's wall-clock offset may drift from the leader's before it is
// corrected.
const clockSlack = time.Second

// skipOutage advances the clocks of partitions with leases by the time they were without a leader. It
// runs during takeover, after the epochs are raised, and proposes nothing if there are no leases.
func (h *groupReplica) skipOutage(ctx context.Context, l *leadership) error {
	s := h.n.Cluster.State()
	if h.lacksReading(ctx) {
		h.n.borrowReadings(ctx, h.ID)
	}
	var commands []group.SystemCommand
	skips := map[space.PartitionID]time.Duration{}
	err := h.Raft.Inspect(ctx, func() {
		now, wall := time.Now(), h.n.cfg.Wall().UnixNano()
		for _, p := range group.SortedPartitions(h.FSM.All()) {
			restoredDelays := p.Level() < space.LevelExact && s.Level >= space.LevelSharedCalls && private.Space.Delayed(p.Partition)
			if max(p.Level(), s.Level) < space.LevelExact || !p.Leased() && !restoredDelays {
				continue
			}
			id, zero := p.ID(), p.Zero()
			if p.Level() < space.LevelExact { // the level of a partition that has just been loaded
				stored, ok := h.n.clocks.stored[id]
				if !ok || stored.Epoch+space.EpochGap < p.Arrived {
					continue // entries may come from a leader that this member never saw
				}
				zero = stored.Zero
				commands = append(commands, group.SystemCommand{Partition: id, Command: space.LevelCommand(s.Level)})
			}
			clock := l.At(id, now)
			due := h.n.clocks.due(p.Partition, clock, space.Time(wall-zero), now)
			skips[id] = due.Sub(clock)
			commands = append(commands, group.SystemCommand{Partition: id, Command: space.ClockCommand(skips[id], wall-int64(due))})
		}
	})
	if err == nil && len(commands) > 0 {
		err = l.ProposeSystem(ctx, commands)
	}
	if err != nil {
		return err
	}
	bases := *l.Bases.Load() // not shared yet, so it can be changed in place
	for id, skip := range skips {
		bases[id] = bases[id].Add(skip)
	}
	return nil
}

// due returns the time to which a clock that stopped at stands should advance. byWall is the wall
// clock's estimate.
func (c *partitionClocks) due(p *space.Partition, stands, byWall space.Time, now time.Time) space.Time {
	if r, ok := c.reading(p.ID()); ok && r.history == p.History() {
		byWall = min(byWall, r.clock.Add(now.Sub(r.at)))
	}
	return max(byWall, stands)
}

// lacksReading reports whether a partition with leases has no monotonic reading, and so would depend
// on the wall clock alone.
func (h *groupReplica) lacksReading(ctx context.Context) bool {
	lacks := false
	err := h.Raft.Inspect(ctx, func() {
		for id, p := range h.FSM.All() {
			_, has := h.n.clocks.reading(id)
			lacks = lacks || !has && p.Level() >= space.LevelExact && p.Leased()
		}
	})
	return err == nil && lacks
}

// syncWallClock updates the partitions' wall-clock offset after this member's clock was set, so that
// the next leader does not mistake the jump for an outage. It changes no lease. It looks at the
// partitions in the first round after a jump, and otherwise every clockEvery rounds.
func (lp *leaderLoop) syncWallClock(ctx context.Context) error {
	now, wall := time.Now(), lp.cfg.Wall().UnixNano()
	started := wall - int64(now.Sub(lp.l.Started))
	lp.wallStarted = cmp.Or(lp.wallStarted, started)
	if lp.rounds%clockEvery != 0 && time.Duration(started-lp.wallStarted).Abs() <= clockSlack {
		return nil
	}
	var commands []group.SystemCommand
	for _, p := range group.SortedPartitions(lp.FSM.All()) {
		zero := wall - int64(lp.l.At(p.ID(), now))
		if p.Level() >= space.LevelExact && time.Duration(zero-p.EpochInfo().Wall).Abs() > clockSlack {
			commands = append(commands, group.SystemCommand{Partition: p.ID(), Command: space.ClockCommand(0, zero)})
		}
	}
	if err := lp.l.ProposeSystem(ctx, commands); err != nil {
		return err
	}
	lp.wallStarted = started
	return nil
}

// ZeroAt implements cuts.Node. A cut must not wait for syncWallClock, because it may be the last one of a backup.
func (x nodeOfMember) ZeroAt(clock space.Time, recorded int64) int64 {
	zero := x.n.cfg.Wall().UnixNano() - int64(clock)
	if clock == 0 || recorded == 0 || time.Duration(zero-recorded).Abs() <= clockSlack { // a partition that has just arrived has no clock yet
		return recorded
	}
	return zero
}
