package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Leases end at their time of day, although a partition's clock stands still without a
// leader: before it serves, a new one skips the time that was missed. It has two measures
// of that and believes the shorter, since an entry that ends early is lost.
//
//   - The time of day, against the zero that the last leader has left in the partition, or
//     after a cold start in this member's store. It outlasts every process, and is as good
//     as the members' clocks.
//   - The monotonic time since this member last asked a leader for the clock. No wrong clock
//     touches it, and a member that has just started asks the others for theirs. There is
//     none after all of them were down.

// clockSlack is how far a partition's idea of the time of day may be from its leader's
// before it is told anew.
const clockSlack = time.Second

// skipOutage skips the time that partitions with leases were without a leader. It is part of
// taking over, after the epochs have risen, and costs nothing where there are no leases.
func (h *groupReplica) skipOutage(ctx context.Context, l *leadership) error {
	s := h.n.control.State()
	if h.lacksReading(ctx) {
		h.n.borrowReadings(ctx, h.id)
	}
	var commands []systemCommand
	skips := map[space.PartitionID]time.Duration{}
	err := h.group.Inspect(ctx, func() {
		now, wall := time.Now(), h.n.cfg.Wall().UnixNano()
		for _, p := range sortedPartitions(h.fsm.all()) {
			if max(p.Level(), s.Level) < space.LevelExact || !p.Leased() {
				continue
			}
			id, zero := p.ID(), p.Zero()
			if p.Level() < space.LevelExact { // as it is when it has been loaded
				stored, ok := h.n.clocks.stored[id]
				if !ok || stored.Epoch+space.EpochGap < p.arrived {
					continue // entries may be of a leader that this member knows nothing of
				}
				zero = stored.Zero
				commands = append(commands, systemCommand{id, space.LevelCommand(s.Level)})
			}
			clock := l.at(id, now)
			due := h.n.clocks.due(p.Partition, clock, space.Time(wall-zero), now)
			skips[id] = due.Sub(clock)
			commands = append(commands, systemCommand{id, space.ClockCommand(skips[id], wall-int64(due))})
		}
	})
	if err == nil && len(commands) > 0 {
		err = h.proposeSystem(ctx, l, commands)
	}
	if err != nil {
		return err
	}
	bases := *l.bases.Load() // nobody else has them yet
	for id, skip := range skips {
		bases[id] = bases[id].Add(skip)
	}
	return nil
}

// due returns where a clock that has stood still should be now, if the time of day says byWall.
func (c *partitionClocks) due(p *space.Partition, stands, byWall space.Time, now time.Time) space.Time {
	if r, ok := c.reading(p.ID()); ok && r.history == p.History() {
		byWall = min(byWall, r.clock.Add(now.Sub(r.at)))
	}
	return max(byWall, stands)
}

// lacksReading reports whether leases here would depend on the time of day alone.
func (h *groupReplica) lacksReading(ctx context.Context) bool {
	lacks := false
	err := h.group.Inspect(ctx, func() {
		for id, p := range h.fsm.all() {
			_, has := h.n.clocks.reading(id)
			lacks = lacks || !has && p.Level() >= space.LevelExact && p.Leased()
		}
	})
	return err == nil && lacks
}

// syncWallClock tells partitions the time of day anew after this member's clock was set, so that
// the next leader does not take the difference for an outage. No lease changes by it.
func (lp *leaderLoop) syncWallClock(ctx context.Context) error {
	if lp.rounds%clockEvery != 0 {
		return nil
	}
	now, wall := time.Now(), lp.cfg.Wall().UnixNano()
	var commands []systemCommand
	for _, p := range sortedPartitions(lp.fsm.all()) {
		zero := wall - int64(lp.l.at(p.ID(), now))
		if p.Level() >= space.LevelExact && time.Duration(zero-p.epochInfo.Load().wall).Abs() > clockSlack {
			commands = append(commands, systemCommand{p.ID(), space.ClockCommand(0, zero)})
		}
	}
	return lp.proposeSystem(ctx, lp.l, commands)
}
