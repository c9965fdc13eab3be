package cluster

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/scale"
	"github.com/spacegrid/spacegrid/internal/wake"
)

// A partition changes its group in nine steps. Each is in a log before the next begins, so
// whoever leads after a crash sees from the logs and the control state what is left to do.
//
//	step      log      what
//	begin     control  the move gets its number
//	copy      target   an image of the partition, part by part
//	catch-up  target   the commands that the source has applied since, with their stamps
//	compare   both     a digest at the same command
//	freeze    source   the partition takes no more commands and answers no reads
//	seal      target   the last commands; the copy is whole
//	decide    control  the table names the target
//	adopt     target   the copy serves, in a new epoch of the same history
//	drop      source   once the stores of the target have it
//
// Only the control group decides, and once. The source thaws a partition, and the target
// discards a copy, only when the move is over in the control state, never after a time. A move
// that is decided is over only when it has been adopted and dropped, so that a late thaw or
// discard finds nothing.
//
// move_fsm.go and move_copy.go are what the logs do, move_source.go and move_target.go what the
// leaders do. Requests that come to the wrong group are passed on by router.Forwarder.

// moveAgain is how soon a step is tried again.
const moveAgain = 20 * time.Millisecond

// partitionMover is a replica's part in moves. It has a goroutine of its own: a frozen partition must
// not wait for the other duties of a leader.
type partitionMover struct {
	h        *groupReplica
	wake     chan struct{} // one slot
	progress copyProgress  // of the partition that leaves

	tried    [2]uint64 // move and term of the last copy: its bytes cannot be made twice
	target   MemberID  // who has answered for the group targetOf last
	targetOf GroupID
}

// run looks at what is to do whenever something has changed, until the group is closed.
func (m *partitionMover) run() {
	h := m.h
	for wait := moveAgain; h.ctx.Err() == nil; {
		states, roles := h.n.states.Heard(), h.n.roles.Heard()
		if h.fsm.moves.frozen.Load() != nil {
			h.hub.replaced() // who follows it leaves when the table says so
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
		case <-h.ctx.Done():
		case <-states:
		case <-roles:
		case <-m.wake:
		case <-again:
		}
	}
}

// logStep tells that a step of a move is done.
func logStep(log *slog.Logger, mv control.PartitionMove, step string) {
	log.Info(scale.MoveMessage, "step", step, "partition", int(mv.Partition), "from", int(mv.From), "to", int(mv.To))
}

// errStep says that a step did not fit what the group's log had done before it.
var errStep = errors.New("cluster: the move does not stand where its step takes it to")

// propose puts a step into this group's log and returns when it is applied.
func (m *partitionMover) propose(ctx context.Context, l *leadership, step *moveStep) error {
	ctx, cancel := context.WithTimeout(ctx, takeOverTime)
	defer cancel()
	out := m.h.propose(ctx, l, []Submission{{Partition: groupItself, Command: step.encode()}})[0]
	if out.Err == nil && out.Reply[0] != stepDone {
		return errStep
	}
	return out.Err
}

// resume lets a partition serve that has stood still, by a thaw or an adoption. It is taken over
// as by a new leader: its clock goes on, its epoch rises, and its leases catch up.
func (m *partitionMover) resume(l *leadership, kind stepKind, p *frozenPartition) error {
	h := m.h
	now, wall := time.Now(), h.n.cfg.Wall().UnixNano()
	step, due := &moveStep{kind: kind, move: p.move, wall: wall}, p.clock
	if p.leased {
		due = h.n.clocks.due(p.Partition, p.clock, space.Time(wall-p.epochInfo.Load().wall), now)
	}
	step.clock = due
	l.setClock(p.ID(), due, now)
	return m.propose(h.ctx, l, step)
}

// regrouped runs on the applying goroutine when a step of a move has been applied.
func (h *groupReplica) regrouped(p space.PartitionID) {
	wake.Signal(h.mover.wake)
	if !h.opened.Load() {
		return // openReplica attaches
	}
	h.offerToStore(false)
	h.callers.releaseOf(p)
	h.hub.changed([]space.PartitionID{p})
	wake.Signal(h.wake)
}

// regroup is the duty that brings a leadership up to date when partitions have come or gone.
func (h *groupReplica) regroup(ctx context.Context, l *leadership) error {
	if l.partitions == h.fsm.partitions.Load() {
		return nil
	}
	return h.group.Inspect(ctx, func() {
		l.partitions, l.applied.known = h.fsm.partitions.Load(), false
		clear(l.stocked)
		for id, p := range *l.partitions {
			if _, has := (*l.bases.Load())[id]; !has { // by a step that was proposed in an earlier term
				l.setClock(id, p.Clock(), time.Now())
			}
		}
		l.direct.Store(h.directState(l))
	})
}

// current returns a partition whose newest state is this group's, also while it is frozen; or nil.
func (h *groupReplica) current(id space.PartitionID) *hostedPartition {
	if p := h.fsm.partition(id); p != nil {
		return p
	}
	if table := h.n.control.State().Table; int(id) < len(table) && table[id] == h.id {
		return h.fsm.partitionOrFrozen(id)
	}
	return nil
}
