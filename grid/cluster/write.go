package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// This file is the leader's side of a write. A client's command passes six phases, in this order:
//
//	check    it is well formed, and its partitions are here, own its keys and have the level for it
//	admit    each of the gates lets it pass, holds it back for a while, or refuses it
//	lock     it waits for its turn at keys that contended transactions have locked (keylock.go)
//	stamp    it gets a commit stamp, if an ordered sink takes its space
//	propose  the group replicates it with the leader's time, and every replica applies it (group.FSM)
//	reply    its locks are released, and its outcome is returned
//
// A command that fails in the first four phases has had no effect. The scheduler of hot keys (hotkey.go) takes its
// own locks, and enters at accept and at commit. The grid's own commands skip the first three phases.

// errPartElsewhere means that the group has the home of a one-phase commit, but not all its other partitions.
var errPartElsewhere = errors.New("cluster: a partition of the transaction is in another group")

func (n *localNode) Submit(ctx context.Context, g GroupID, subs []Submission) []Outcome {
	h, l, err := n.leading(g)
	if err != nil {
		return failAll(subs, err)
	}
	if isLarge(subs) {
		var slice admission.Slice
		if err := beginLong(ctx, h.largeRequests, &slice); err != nil {
			return failAll(subs, err)
		}
		defer slice.End()
	}
	var (
		c        space.Command
		outs     = make([]Outcome, len(subs))
		accepted = make([]Submission, 0, len(subs))
		places   = make([]int, 0, len(subs)) // of accepted in subs
		blocking []waitingCommand
	)
	until, locks := n.backpressureDeadline(), lockGate{locks: &h.locks}
	for i, sub := range subs {
		switch err := h.accept(ctx, l, &sub, &c, until); {
		case err == nil:
			outs[i].Reply = h.lock(ctx, &locks, i, &sub, &c)
		case errors.Is(err, errPartElsewhere):
			locks.abortCommit(i, &sub, &c, 0, space.CodeUnprepared)
		case i == 0 && isLockRequest(&c): // it is no valid command, since it must never be proposed
			return h.lockKeys(ctx, l, subs)
		default:
			outs[i].Err = err
		}
		if outs[i].Reply != nil || outs[i].Err != nil {
			continue
		}
		n.monitor.Usage.Ops(c.Ops, false)
		accepted, places = append(accepted, sub), append(places, i)
		if c.Ops[0].Wait > 0 {
			blocking = append(blocking, waitingCommand{sub.Partition, c.Session, c.Sequence})
		}
	}
	if len(blocking) > 0 && len(blocking) == len(subs) {
		return h.submitWaiting(ctx, l, subs, blocking)
	}
	if err := locks.wait(ctx); err != nil {
		return failAll(subs, err)
	}
	for i, out := range h.commit(ctx, l, accepted) {
		outs[places[i]] = out
	}
	locks.done(outs)
	return outs
}

// accept decodes a command into c, checks it and admits it. A gate may hold it back until the given time.
func (h *groupReplica) accept(ctx context.Context, l *leadership, sub *Submission, c *space.Command, until time.Time) error {
	if err := h.check(ctx, l, sub, c); err != nil {
		return err
	}
	return h.admit(ctx, checkedWrite{home: sub.Partition, command: *c, size: len(sub.Command), until: until})
}

// check decodes and validates a client's command, so that a faulty client cannot violate the assumptions that replicas
// make when they apply it.
func (h *groupReplica) check(ctx context.Context, l *leadership, sub *Submission, c *space.Command) error {
	if err := space.DecodeCommand(c, sub.Command); err != nil {
		return err
	}
	if err := c.Validate(); err != nil {
		return err
	}
	if c.Session == 0 {
		return &space.Error{Code: space.CodeInvalid, Detail: "a command without a session", Hint: "say hello first"}
	}
	if c.Isolated && h.Control.State().Level < space.LevelAtomic {
		// A replica of an earlier release could not decode it. The client retries: it has
		// seen the level raised before this member has.
		return fmt.Errorf("%w: an isolated command needs level %d", ErrUnavailable, space.LevelAtomic)
	}
	home := h.FSM.Partition(sub.Partition)
	switch {
	case home == nil:
		return &NotLeaderError{Group: h.ID}
	case len(c.Parts) == 0:
		return h.checkOps(ctx, l, home, c.Ops)
	case slices.ContainsFunc(c.Parts, func(part space.Part) bool { return part.Partition == sub.Partition }):
		return &space.Error{Code: space.CodeInvalid, Detail: "a commit that names its home twice"}
	}
	for id, part := range group.PartsOf(sub.Partition, c) {
		p := h.FSM.Partition(id)
		switch {
		case p == nil:
			return errPartElsewhere
		case p.Level() < space.LevelOnePhase: // it follows the grid's shortly
			return fmt.Errorf("%w: this commit needs level %d", ErrUnavailable, space.LevelOnePhase)
		}
		if err := h.checkOps(ctx, l, p, part.Ops); err != nil {
			return err
		}
	}
	return nil
}

// checkOps is the part of check that concerns one partition. It defines the spaces that the partition lacks.
func (h *groupReplica) checkOps(ctx context.Context, l *leadership, p *group.Hosted, ops []space.Op) error {
	if err := checkLevel(h.Control.State(), p, ops); err != nil {
		return err
	}
	if err := h.ensureAllDefined(ctx, l, p, ops); err != nil {
		return err
	}
	if err := checkPlacement(h.Control.State(), p, ops); err != nil {
		return err
	}
	if err := h.checkModes(p, ops); err != nil {
		return err
	}
	for i := range ops {
		if err := h.checkPredicateLevel(p, ops[i].Predicate); err != nil {
			return err
		}
	}
	return nil
}

// checkLevel refuses operations that a replica of an earlier release could not decode, or would apply differently. A
// partition's level follows the grid's shortly, and the client retries.
func checkLevel(s *State, p *group.Hosted, ops []space.Op) error {
	first := &ops[0]
	switch {
	case first.Code == space.OpPrepare && p.Level() < space.LevelSnapshots &&
		(first.Flags&space.FlagCommit != 0 || slices.ContainsFunc(ops, func(o space.Op) bool { return o.Code == space.OpStep })):
		return fmt.Errorf("%w: this commit needs level %d", ErrUnavailable, space.LevelSnapshots)
	case first.Code == space.OpPrepare && first.Flags&space.FlagSettled != 0 && p.Level() < space.LevelMethods:
		return fmt.Errorf("%w: a call that commits in several partitions needs level %d", ErrUnavailable, space.LevelMethods)
	case first.Code == space.OpPrepare && first.Flags&space.FlagConfirm != 0 && p.Level() < space.LevelGroups:
		return fmt.Errorf("%w: a group's decision of a transaction needs level %d", ErrUnavailable, space.LevelGroups)
	case p.Level() < space.LevelSharedCalls && slices.ContainsFunc(ops, func(o space.Op) bool { return o.Code == space.OpRespond && o.Txn != space.TxnID{} }):
		return fmt.Errorf("%w: calls that share a commit need level %d", ErrUnavailable, space.LevelSharedCalls)
	case p.Level() < space.LevelIndexChecks && slices.ContainsFunc(ops, func(o space.Op) bool { return private.Space.Counts(&o) }):
		return fmt.Errorf("%w: the check of a search in all partitions needs level %d", ErrUnavailable, space.LevelIndexChecks)
	case len(ops) > space.MaxOps && p.Level() < space.LevelOnePhase:
		return fmt.Errorf("%w: a commit of more than %d operations needs level %d", ErrUnavailable, space.MaxOps, space.LevelOnePhase)
	case p.Level() < space.LevelStructures && slices.ContainsFunc(ops, func(o space.Op) bool { return o.Code == space.OpStructure || o.Label != nil }):
		return fmt.Errorf("%w: structures and labels need level %d", ErrUnavailable, space.LevelStructures)
	case s.Level < space.LevelOrdered && slices.ContainsFunc(ops, func(o space.Op) bool { return o.Place.Write != 0 }):
		return fmt.Errorf("%w: the places of writes need level %d", ErrUnavailable, space.LevelOrdered)
	case s.Level < space.LevelSharedTables && slices.ContainsFunc(ops, func(o space.Op) bool { return o.Place.Detailed() }):
		return fmt.Errorf("%w: the history of a write needs level %d", ErrUnavailable, space.LevelSharedTables)
	case s.Level < space.LevelIndexChecks && slices.ContainsFunc(ops, func(o space.Op) bool { return o.Place.Note != "" }):
		return fmt.Errorf("%w: the note of a write needs level %d", ErrUnavailable, space.LevelIndexChecks)
	}
	return nil
}

// checkModes applies the rules of replicated and eventual spaces. Call it after ensureAllDefined: a member has no
// view of a space that it has not heard of.
func (h *groupReplica) checkModes(p *group.Hosted, ops []space.Op) error {
	last := h.Control.State().LastSpace
	for i := range ops {
		if ops[i].Space <= last {
			continue
		}
		// An earlier leader has defined the space in the partition, and this member's control state lags.
		if def := p.Definition(ops[i].Space); def != nil {
			if err := def.CheckMode(&ops[i]); err != nil {
				return err
			}
		}
	}
	if views := h.n.views.Table(); views != nil {
		return views.Admit(ops)
	}
	return nil
}

// checkedWrite is a command that has passed its check. Gates get it by value: a pointer that is passed to a function
// value would move the command to the heap.
type checkedWrite struct {
	home    space.PartitionID
	command space.Command
	size    int       // of the encoded command, in bytes
	until   time.Time // when a gate that holds the command back refuses it
}

// gates are the conditions of admission, in the order in which they are asked. Only the leader asks them, before it
// proposes: a follower applies whatever is committed, so replicas stay equal whatever their limits are. The last
// gate, that of a sealed site, is in commit, because it must also stop what has waited for a lock.
var gates = [...]func(context.Context, *groupReplica, checkedWrite) error{
	memoryAndDiskGate, sinkBacklogGate, readerGate, tableGate, evictionGate, archiveGate,
}

func (h *groupReplica) admit(ctx context.Context, w checkedWrite) error {
	for _, gate := range gates {
		if err := gate(ctx, h, w); err != nil {
			return err
		}
	}
	return nil
}

// memoryAndDiskGate refuses a command that a voter of the group has no room for.
func memoryAndDiskGate(ctx context.Context, h *groupReplica, w checkedWrite) error {
	return h.n.capacity.Admit(ctx, &h.Group, w.home, &w.command, w.until)
}

// sinkBacklogGate holds back a command while a required sink is too far behind in one of its partitions.
func sinkBacklogGate(ctx context.Context, h *groupReplica, w checkedWrite) error {
	if h.backpressure.Load() == nil {
		return nil
	}
	for id, part := range group.PartsOf(w.home, &w.command) {
		if err := h.awaitCapacity(ctx, id, &part, w.size*len(part.Ops)/len(w.command.Ops), w.until); err != nil {
			return err
		}
	}
	return nil
}

// readerGate refuses a write to a space that a reader owns, and rows from a reader that does not own their space.
func readerGate(_ context.Context, h *groupReplica, w checkedWrite) error {
	for id, part := range group.PartsOf(w.home, &w.command) {
		p := h.FSM.Partition(id)
		if p == nil {
			return &NotLeaderError{Group: h.ID} // it has left since the check
		}
		if err := admitSourced(h.Control.State(), p, &part); err != nil {
			return err
		}
	}
	return nil
}

// evictionGate holds back a command that grows a space until its eviction policy has made room.
func evictionGate(ctx context.Context, h *groupReplica, w checkedWrite) error {
	return h.n.capacity.Evictor.Admit(ctx, &h.Group, w.home, &w.command, w.until)
}

// archiveGate holds back a command that grows a space until enough of its entries have gone to the archive.
func archiveGate(ctx context.Context, h *groupReplica, w checkedWrite) error {
	return h.archiver.Admit(ctx, w.home, &w.command, w.until)
}

// lock lets the queued calls of its keys go first, and adds a command to the locks that its request waits for. It may
// replace the submission. If it returns a reply, the command must not be proposed.
func (h *groupReplica) lock(ctx context.Context, locks *lockGate, place int, sub *Submission, c *space.Command) (reply []byte) {
	for id, part := range group.PartsOf(sub.Partition, c) {
		h.hotKeys.Yield(ctx, id, part.Ops)
	}
	return locks.pass(place, sub, c)
}

// commit proposes accepted commands in order, except those that a sealed site refuses, and returns the outcomes of all.
func (h *groupReplica) commit(ctx context.Context, l *leadership, subs []Submission) []Outcome {
	state := h.n.monitor.Seal.State()
	if state == nil {
		return h.propose(ctx, l, subs)
	}
	if state.Refusal(seal.Claim) == nil {
		return h.withholdIfSealed(h.propose(ctx, l, subs))
	}
	outs := make([]Outcome, len(subs))
	var admitted []Submission
	var c space.Command
	for i := range subs {
		outs[i].Err = space.DecodeCommand(&c, subs[i].Command)
		if outs[i].Err == nil {
			outs[i].Err = rpc.Sealed(state.Refusal(useOf(c.Ops)))
		}
		if outs[i].Err == nil {
			admitted = append(admitted, subs[i])
		}
	}
	answers := h.withholdIfSealed(h.propose(ctx, l, admitted))
	for i := range outs {
		if outs[i].Err == nil {
			outs[i], answers = answers[0], answers[1:]
		}
	}
	return outs
}

// propose stamps and replicates commands, and returns when this replica has applied them. Commands that load the
// archived entries they need go directly before them, and a command that still lacks an entry is retried.
func (h *groupReplica) propose(ctx context.Context, l *leadership, subs []Submission) []Outcome {
	all, loads := subs, h.archiver.Loads(ctx, l.Leadership, subs)
	if len(loads) > 0 {
		all = slices.Concat(loads, subs)
	}
	stamps, err := l.DrawStamps(ctx, all)
	if err != nil {
		return failAll(subs, err)
	}
	outs := l.ProposeStamped(ctx, all, stamps)[len(loads):]
	h.archiver.RetryMissing(ctx, l.Leadership, subs, outs)
	return outs
}

// withholdIfSealed makes outcomes unknown if the site has been sealed, since the next primary may lack those commands.
func (h *groupReplica) withholdIfSealed(outs []Outcome) []Outcome {
	if err := rpc.SealedAfter(h.n.monitor.Seal.State().Refusal(seal.Settle)); err != nil {
		for i := range outs {
			if outs[i].Err == nil {
				outs[i] = Outcome{Err: err}
			}
		}
	}
	return outs
}

func failAll(subs []Submission, err error) []Outcome {
	return slices.Repeat([]Outcome{{Err: err}}, len(subs))
}

func isLarge(subs []Submission) bool {
	size := 0
	for i := range subs {
		size += len(subs[i].Command)
	}
	return size >= largeRequestBytes
}

// admitSourced checks a command against the readers of its spaces. A write to a read-only space is
// refused here, where the error can name the reader, unless other operations of the command would
// succeed without it. Apply refuses it in any case.
func admitSourced(s *State, p *group.Hosted, c *space.Command) error {
	for i := range c.Ops {
		o := &c.Ops[i]
		if o.Code >= space.OpPutRow && o.Code <= space.OpSweepRows {
			// A replica of an earlier release would not know the operation, but has no such space either.
			if src := p.Source(o.Space); src.Number != o.Target || src == (space.Source{}) {
				return fmt.Errorf("%w: space %d is not tied to this reader here", ErrUnavailable, o.Space)
			}
		} else if len(s.Readers) > 0 && (len(c.Ops) == 1 || !c.Independent) {
			if def, ok := s.SpaceByID(o.Space); ok {
				if err := def.Refusal(o); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
