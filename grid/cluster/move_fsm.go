package cluster

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

// groupItself is the pseudo partition ID that marks a moveStep in a group's log.
const groupItself space.PartitionID = MaxPartitions

// stepKind is the kind of a moveStep. The numbers are part of the log format.
type stepKind uint8

const (
	stepFreeze  stepKind = 1 // in the log of the source
	stepThaw    stepKind = 2
	stepDrop    stepKind = 3
	stepPart    stepKind = 4 // in the log of the target
	stepSeal    stepKind = 5
	stepAdopt   stepKind = 6
	stepDiscard stepKind = 7
)

// The replies to a moveStep.
const (
	stepRefused = 0
	stepDone    = 1
)

// moveStep is one step of a move in a group's log. Any step may be duplicated or arrive late.
type moveStep struct {
	kind      stepKind
	move      uint64
	partition space.PartitionID
	// The bytes of a copy are numbered from 0 in each attempt. The attempt is the term of the
	// source's leader. A seal carries the last bytes.
	attempt, offset uint64
	data            []byte
	seq             space.Seq  // seal: the last seq of the frozen partition
	clock           space.Time // freeze, thaw, adopt: the leader's time on the partition's clock; seal: the frozen partition's clock
	wall            int64      // thaw, adopt: the wall clock
}

func (s *moveStep) encode() []byte {
	e := &codec.Encoder{}
	e.Byte(byte(s.kind))
	for _, v := range []uint64{s.move, uint64(s.partition), s.attempt, s.offset, uint64(s.seq)} {
		e.Uint(v)
	}
	e.Int(int64(s.clock))
	e.Int(s.wall)
	return append(e.B, s.data...)
}

// decodeMoveStep decodes a step. Its data aliases b.
func decodeMoveStep(b []byte) (*moveStep, error) {
	d := &codec.Decoder{B: b}
	s := &moveStep{
		kind: stepKind(d.Byte()), move: d.Uint(codec.NoLimit), partition: space.PartitionID(d.Uint(MaxPartitions - 1)),
		attempt: d.Uint(codec.NoLimit), offset: d.Uint(codec.NoLimit), seq: space.Seq(d.Uint(codec.NoLimit)),
		clock: space.Time(d.Int()), wall: d.Int(),
	}
	if s.data = d.B; s.kind < stepFreeze || s.kind > stepDiscard {
		d.Fail(fmt.Errorf("cluster: step %d of a move is unknown", s.kind))
	}
	return s, d.Err
}

// fsmMoves is the part of a group's state that tracks moves. A frozen or sealed partition is not in
// groupFSM.partitions, so no command can reach it, not even a system command.
type fsmMoves struct {
	frozen atomic.Pointer[frozenPartition] // outgoing
	sealed atomic.Pointer[frozenPartition] // incoming and complete
	copy   atomic.Pointer[stagedCopy]      // incoming and incomplete
	// ended is the last move that has ended in this group. Late steps of it start nothing.
	ended uint64

	// tap is local to the leader, and not part of the replicated state.
	tap atomic.Pointer[commandTap]
	// changed is called on the apply goroutine when a step has changed a partition's status.
	changed func(space.PartitionID)
}

// frozenPartition is a partition that is stopped for a move. Its own fields are safe to read from
// any goroutine.
type frozenPartition struct {
	*hostedPartition
	move   uint64
	seq    space.Seq
	clock  space.Time
	leased bool
}

func park(p *hostedPartition, move uint64) *frozenPartition {
	return &frozenPartition{hostedPartition: p, move: move, seq: p.Changelog().Last(), clock: p.Clock(), leased: p.Leased()}
}

// partitionOrFrozen returns a partition that the group hosts or has frozen, or nil.
func (h *groupFSM) partitionOrFrozen(id space.PartitionID) *hostedPartition {
	if p := h.partition(id); p != nil {
		return p
	}
	if f := h.moves.frozen.Load(); f != nil && f.ID() == id {
		return f.hostedPartition
	}
	return h.partition(id) // it may have been thawed between the two lookups
}

// withFrozen returns all partitions, including a frozen one. The caller owns the map.
func (h *groupFSM) withFrozen() map[space.PartitionID]*hostedPartition {
	all := maps.Clone(h.all())
	if f := h.moves.frozen.Load(); f != nil {
		all[f.ID()] = f.hostedPartition
	}
	return all
}

// applyStep applies an encoded moveStep.
func (h *groupFSM) applyStep(b []byte) []byte {
	s, err := decodeMoveStep(b)
	if err != nil {
		h.halt(err)
		return nil
	}
	done := false
	switch s.kind {
	case stepFreeze:
		done = h.freeze(s)
	case stepPart, stepSeal:
		done = h.stage(s)
	case stepThaw, stepDrop:
		done = h.unpark(&h.moves.frozen, s, s.kind == stepThaw)
	case stepAdopt, stepDiscard:
		if c := h.moves.copy.Load(); c != nil && c.move == s.move {
			h.moves.copy.Swap(nil).close()
		}
		done = h.unpark(&h.moves.sealed, s, s.kind == stepAdopt)
	}
	if !done {
		return []byte{stepRefused}
	}
	return []byte{stepDone}
}

func (h *groupFSM) freeze(s *moveStep) bool {
	if f := h.moves.frozen.Load(); f != nil {
		return f.move == s.move
	}
	p := h.partition(s.partition)
	if p == nil || s.move <= h.moves.ended {
		return false
	}
	h.applyOwn(p, s.clock, space.TickCommand()) // the clock of an idle partition is behind its leader's
	h.moves.frozen.Store(park(p, s.move))
	rest := maps.Clone(h.all())
	delete(rest, s.partition)
	h.partitions.Store(&rest)
	h.moves.changed(s.partition)
	return true
}

// applyOwn applies a command that is part of a step.
func (h *groupFSM) applyOwn(p *hostedPartition, stamp space.Time, c space.Command) {
	b := c.Append(nil)
	p.ApplyBytes(stamp, b)
	h.applyDone(p, stamp, b)
}

// stage adds a part to the incoming copy, and seals the copy after the last part.
func (h *groupFSM) stage(s *moveStep) bool {
	m := &h.moves
	if p := m.sealed.Load(); p != nil && p.move >= s.move {
		return p.move == s.move && s.kind == stepSeal
	}
	c := m.copy.Load()
	later := c == nil || cmp.Or(cmp.Compare(s.move, c.move), cmp.Compare(s.attempt, c.attempt)) > 0
	if later && s.offset == 0 && s.move > m.ended {
		// A group takes part in one move at a time, so any leftovers are from an aborted one.
		c = &stagedCopy{move: s.move, attempt: s.attempt}
		m.sealed.Store(nil)
		m.copy.Swap(c).close()
		m.changed(s.partition)
	}
	if c == nil || c.move != s.move || c.attempt != s.attempt || !c.add(h, s.offset, s.data) {
		return false
	}
	if s.kind == stepPart {
		return true
	}
	if c.p == nil || len(c.rest) > 0 || c.p.ID() != s.partition || c.p.Changelog().Last() != s.seq || c.p.Clock() != s.clock {
		return false
	}
	m.sealed.Store(park(newHostedPartition(c.p), s.move))
	m.copy.Store(nil)
	m.changed(s.partition)
	return true
}

// unpark ends a move in this group. If serves is true, the partition serves here from now on;
// otherwise it is dropped.
func (h *groupFSM) unpark(at *atomic.Pointer[frozenPartition], s *moveStep, serves bool) bool {
	h.moves.ended = max(h.moves.ended, s.move)
	p := at.Load()
	if p == nil || p.move != s.move {
		return !serves
	}
	if serves {
		h.applyOwn(p.hostedPartition, p.clock, space.EpochCommand(s.wall))
		if p.leased {
			h.applyOwn(p.hostedPartition, p.clock, space.ClockCommand(s.clock.Sub(p.clock), s.wall-int64(s.clock)))
		}
		all := maps.Clone(h.all())
		all[p.ID()] = p.hostedPartition
		h.partitions.Store(&all)
	}
	at.Store(nil)
	h.moves.changed(p.ID())
	return true
}

// movesHead is the header of the move state in a group's snapshot, after the marker hostMoving. It
// is followed by the exports of the frozen partition, the sealed partition and the copy, each if
// present, and then by the bytes of the copy that are not applied yet.
type movesHead struct {
	Ended, Frozen, Sealed uint64 // move IDs; 0 for none
	Copy, Attempt, Offset uint64
	Restored, Broken      bool // see stagedCopy
	Pending               uint64
}

// movesImage is a point-in-time snapshot of fsmMoves.
type movesImage struct {
	head    movesHead
	images  []*space.Image
	pending [][]byte
}

func (m *fsmMoves) image() *movesImage {
	img := &movesImage{head: movesHead{Ended: m.ended}}
	if p := m.frozen.Load(); p != nil {
		img.head.Frozen, img.images = p.move, append(img.images, p.Image())
	}
	if p := m.sealed.Load(); p != nil {
		img.head.Sealed, img.images = p.move, append(img.images, p.Image())
	}
	if c := m.copy.Load(); c != nil {
		img.head.Copy, img.head.Attempt, img.head.Offset, img.head.Broken = c.move, c.attempt, c.offset, c.broken
		if img.pending = slices.Clone(c.parts); c.p != nil {
			img.head.Restored, img.images, img.pending = true, append(img.images, c.p.Image()), [][]byte{bytes.Clone(c.rest)}
		}
		for _, b := range img.pending {
			img.head.Pending += uint64(len(b))
		}
	}
	return img
}

// export writes the move state. It writes nothing for a group that has never taken part in a move.
func (img *movesImage) export(w io.Writer) error {
	if img.head == (movesHead{}) {
		return nil
	}
	b, err := binary.Append([]byte{hostMoving}, binary.BigEndian, &img.head)
	if err == nil {
		_, err = w.Write(b)
	}
	for i := 0; i < len(img.images) && err == nil; i++ {
		err = img.images[i].Export(w)
	}
	for i := 0; i < len(img.pending) && err == nil; i++ {
		_, err = w.Write(img.pending[i])
	}
	return err
}

// read fills m, which must not be shared yet, with what export wrote after the marker.
func (m *fsmMoves) read(h *groupFSM, r io.Reader) (err error) {
	var head movesHead
	if err := binary.Read(r, binary.BigEndian, &head); err != nil {
		return fmt.Errorf("cluster: snapshot of group %d: %w", h.group, err)
	}
	m.ended = head.Ended
	for _, x := range []struct {
		move uint64
		at   *atomic.Pointer[frozenPartition]
	}{{head.Frozen, &m.frozen}, {head.Sealed, &m.sealed}} {
		if x.move != 0 {
			p, err := space.RestoreSpilling(r, h.spill)
			if err != nil {
				return err
			}
			x.at.Store(park(newHostedPartition(p), x.move))
		}
	}
	if head.Copy == 0 {
		return nil
	}
	c := &stagedCopy{move: head.Copy, attempt: head.Attempt, offset: head.Offset - head.Pending, broken: head.Broken}
	m.copy.Swap(c).close()
	if head.Restored {
		if c.p, err = space.RestoreSpilling(r, h.spill); err != nil {
			return err
		}
	}
	_, err = io.CopyN(writerFunc(func(b []byte) (int, error) {
		c.add(h, c.offset, b)
		return len(b), nil
	}), r, int64(head.Pending))
	return err
}

// replace installs the move state that was read from a snapshot.
func (m *fsmMoves) replace(by *fsmMoves) {
	m.ended = by.ended
	m.frozen.Store(by.frozen.Load())
	m.sealed.Store(by.sealed.Load())
	m.copy.Swap(by.copy.Swap(nil)).close()
	if t := m.tap.Load(); t != nil {
		t.invalidate()
	}
}
