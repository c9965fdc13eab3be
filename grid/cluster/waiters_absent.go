package cluster

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Failure detection for the callers of blocking commands. The two-phase hand-out already ensures
// that nothing is taken for a dead caller (see space.FlagConfirm), but an entry would be reserved
// for each dead caller in succession. So the leader parks every waiter that has had no open request
// for a grace period. A false suspicion costs a live caller at most the entries that are handed out
// before it returns; it keeps its position in the queue.

const (
	// absentGrace is how long a caller has to open its next request after one was
	// answered, and to find a new leader.
	absentGrace = time.Second
	// closedGrace replaces absentGrace if the caller ended the request or its connection broke. It
	// leaves time for a cancellation or a reconnect, either of which makes parking unnecessary.
	closedGrace = 200 * time.Millisecond
)

// absentCaller describes a waiting command without an open request.
type absentCaller struct {
	parkAt time.Time
	asked  bool // its last request was told to resend at once
}

// expectLocked marks a command as absent unless it has an open request.
func (cs *waiterRegistry) expectLocked(id waitingCommand, a absentCaller) {
	if cs.mu.by[id] != nil {
		return
	}
	if cs.mu.absent == nil {
		cs.mu.absent = map[waitingCommand]absentCaller{}
	}
	cs.mu.absent[id] = a
}

// expect gives the callers of a partition's waiters absentGrace to open a request.
func (cs *waiterRegistry) expect(p space.PartitionID, waiters iter.Seq[space.Waiter]) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	a := absentCaller{parkAt: time.Now().Add(absentGrace)}
	for w := range waiters {
		cs.expectLocked(waitingCommand{p, w.Session, w.Sequence}, a)
	}
}

// takeOverdue removes and returns the absent commands whose grace period is over. silent lists the
// partitions in which a caller has ignored a request to resend.
func (cs *waiterRegistry) takeOverdue(now time.Time) (overdue map[space.PartitionID][]space.Waiter, silent []space.PartitionID) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, a := range cs.mu.absent {
		if now.Before(a.parkAt) {
			continue
		}
		if overdue == nil {
			overdue = map[space.PartitionID][]space.Waiter{}
		}
		overdue[id.partition] = append(overdue[id.partition], space.Waiter{Session: id.session, Sequence: id.sequence})
		if a.asked && !slices.Contains(silent, id.partition) {
			silent = append(silent, id.partition)
		}
		delete(cs.mu.absent, id)
	}
	return overdue, silent
}

// parkAbsent parks the waiters whose grace period is over. It is a task of the leader loop.
func (h *groupReplica) parkAbsent(ctx context.Context, l *leadership) error {
	if l.expected != l.partitions {
		if err := h.expectCallers(ctx); err != nil {
			return err
		}
		l.expected = l.partitions
	}
	overdue, silent := h.callers.takeOverdue(time.Now())
	// A host that vanishes leaves all its requests open. Ending every request of the partition
	// detects its other waiters in one more grace period, instead of one period each.
	for _, id := range silent {
		h.callers.releaseOf(id)
	}
	var commands []group.SystemCommand
	for id, waiters := range overdue {
		if p := h.FSM.Partition(id); p != nil && p.Level() >= space.LevelAtomic {
			commands = append(commands, group.SystemCommand{Partition: id, Command: space.ParkCommand(waiters)})
		}
	}
	err := l.ProposeSystem(ctx, commands)
	if err != nil {
		l.expected = nil // check all waiters again
	}
	return err
}

// expectCallers starts the grace period of the waiters that this leader has inherited, from the
// previous leader or with a partition that has moved here.
func (h *groupReplica) expectCallers(ctx context.Context) error {
	waiters := map[space.PartitionID]iter.Seq[space.Waiter]{}
	err := h.Inspect(ctx, func() {
		for id, p := range h.FSM.All() {
			waiters[id] = p.Waiters()
		}
	})
	if err != nil {
		return err
	}
	for id, all := range waiters {
		h.callers.expect(id, all)
	}
	return nil
}
