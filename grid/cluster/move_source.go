package cluster

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

const (
	// partBytes is the size of the part of a copy that one log entry carries. Client commands queue
	// behind it.
	partBytes = 128 << 10
	// catchUpRounds limits the rounds of catch-up. Each sends the commands that were applied during
	// the previous one.
	catchUpRounds = 32
	// targetTime is how long a source waits for the target to answer. frozenTime replaces it while
	// the partition is frozen, and allows for about one election.
	targetTime = 10 * time.Second
	frozenTime = 2 * time.Second
	// compareTries limits the requests for digests. A replica that is busy with other digests skips
	// one.
	compareTries = 5
)

// send runs the remaining steps of a move out of this group.
func (m *partitionMover) send(l *leadership) error {
	h := m.h
	frozen := h.FSM.Frozen()
	s := h.n.Cluster.State()
	if frozen != nil && control.MoveIsOver(s, frozen.Move) {
		h.Log.Info("a frozen partition serves again", "partition", frozen.ID())
		return m.resume(l, group.StepThaw, frozen)
	}
	mv, ok := control.ScaleOf(s).MoveOf(h.ID)
	if !ok || mv.From != h.ID || frozen != nil && frozen.Move != mv.ID {
		return nil
	}
	d := &outgoingMove{m: m, h: h, l: l, mv: mv}
	if mv.Decided {
		return d.finish()
	}
	var err error
	if frozen == nil {
		frozen, err = d.copy()
	} else {
		err = d.sealed() // the previous leader's buffered commands are lost
	}
	switch {
	case h.serving() != l:
		return nil
	case err != nil:
		h.Log.Warn("the move of a partition is given up", "partition", mv.Partition, "to", mv.To, "err", err)
		return h.n.DecideOrFail(h.Ctx, &control.AbortMove{ID: mv.ID, Reason: err.Error()})
	}
	return d.decide(frozen.Seq)
}

// outgoingMove is the state of one leader's work on one move.
type outgoingMove struct {
	m  *partitionMover
	h  *groupReplica
	l  *leadership
	mv control.PartitionMove

	tap    *group.CommandTap
	offset uint64   // of the next byte of the copy
	paced  bool     // the bytes count against the copy rate
	job    pace.Job // yields to requests between parts
}

func (d *outgoingMove) did(step string) {
	d.m.progress.reach(step)
	logStep(d.h.Log, d.mv, step)
}

// copy runs the steps from begin to seal, and returns the frozen partition.
func (d *outgoingMove) copy() (*group.Frozen, error) {
	h := d.h
	if d.m.tried == [2]uint64{d.mv.ID, d.l.Term} {
		return nil, errors.New("its copy has failed") // and the abort has not reached the control group
	}
	d.m.tried = [2]uint64{d.mv.ID, d.l.Term}
	if err := d.prepare(); err != nil {
		return nil, err
	}
	d.tap = &group.CommandTap{Partition: d.mv.Partition}
	defer h.FSM.SetTap(nil)
	var img *space.Image
	err := d.look(func(p *group.Hosted) {
		img = p.Image()
		h.FSM.SetTap(d.tap)
	})
	if err != nil {
		return nil, err
	}
	d.paced, d.job = true, pace.Spare(copyPatience, d.tap.Fills)
	w := bufio.NewWriterSize(d, partBytes)
	if err := cmp.Or(img.Export(w), w.Flush()); err != nil {
		return nil, err
	}
	d.paced, d.job = false, pace.Job{} // catch-up must outrun the writes, so stop throttling
	d.did(scale.StepCopy)
	if err := d.catchUp(); err != nil {
		return nil, err
	}
	d.did(scale.StepCatchUp)
	if err := d.compare(); err != nil {
		return nil, err
	}
	d.did(scale.StepCompare)
	return d.freeze()
}

// look runs fn on the partition between two commands.
func (d *outgoingMove) look(fn func(*group.Hosted)) error {
	gone := errStep
	err := d.h.Cut(d.h.Ctx, func() {
		if p := d.h.FSM.Partition(d.mv.Partition); p != nil {
			gone = nil
			fn(p)
		}
	})
	return cmp.Or(err, gone)
}

// prepare checks that the members of both groups are ready for the move.
func (d *outgoingMove) prepare() error {
	h, s := d.h, d.h.n.Cluster.State()
	var st space.Status
	spilled := false
	if err := d.look(func(p *group.Hosted) { st, spilled = p.Status(), p.Spilled() }); err != nil {
		return err
	}
	if spilled {
		return errors.New("a sink is so far behind that its changes wait on disk (spacegrid pump status)")
	}
	d.m.progress.begin(st.Bytes + st.LogBytes)
	for _, id := range []GroupID{d.mv.From, d.mv.To} {
		g, ok := s.Group(id)
		if !ok {
			return errStep
		}
		need := capacityRequest{Move: true}
		if id == d.mv.To {
			need.Bytes, need.Store = st.Bytes+st.LogBytes, h.n.cfg.Store != nil
		}
		for _, r := range g.Replicas {
			_, holds := s.Groups[d.mv.From-1].Replica(r.Member)
			need.Transient = holds && control.KeepsFewestGroups(s)
			lack, err := membership.Ask[string](h.Ctx, h.n.Member, r.Member, rpc.CallRoom, need)
			if err != nil {
				return fmt.Errorf("member %s does not answer: %w", r.Member, rpc.WithoutDoubt(err))
			}
			if lack != "" {
				return fmt.Errorf("member %s: %s", r.Member, lack)
			}
		}
	}
	d.did(scale.StepBegin)
	return nil
}

// Write sends the next bytes of the copy, and returns when the target's log has them.
func (d *outgoingMove) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, partBytes) {
		if err := d.put(&group.MoveStep{Kind: group.StepPart, Data: part}); err != nil {
			return 0, err
		}
		d.job.Step()
	}
	return len(b), nil
}

func (d *outgoingMove) put(step *group.MoveStep) error {
	step.Move, step.Partition, step.Attempt, step.Offset = d.mv.ID, d.mv.Partition, d.l.Term, d.offset
	patience := targetTime
	if d.h.FSM.Frozen() != nil {
		patience = frozenTime
	}
	if _, err := d.ask(patience, &arrivalRequest{step: step, paced: d.paced}); err != nil {
		return err
	}
	d.offset += uint64(len(step.Data))
	d.m.progress.advance(int64(len(step.Data)))
	return nil
}

// catchUp sends buffered commands until the backlog is small.
func (d *outgoingMove) catchUp() error {
	for range catchUpRounds {
		b, err := d.tap.Take()
		if err == nil {
			_, err = d.Write(b)
		}
		if err != nil || len(b) <= 2*partBytes {
			return err
		}
	}
	return group.ErrOutrun
}

// compare checks that both groups compute the same digest of the partition at the same command.
func (d *outgoingMove) compare() error {
	h, p := d.h, d.mv.Partition
	ctx, cancel := context.WithTimeout(h.Ctx, verifyTime)
	defer cancel()
	select {
	case h.verifier.slot <- struct{}{}: // a concurrent verification's mark would replace this one
		defer func() { <-h.verifier.slot }()
	case <-ctx.Done():
	}
	for range compareTries {
		mark := rand.Uint64() | 1
		if err := d.l.ProposeSystem(ctx, []group.SystemCommand{{Partition: p, Command: space.DigestCommand(mark)}}); err != nil {
			return err
		}
		ours, known := h.verifier.digests.Wait(ctx, p, mark)
		if err := d.catchUp(); err != nil {
			return err
		}
		theirs, err := d.ask(verifyTime, &arrivalRequest{mark: mark})
		switch {
		case err != nil:
			return err
		case !known || theirs.Digest == nil:
			backoff.Pause(ctx, backoff.Max)
		case bytes.Equal(theirs.Digest, ours.State[:]):
			return nil
		default:
			h.Log.Error("the copy of a partition differs from it", "partition", p, "seq", ours.Seq)
			return errors.New("the copy differs from the partition (spacegrid status --verify compares its replicas)")
		}
	}
	return errors.New("no digests could be compared")
}

// freeze stops the partition and seals its copy.
func (d *outgoingMove) freeze() (*group.Frozen, error) {
	h := d.h
	// Check that the control group is available. Without it, a frozen partition could neither move
	// nor thaw.
	if err := h.n.router.Agree(h.Ctx); err != nil {
		return nil, err
	}
	if err := d.catchUp(); err != nil {
		return nil, err
	}
	if _, err := d.ask(targetTime, &arrivalRequest{}); err != nil {
		return nil, err
	}
	clock, err := d.l.ClockForFreeze(h.Ctx, d.mv.Partition)
	if err != nil {
		return nil, err
	}
	err = d.m.propose(h.Ctx, d.l, &group.MoveStep{Kind: group.StepFreeze, Move: d.mv.ID, Partition: d.mv.Partition, Clock: clock})
	frozen := h.FSM.Frozen()
	if err != nil || frozen == nil {
		return nil, cmp.Or(err, errStep)
	}
	d.did(scale.StepFreeze)
	last, err := d.tap.Take()
	if err != nil {
		return nil, err
	}
	cut := max(0, len(last)-partBytes)
	if _, err := d.Write(last[:cut]); err != nil {
		return nil, err
	}
	if err := d.put(&group.MoveStep{Kind: group.StepSeal, Data: last[cut:], Seq: frozen.Seq, Clock: frozen.StoppedAt}); err != nil {
		return nil, err
	}
	d.did(scale.StepSeal)
	return frozen, nil
}

// sealed fails unless the target has the complete frozen partition.
func (d *outgoingMove) sealed() error {
	a, err := d.ask(frozenTime, &arrivalRequest{})
	if err == nil && !a.Sealed {
		err = errors.New("the leader of its group has changed while it was frozen")
	}
	return err
}

// decide switches the table to the target. It proposes the decision twice: followers learn that an
// entry is committed with the next entry, and the partition stays frozen until the target's leader
// has learned it.
func (d *outgoingMove) decide(seq space.Seq) error {
	ctx, cancel := context.WithTimeout(d.h.Ctx, targetTime)
	defer cancel()
	c := &control.DecideMove{ID: d.mv.ID, Seq: seq}
	if reply, err := d.h.n.DecideOnce(ctx, EncodeCommand(c)); err != nil || reply.Code != OK {
		return cmp.Or(err, reply.Err())
	}
	d.did(scale.StepDecide)
	return d.h.n.DecideOrFail(ctx, c)
}

// finish drops the partition once it is safe in the target, and ends the move.
func (d *outgoingMove) finish() error {
	h := d.h
	d.m.progress.reach(scale.StepDecide)
	a, err := d.ask(targetTime, &arrivalRequest{kept: true})
	if err != nil {
		return err
	}
	if a.Lacks != "" {
		return errors.New(a.Lacks)
	}
	if err := d.m.propose(h.Ctx, d.l, &group.MoveStep{Kind: group.StepDrop, Move: d.mv.ID}); err != nil {
		return err
	}
	d.did(scale.StepDrop)
	return h.n.DecideOrFail(h.Ctx, &control.FinishMove{ID: d.mv.ID})
}

// ask sends a request to the target's leader, and retries until it is answered or patience runs
// out.
func (d *outgoingMove) ask(patience time.Duration, q *arrivalRequest) (a arrivalResponse, err error) {
	h := d.h
	ctx, cancel := context.WithTimeout(h.Ctx, patience)
	defer cancel()
	q.group, q.move = d.mv.To, d.mv.ID
	body := q.encode()
	for tried, wait := 0, backoff.Min; ; tried, wait = tried+1, backoff.Next(wait) {
		s := h.n.Cluster.State()
		if control.MoveIsOver(s, d.mv.ID) || h.serving() != d.l {
			return a, errors.New("it has ended meanwhile")
		}
		rs := s.Groups[d.mv.To-1].Replicas
		if _, ok := s.Groups[d.mv.To-1].Replica(d.m.target); !ok || d.m.targetOf != d.mv.To {
			d.m.target, d.m.targetOf = rs[tried%len(rs)].Member, d.mv.To
		}
		var b []byte
		if b, err = membership.Call(ctx, h.n.Member, d.m.target, rpc.CallArrival, body); err == nil {
			err = json.Unmarshal(b, &a)
			return a, err
		}
		d.m.target = ""
		if other, ok := errors.AsType[*NotLeaderError](err); ok {
			d.m.target = other.Leader
		}
		if !rpc.Repeatable(err) || !backoff.Pause(ctx, wait) {
			return a, fmt.Errorf("group %d does not take it: %w", d.mv.To, rpc.WithoutDoubt(err))
		}
	}
}
