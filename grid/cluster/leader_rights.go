package cluster

import (
	"context"
	"iter"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// reviewTime is how long a leader keeps rechecking its waiters after rights have changed.
	// Commands that were authorized before the change may still be on their way into the log.
	reviewTime = 10 * time.Second
	// reviewEvery is the number of rounds between those checks.
	reviewEvery = 3
)

// rightsReview records the edition of the rights and the partitions for which the waiters are being
// checked, and since when.
type rightsReview struct {
	edition uint64
	carries *map[space.PartitionID]*group.Hosted
	since   time.Time
}

// reviewWaiters cancels the blocked commands whose user has lost the right to them, in a secured
// grid.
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
	err := lp.Inspect(ctx, func() {
		for id, p := range lp.FSM.All() {
			waiters[id] = p.Waiters()
		}
	})
	dismissals := func() (commands []group.SystemCommand) {
		for id, all := range waiters {
			if places := lp.security.guard.Refused(all); len(places) > 0 {
				commands = append(commands, group.SystemCommand{Partition: id, Command: space.DismissCommand(places)})
			}
		}
		return commands
	}
	if err != nil || len(dismissals()) == 0 {
		return err
	}
	// Catch up first: the previous leader may have known of a grant that this member has not seen.
	if err := lp.member.Agree(ctx); err != nil {
		return err
	}
	lp.security.gate.Sync()
	return lp.l.ProposeSystem(ctx, dismissals())
}
