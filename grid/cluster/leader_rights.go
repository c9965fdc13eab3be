package cluster

import (
	"context"
	"iter"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// reviewTime is for how long after a change of rights a leader looks at its waiters again and
	// again: commands that were checked before it may still be on their way into the log.
	reviewTime = 10 * time.Second
	// reviewEvery is how many rounds lie between two such looks.
	reviewEvery = 3
)

// rightsReview is what a leader has held its waiters against, and since when.
type rightsReview struct {
	edition uint64
	carries *map[space.PartitionID]*hostedPartition
	since   time.Time
}

// reviewWaiters ends the waits whose right has gone, in a closed grid.
func (h *groupReplica) reviewWaiters(ctx context.Context, l *leadership) error {
	gate := h.n.security.gate
	if gate == nil {
		return nil
	}
	if edition := gate.Edition(); edition != l.reviewed.edition || l.partitions != l.reviewed.carries {
		l.reviewed = rightsReview{edition, l.partitions, time.Now()}
	} else if l.rounds%reviewEvery != 0 || time.Since(l.reviewed.since) > reviewTime {
		return nil
	}
	err := h.dismissRefused(ctx, l)
	if err != nil {
		l.reviewed.since = time.Now()
	}
	return err
}

func (h *groupReplica) dismissRefused(ctx context.Context, l *leadership) error {
	waiters := map[space.PartitionID]iter.Seq[space.Waiter]{}
	err := h.inspect(ctx, func() {
		for id, p := range h.fsm.all() {
			waiters[id] = p.Waiters()
		}
	})
	dismissals := func() (commands []systemCommand) {
		for id, all := range waiters {
			if places := h.n.security.guard.Refused(all); len(places) > 0 {
				commands = append(commands, systemCommand{id, space.DismissCommand(places)})
			}
		}
		return commands
	}
	if err != nil || len(dismissals()) == 0 {
		return err
	}
	// The leader before this one may have known of a right that this one does not yet.
	if err := h.n.agree(ctx); err != nil {
		return err
	}
	h.n.security.gate.Sync()
	return h.proposeSystem(ctx, l, dismissals())
}
