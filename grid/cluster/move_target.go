package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// arrivalRequest is a request from the source's leader to the target's leader.
type arrivalRequest struct {
	group GroupID
	move  uint64
	mark  uint64          // requests the copy's digest at this mark
	kept  bool            // asks what the target still lacks before the source may drop the partition
	paced bool            // the step is subject to the copy rate
	step  *group.MoveStep // a part or the seal, to be proposed; may be nil
}

// arrivalResponse is the status of a move in the target.
type arrivalResponse struct {
	Sealed bool   `json:"sealed"`
	Digest []byte `json:"digest"`
	Lacks  string `json:"lacks"`
}

func (q *arrivalRequest) encode() []byte {
	e := &codec.Encoder{}
	e.Uint(uint64(q.group))
	e.Uint(q.move)
	e.Uint(q.mark)
	e.Bool(q.kept)
	e.Bool(q.paced)
	if q.step == nil {
		return e.B
	}
	return append(e.B, q.step.Encode()...)
}

func decodeArrival(b []byte) (q *arrivalRequest, err error) {
	d := &codec.Decoder{B: b}
	q = &arrivalRequest{
		group: GroupID(d.Uint(control.GroupLimit)), move: d.Uint(codec.NoLimit), mark: d.Uint(codec.NoLimit), kept: d.Bool(), paced: d.Bool(),
	}
	if !d.More() {
		return q, d.Err
	}
	if q.step, err = group.DecodeMoveStep(d.B); err == nil && (q.step.Move != q.move || q.step.Kind != group.StepPart && q.step.Kind != group.StepSeal) {
		err = errStep
	}
	return q, err
}

// answer handles a request from the source, on that request's goroutine.
func (m *partitionMover) answer(ctx context.Context, l *leadership, q *arrivalRequest) (a arrivalResponse, err error) {
	h := m.h
	if err := h.n.Reach(ctx, q.move); err != nil {
		return a, err
	}
	s := h.n.Cluster.State()
	mv, ok := control.ScaleOf(s).MoveOf(h.ID)
	if !ok || mv.ID != q.move || mv.To != h.ID || !h.Approved() {
		return a, errStep
	}
	switch {
	case q.step != nil:
		err = m.take(ctx, l, q)
	case q.mark != 0:
		ctx, cancel := context.WithTimeout(ctx, verifyTime/2)
		defer cancel()
		if digest, known := h.verifier.digests.Wait(ctx, mv.Partition, q.mark); known {
			a.Digest = digest.State[:]
		}
	case q.kept:
		a.Lacks = m.lacks(ctx, s, mv)
	}
	sealed := h.FSM.Sealed()
	a.Sealed = sealed != nil && sealed.Move == mv.ID
	return a, err
}

// take proposes a part of the copy to the log.
func (m *partitionMover) take(ctx context.Context, l *leadership, q *arrivalRequest) error {
	h := m.h
	// The table may list voters that raft has not promoted yet.
	if g, ok := h.n.Cluster.State().Group(h.ID); q.step.Offset == 0 && ok && !h.votersPromoted(g) {
		return fmt.Errorf("%w: %w", ErrUnavailable, errRaising)
	}
	h.n.copyThrottle.admit(ctx, len(q.step.Data), q.paced)
	came := time.Now()
	if err := m.propose(ctx, l, q.step); err != nil {
		return err
	}
	if p := h.FSM.Sealed(); p != nil {
		h.n.clocks.readings.Store(p.ID(), clockReading{p.History(), p.StoppedAt, came})
	}
	return nil
}

// lacks returns why the source must still keep a partition, or "" if it may drop it. The partition
// must serve here, and the stores of all available voters must have its contents.
func (m *partitionMover) lacks(ctx context.Context, s *State, mv control.PartitionMove) string {
	h, g := m.h, &s.Groups[mv.To-1]
	p := h.FSM.Partition(mv.Partition)
	if p == nil || !mv.Decided || !control.HasMajority(s, g, "") {
		return fmt.Sprintf("group %d does not serve it yet", h.ID)
	}
	need := min(mv.Seq, p.Changelog().Last()) // lower if the group has had a cold start from the stores
	for _, r := range g.Replicas {
		if r.Role != Voter || superseded(r, s) || isLost(s, r.Member) || control.IsAway(s, r.Member) {
			continue
		}
		if has, keeps := storeReaches(ctx, h.n, r.Member, mv.Partition, need); keeps && !has {
			return fmt.Sprintf("the store of member %s does not have it yet", r.Member)
		}
	}
	return ""
}

// receive adopts a copy when the table names this group, and discards one whose move is over.
func (m *partitionMover) receive(l *leadership) error {
	h := m.h
	staged, p := h.FSM.Staged(), h.FSM.Sealed()
	s := h.n.Cluster.State()
	mv, _ := control.ScaleOf(s).MoveOf(h.ID)
	switch {
	case staged != 0 && control.MoveIsOver(s, staged):
		return m.propose(h.Ctx, l, &group.MoveStep{Kind: group.StepDiscard, Move: staged})
	case p != nil && control.MoveIsOver(s, p.Move):
		return m.propose(h.Ctx, l, &group.MoveStep{Kind: group.StepDiscard, Move: p.Move})
	case p == nil || mv.ID != p.Move || !mv.Decided:
		return nil
	}
	if _, has := h.n.clocks.reading(p.ID()); p.HasLeases && !has {
		h.n.borrowReadings(h.Ctx, mv.From)
	}
	if err := m.resume(l, group.StepAdopt, p); err != nil {
		return err
	}
	logStep(h.Log, mv, scale.StepAdopt)
	return nil
}

func isLost(s *State, id MemberID) bool {
	m, ok := s.Member(id)
	return ok && m.State == Lost
}
