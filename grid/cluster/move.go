package cluster

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// A partition moves between groups in nine steps. Each step is in a log before the next starts, so
// after a crash the new leader can tell from the logs and the control state what remains.
//
//	step      log      what happens
//	begin     control  the move gets its ID
//	copy      target   a snapshot of the partition arrives in parts
//	catch-up  target   the commands that the source has applied since arrive, with their timestamps
//	compare   both     the groups compute a digest at the same command
//	freeze    source   the partition stops accepting commands and serving reads
//	seal      target   the last commands arrive, and the copy is complete
//	decide    control  the table switches to the target
//	adopt     target   the copy serves, in a new epoch of the same history
//	drop      source   the partition is deleted, once the target's stores have it
//
// Only the control group decides, and only once. The source thaws a partition, and the target
// discards a copy, only when the control state says that the move is over, never on a timeout. A
// decided move is over only after adopt and drop, so a late thaw or discard finds nothing to undo.
//
// Package group has the state machine's part, and move_source.go and move_target.go the
// leaders' part. router.Forwarder forwards requests that arrive at the wrong group.

// moveAgain is the initial retry delay of a step.
const moveAgain = 20 * time.Millisecond

// partitionMover drives a replica's side of partition moves. It has its own goroutine, so that a
// frozen partition does not wait for the leader's other tasks.
type partitionMover struct {
	h        *groupReplica
	wake     chan struct{} // capacity 1
	progress copyProgress  // of the outgoing partition

	tried    [2]uint64 // move and term of the last copy, whose bytes cannot be reproduced
	target   MemberID  // the presumed leader of the group targetOf
	targetOf GroupID
}

// run advances moves whenever the control state or a role changes, until the group is closed.
func (m *partitionMover) run() {
	h := m.h
	for wait := moveAgain; h.Ctx.Err() == nil; {
		states, roles := h.n.States.Changed(), h.n.Roles.Changed()
		if h.FSM.Frozen() != nil {
			h.hub.Replaced() // its subscribers leave once the table names the target
		}
		var again <-chan time.Time
		if l := h.serving(); l != nil {
			if err := errors.Join(m.receive(l), m.send(l)); err != nil {
				m.progress.wait(err.Error())
				again, wait = time.After(wait), backoff.Next(wait)
			} else {
				wait = moveAgain
			}
		}
		select {
		case <-h.Ctx.Done():
		case <-states:
		case <-roles:
		case <-m.wake:
		case <-again:
		}
	}
}

// logStep logs that a step of a move has completed.
func logStep(log *slog.Logger, mv control.PartitionMove, step string) {
	log.Info(scale.MoveMessage, "step", step, "partition", int(mv.Partition), "from", int(mv.From), "to", int(mv.To))
}

// errStep is returned when a step does not fit the state of the move in the group's log.
var errStep = errors.New("cluster: the move does not stand where its step takes it to")

// propose proposes a step to this group's log and waits until it is applied.
func (m *partitionMover) propose(ctx context.Context, l *leadership, step *group.MoveStep) error {
	ctx, cancel := context.WithTimeout(ctx, takeOverTime)
	defer cancel()
	out := l.Propose(ctx, []Submission{{Partition: group.Itself, Command: step.Encode()}})[0]
	if out.Err == nil && out.Reply[0] != group.StepDone {
		return errStep
	}
	return out.Err
}

// resume thaws or adopts a frozen partition, so that it serves again. This works like a leader
// change: the clock resumes, the epoch increases, and leases catch up.
func (m *partitionMover) resume(l *leadership, kind group.StepKind, p *group.Frozen) error {
	h := m.h
	now, wall := time.Now(), h.n.cfg.Wall().UnixNano()
	step, due := &group.MoveStep{Kind: kind, Move: p.Move, Wall: wall}, p.StoppedAt
	if p.HasLeases {
		due = h.n.clocks.due(p.Partition, p.StoppedAt, space.Time(wall-p.EpochInfo().Wall), now)
	}
	step.Clock = due
	l.SetClock(p.ID(), due, now)
	return m.propose(h.Ctx, l, step)
}

// regrouped runs on the apply goroutine after a step of a move has been applied.
func (h *groupReplica) regrouped(p space.PartitionID) {
	wake.Signal(h.mover.wake)
	if !h.Opened.Load() {
		return // openReplica attaches
	}
	h.offerToStore(false)
	h.callers.releaseOf(p)
	h.hub.Changed([]space.PartitionID{p})
	wake.Signal(h.wake)
}

// regroup is the leader task that updates a leadership after partitions have arrived or left.
func (h *groupReplica) regroup(ctx context.Context, l *leadership) error {
	if l.partitions == h.FSM.PartitionSet() {
		return nil
	}
	return h.Raft.Inspect(ctx, func() {
		l.partitions = h.FSM.PartitionSet()
		for id, p := range *l.partitions {
			if _, has := (*l.Bases.Load())[id]; !has { // it arrived through a step proposed in an earlier term
				l.SetClock(id, p.Clock(), time.Now())
			}
		}
		l.direct.Store(h.directState(l))
	})
}

// hasCopy implements router.Forwarder.HasCopy.
func (n *localNode) hasCopy(g GroupID, id space.PartitionID) bool {
	h := n.replicaOf(g)
	if h == nil {
		return false
	}
	// Adoption adds the partition before it clears the sealed copy, so reading in this order cannot miss both.
	sealed := h.FSM.Sealed()
	return sealed != nil && sealed.ID() == id || h.FSM.Partition(id) != nil
}
