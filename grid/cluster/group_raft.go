package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// raftGroup is the bottom layer of a groupReplica: the raft group, its state machine and the replica's
// role, with the methods that propose commands. The other parts of the replica share it.
type raftGroup struct {
	id      GroupID
	self    replica.ServerID
	attempt uint64 // the bootstrap attempt that created the replica's state
	log     *slog.Logger
	ctx     context.Context     // ends when the replica closes
	control *Control            // the member's copy of the control state
	staying func(MemberID) bool // see localNode.staying
	order   *commitOrder

	deploying func(MemberID) bool // see localNode.seemsDeploying

	fsm    *groupFSM
	group  *replica.Group
	opened atomic.Bool // group is set; raft may call back before that
	// quarantined means that this replica's state differs from the others' or is lost, and must not be
	// read any more. It is never cleared: a new replica replaces this one.
	quarantined atomic.Bool

	term atomic.Uint64              // the raft term in which this replica leads; 0 if it does not
	lead atomic.Pointer[leadership] // set while this replica serves as leader
}

// serving returns the leadership under which this replica may serve, or nil.
func (h *raftGroup) serving() *leadership { return h.lead.Load() }

// notLeader returns a NotLeaderError that names the current leader, if it is known.
func (h *raftGroup) notLeader() error {
	e := &NotLeaderError{Group: h.id}
	if leader, _, ok := h.group.Leader(); ok && leader.Member != h.self.Member {
		e.Leader = MemberID(leader.Member)
	}
	return e
}

// translate converts an error of the raft group to an error of Service.
func (h *raftGroup) translate(err error) error {
	if err == nil {
		return nil
	}
	var notLeader *replica.NotLeaderError
	switch {
	case errors.As(err, &notLeader):
		e := &NotLeaderError{Group: h.id}
		if notLeader.Leader.Member != h.self.Member {
			e.Leader = MemberID(notLeader.Leader.Member)
		}
		return e
	case errors.Is(err, replica.ErrOverloaded):
		return ErrOverloaded
	case errors.Is(err, replica.ErrCommandTooLarge):
		return &space.Error{Code: space.CodeTooLarge, Detail: "command", Hint: "split it"}
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrGroupClosed):
		return &NotLeaderError{Group: h.id}
	}
	return rpc.Indeterminate(err)
}

// approved reports whether the control group has accepted the bootstrap attempt that created this
// replica's state. Until then another attempt may replace it, so the replica must not serve.
func (h *raftGroup) approved() bool {
	g, ok := h.control.State().Group(h.id)
	return ok && g.Stage == Serving && g.Bootstrap.Attempt == h.attempt
}

// members returns the replicas of the raft group, and for each whether it is a voter.
func (h *raftGroup) members() map[replica.ServerID]bool {
	members := map[replica.ServerID]bool{}
	for _, m := range h.group.Status().Members {
		members[m.ID] = m.Voter
	}
	return members
}

// transfer transfers leadership to another replica.
func (h *raftGroup) transfer(ctx context.Context, to replica.ServerID) error {
	h.log.Info("hands over", "to", to.String())
	return h.group.Transfer(ctx, to)
}

// handOver transfers leadership to any other voter. It waits for one to catch up as long as some
// voter is alive and not leaving. It reports whether another replica leads or is about to. A voter that is
// deploying is chosen only if there is no other, or after deployedPatience.
func (h *raftGroup) handOver(ctx context.Context) bool {
	began := time.Now()
	deploying := func(m replica.GroupMember) bool { return h.deploying(MemberID(m.ID.Member)) }
	for hope := true; hope && h.term.Load() != 0; {
		hope = false
		voters := slices.DeleteFunc(byFitness(h.control.State(), h.group), func(m replica.GroupMember) bool {
			return !m.Voter || m.ID == h.self || !h.staying(MemberID(m.ID.Member))
		})
		if deployed := slices.DeleteFunc(slices.Clone(voters), deploying); len(deployed) > 0 && time.Since(began) < deployedPatience {
			voters = deployed
		}
		for _, m := range voters {
			if h.group.CaughtUp(m.ID) && h.transfer(ctx, m.ID) == nil {
				return true
			}
			hope = true
		}
		hope = hope && backoff.Pause(ctx, handOverAgain)
	}
	return h.term.Load() == 0
}

// stampBytes is the maximum size of the header that appendCommand writes.
const stampBytes = 3 + 10

// stampBuffers pools the buffers that hold stamped commands during a proposal. Buffers larger than
// maxStampBuffer are not reused.
var stampBuffers = sync.Pool{New: func() any { return new([]byte) }}

const maxStampBuffer = 2 * hotkey.MaxBatchBytes

// propose proposes encoded commands in order, stamped with the leader's time, and
// returns their outcomes.
func (h *raftGroup) propose(ctx context.Context, l *leadership, subs []Submission) []Outcome {
	if len(subs) == 0 {
		return nil
	}
	needs, err := h.stampNeeds(ctx, l, subs)
	if err != nil {
		return slices.Repeat([]Outcome{{Err: err}}, len(subs))
	}
	size := 0
	for i := range subs {
		size += len(subs[i].Command) + stampBytes
	}
	room := stampBuffers.Get().(*[]byte)
	w := &outcomeCollector{outs: make([]Outcome, len(subs)), left: len(subs), done: make(chan struct{}), submitted: time.Now()}
	buf := h.enqueue(slices.Grow((*room)[:0], size), l, subs, needs, w)
	outs := w.wait(ctx)
	if *room = buf; ctx.Err() == nil && cap(buf) <= maxStampBuffer { // otherwise the group may still read it
		stampBuffers.Put(room)
	}
	return outs
}

// enqueue appends the commands to buf in their log format, and queues them for the log. needs is the result of
// stampNeeds.
func (h *raftGroup) enqueue(buf []byte, l *leadership, subs []Submission, needs []stampNeed, w *outcomeCollector) []byte {
	if needs != nil {
		l.stamps.mu.Lock()
		defer l.stamps.mu.Unlock()
	}
	for i := range subs {
		var commit order.Stamp
		if i < len(needs) && needs[i] != noStamp {
			commit = l.nextLocked(h.id)
		}
		at := len(buf)
		buf = l.appendStamped(buf, &subs[i], w.submitted, commit)
		h.group.SubmitFor(w, buf[at:len(buf):len(buf)], func(reply []byte, err error) {
			err = h.translate(err)
			if err == nil && len(reply) == 0 {
				err = &NotLeaderError{Group: h.id} // the partition is not here
			}
			// The next entry is not proposed before this returns, so the last applied entry is the command's.
			out := rpc.Applied(reply, h.group.Applied())
			out.Err = err
			w.finish(i, out)
		})
	}
	return buf
}

type systemCommand struct {
	partition space.PartitionID
	command   space.Command
}

// proposeSystem proposes the grid's own commands and returns the first error.
func (h *raftGroup) proposeSystem(ctx context.Context, l *leadership, commands []systemCommand) error {
	subs := make([]Submission, len(commands))
	for i := range commands {
		subs[i] = Submission{Partition: commands[i].partition, Command: commands[i].command.Append(nil)}
	}
	for _, out := range h.propose(ctx, l, subs) {
		if out.Err != nil {
			return out.Err
		}
	}
	return nil
}

// outcomeCollector collects the outcomes of commands that were submitted together.
type outcomeCollector struct {
	mu   sync.Mutex
	outs []Outcome
	left int
	done chan struct{}

	submitted time.Time
	gaveUp    atomic.Bool
}

// GaveUp implements replica.Caller. It holds for all commands from one moment on, so none overtakes a dropped one.
func (w *outcomeCollector) GaveUp() bool { return w.gaveUp.Load() }

func (w *outcomeCollector) finish(i int, out Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outs[i] = out
	if w.left--; w.left == 0 {
		close(w.done)
	}
}

// wait blocks until all outcomes are known or ctx ends. Commands without an outcome by then may still
// take effect, and get an indeterminate error.
func (w *outcomeCollector) wait(ctx context.Context) []Outcome {
	select {
	case <-w.done:
		return w.outs
	case <-ctx.Done():
	}
	// A caller that leaves sooner has not wanted the answer, and may still expect the effect.
	w.gaveUp.Store(time.Since(w.submitted) >= admission.MinPatience)
	w.mu.Lock()
	defer w.mu.Unlock()
	outs := append([]Outcome(nil), w.outs...)
	for i := range outs {
		if outs[i].Reply == nil && outs[i].Err == nil {
			outs[i].Err = rpc.Indeterminate(context.Cause(ctx))
		}
	}
	return outs
}
