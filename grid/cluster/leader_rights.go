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
func (lp *leaderLoop) reviewWaiters(ctx context.Context) error {
	gate := lp.security.gate
	if gate == nil {
		return nil
	}
	if edition := gate.Edition(); edition != lp.reviewed.edition || lp.l.partitions != lp.reviewed.carries {
		lp.reviewed = rightsReview{edition, lp.l.partitions, time.Now()}
	} else if lp.rounds%reviewEvery != 0 || time.Since(lp.reviewed.since) > reviewTime {
		return nil
	}
	err := lp.dismissRefused(ctx)
	if err != nil {
		lp.reviewed.since = time.Now()
	}
	return err
}

func (lp *leaderLoop) dismissRefused(ctx context.Context) error {
	waiters := map[space.PartitionID]iter.Seq[space.Waiter]{}
	err := lp.replica.inspect(ctx, func() {
		for id, p := range lp.fsm.all() {
			waiters[id] = p.Waiters()
		}
	})
	dismissals := func() (commands []systemCommand) {
		for id, all := range waiters {
			if places := lp.security.guard.Refused(all); len(places) > 0 {
				commands = append(commands, systemCommand{id, space.DismissCommand(places)})
			}
		}
		return commands
	}
	if err != nil || len(dismissals()) == 0 {
		return err
	}
	// The leader before this one may have known of a right that this one does not yet.
	if err := lp.member.agree(ctx); err != nil {
		return err
	}
	lp.security.gate.Sync()
	return lp.proposeSystem(ctx, lp.l, dismissals())
}
