package group

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Every command ends the leases and claims that are due in its partition, whichever space it is for. So it needs a commit
// stamp if one of them is in an ordered space. Each replica publishes a lower bound of that time after every log entry,
// before the entry is acknowledged, and the leader compares it with the time of the command.

// orderedDeadline is a time before which nothing ends in the ordered spaces of a partition.
type orderedDeadline struct {
	version uint64     // of the OrderedSpaces
	at      space.Time // space.Never if they have no lease or claim
}

// publishDeadline is called on the apply goroutine.
func (c *Hosted) publishDeadline(spaces *OrderedSpaces) {
	next := orderedDeadline{spaces.Version, private.Space.NextDeadlineIn(c.Partition, spaces.Has)}
	if before := c.orderedDeadline.Load(); before == nil || *before != next {
		c.orderedDeadline.Store(new(next))
	}
}

// untilOrderedDeadline returns how long after now a command may first end a lease or claim in an ordered space. That is 0 if
// it is not known. ok is false if none ever will.
func (c *Hosted) untilOrderedDeadline(spaces *OrderedSpaces, now space.Time) (left time.Duration, ok bool) {
	switch d := c.orderedDeadline.Load(); {
	case !spaces.Sinks:
		return 0, false
	case d == nil || d.version != spaces.Version:
		return 0, true
	default:
		return d.at.Sub(now), d.at != space.Never
	}
}

// ExpiresOrdered reports whether a command at the given time may end a lease or claim in an ordered space. Any goroutine may
// call it.
func (c *Hosted) ExpiresOrdered(spaces *OrderedSpaces, now space.Time) bool {
	left, ok := c.untilOrderedDeadline(spaces, now)
	return ok && left <= 0
}

// publishDeadlines follows a log entry that has touched the given partitions.
func (h *FSM) publishDeadlines(touched []space.PartitionID) {
	if h.Ordered == nil {
		return
	}
	spaces := h.Ordered()
	if !spaces.Sinks {
		return
	}
	for _, id := range touched {
		if p := h.Partition(id); p != nil {
			p.publishDeadline(spaces)
		}
	}
}

// RefreshDeadlines publishes the deadlines of idle partitions too, which are unknown after the ordered spaces have changed.
// Only the apply goroutine may call it.
func (h *FSM) RefreshDeadlines() {
	if spaces := h.Ordered(); spaces.Sinks {
		for _, p := range h.All() {
			p.publishDeadline(spaces)
		}
	}
}

// ClockForFreeze returns the time for the step that freezes a partition. That step has no commit stamp, so ticks first
// remove what has ended by then in ordered spaces.
func (l *Leadership) ClockForFreeze(ctx context.Context, id space.PartitionID) (space.Time, error) {
	now := l.Now(id)
	for p := l.of.FSM.Partition(id); p != nil && p.ExpiresOrdered(l.of.Order.Spaces(), now); p = l.of.FSM.Partition(id) {
		if err := l.Tick(ctx, id); err != nil {
			return 0, err
		}
	}
	return now, nil
}
