package group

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
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Itself is the pseudo partition ID that marks a MoveStep in a group's log.
const Itself space.PartitionID = control.MaxPartitions

// StepKind is the kind of a MoveStep. The numbers are part of the log format.
type StepKind uint8

// The steps of a move, which move.go in package cluster explains.
const (
	StepFreeze  StepKind = 1 // in the log of the source
	StepThaw    StepKind = 2
	StepDrop    StepKind = 3
	StepPart    StepKind = 4 // in the log of the target
	StepSeal    StepKind = 5
	StepAdopt   StepKind = 6
	StepDiscard StepKind = 7
)

// The replies to a MoveStep.
const (
	stepRefused = 0
	StepDone    = 1
)

// MoveStep is one step of a move in a group's log. Any step may be duplicated or arrive late.
type MoveStep struct {
	Kind      StepKind
	Move      uint64
	Partition space.PartitionID
	// The bytes of a copy are numbered from 0 in each attempt. The attempt is the term of the
	// source's leader. A seal carries the last bytes.
	Attempt, Offset uint64
	Data            []byte
	Seq             space.Seq  // seal: the last seq of the frozen partition
	Clock           space.Time // freeze, thaw, adopt: the leader's time on the partition's clock; seal: the frozen partition's clock
	Wall            int64      // thaw, adopt: the wall clock
}

// Encode returns the step as a command for the pseudo partition Itself.
func (s *MoveStep) Encode() []byte {
	e := &codec.Encoder{}
	e.Byte(byte(s.Kind))
	for _, v := range []uint64{s.Move, uint64(s.Partition), s.Attempt, s.Offset, uint64(s.Seq)} {
		e.Uint(v)
	}
	e.Int(int64(s.Clock))
	e.Int(s.Wall)
	return append(e.B, s.Data...)
}

// DecodeMoveStep decodes a step. Its data aliases b.
func DecodeMoveStep(b []byte) (*MoveStep, error) {
	d := &codec.Decoder{B: b}
	s := &MoveStep{
		Kind: StepKind(d.Byte()), Move: d.Uint(codec.NoLimit), Partition: space.PartitionID(d.Uint(control.MaxPartitions - 1)),
		Attempt: d.Uint(codec.NoLimit), Offset: d.Uint(codec.NoLimit), Seq: space.Seq(d.Uint(codec.NoLimit)),
		Clock: space.Time(d.Int()), Wall: d.Int(),
	}
	if s.Data = d.B; s.Kind < StepFreeze || s.Kind > StepDiscard {
		d.Fail(fmt.Errorf("cluster: step %d of a move is unknown", s.Kind))
	}
	return s, d.Err
}

// fsmMoves is the part of a group's state that tracks moves. A frozen or sealed partition is not in
// FSM.partitions, so no command can reach it, not even a system command.
type fsmMoves struct {
	frozen atomic.Pointer[Frozen]     // outgoing
	sealed atomic.Pointer[Frozen]     // incoming and complete
	copy   atomic.Pointer[stagedCopy] // incoming and incomplete
	// ended is the last move that has ended in this group. Late steps of it start nothing.
	ended uint64

	// tap is local to the leader, and not part of the replicated state.
	tap atomic.Pointer[CommandTap]
}

// Frozen is a partition that is stopped for a move. Its own fields are safe to read from
// any goroutine.
type Frozen struct {
	*Hosted
	Move      uint64
	Seq       space.Seq
	StoppedAt space.Time
	HasLeases bool
}

func park(p *Hosted, move uint64) *Frozen {
	return &Frozen{Hosted: p, Move: move, Seq: p.Changelog().Last(), StoppedAt: p.Clock(), HasLeases: p.Leased()}
}

// PartitionOrFrozen returns a partition that the group hosts or has frozen, or nil.
func (h *FSM) PartitionOrFrozen(id space.PartitionID) *Hosted {
	if p := h.Partition(id); p != nil {
		return p
	}
	if f := h.moves.frozen.Load(); f != nil && f.ID() == id {
		return f.Hosted
	}
	return h.Partition(id) // it may have been thawed between the two lookups
}

// WithFrozen returns all partitions, including a frozen one. The caller owns the map.
func (h *FSM) WithFrozen() map[space.PartitionID]*Hosted {
	all := maps.Clone(h.All())
	if f := h.moves.frozen.Load(); f != nil {
		all[f.ID()] = f.Hosted
	}
	return all
}

// applyStep applies an encoded MoveStep.
func (h *FSM) applyStep(b []byte) []byte {
	s, err := DecodeMoveStep(b)
	if err != nil {
		h.Halt(err)
		return nil
	}
	done := false
	switch s.Kind {
	case StepFreeze:
		done = h.freeze(s)
	case StepPart, StepSeal:
		done = h.stage(s)
	case StepThaw, StepDrop:
		done = h.unpark(&h.moves.frozen, s, s.Kind == StepThaw)
	case StepAdopt, StepDiscard:
		if c := h.moves.copy.Load(); c != nil && c.move == s.Move {
			h.moves.copy.Swap(nil).close()
		}
		done = h.unpark(&h.moves.sealed, s, s.Kind == StepAdopt)
	}
	if !done {
		return []byte{stepRefused}
	}
	return []byte{StepDone}
}

func (h *FSM) freeze(s *MoveStep) bool {
	if f := h.moves.frozen.Load(); f != nil {
		return f.Move == s.Move
	}
	p := h.Partition(s.Partition)
	if p == nil || s.Move <= h.moves.ended {
		return false
	}
	h.applyOwn(p, s.Clock, space.TickCommand()) // the clock of an idle partition is behind its leader's
	h.moves.frozen.Store(park(p, s.Move))
	rest := maps.Clone(h.All())
	delete(rest, s.Partition)
	h.partitions.Store(rest)
	h.Moved(s.Partition)
	return true
}

// applyOwn applies a command that is part of a step.
func (h *FSM) applyOwn(p *Hosted, stamp space.Time, c space.Command) {
	b := c.Append(nil)
	p.ApplyBytes(stamp, b)
	h.applyDone(p, stamp, b)
}

// stage adds a part to the incoming copy, and seals the copy after the last part.
func (h *FSM) stage(s *MoveStep) bool {
	m := &h.moves
	if p := m.sealed.Load(); p != nil && p.Move >= s.Move {
		return p.Move == s.Move && s.Kind == StepSeal
	}
	c := m.copy.Load()
	later := c == nil || cmp.Or(cmp.Compare(s.Move, c.move), cmp.Compare(s.Attempt, c.attempt)) > 0
	if later && s.Offset == 0 && s.Move > m.ended {
		// A group takes part in one move at a time, so any leftovers are from an aborted one.
		c = &stagedCopy{move: s.Move, attempt: s.Attempt}
		m.sealed.Store(nil)
		m.copy.Swap(c).close()
		h.Moved(s.Partition)
	}
	if c == nil || c.move != s.Move || c.attempt != s.Attempt || !c.add(h, s.Offset, s.Data) {
		return false
	}
	if s.Kind == StepPart {
		return true
	}
	if c.p == nil || len(c.rest) > 0 || c.p.ID() != s.Partition || c.p.Changelog().Last() != s.Seq || c.p.Clock() != s.Clock {
		return false
	}
	m.sealed.Store(park(newHostedPartition(c.p), s.Move))
	m.copy.Store(nil)
	h.Moved(s.Partition)
	return true
}

// unpark ends a move in this group. If serves is true, the partition serves here from now on;
// otherwise it is dropped.
func (h *FSM) unpark(at *atomic.Pointer[Frozen], s *MoveStep, serves bool) bool {
	h.moves.ended = max(h.moves.ended, s.Move)
	p := at.Load()
	if p == nil || p.Move != s.Move {
		return !serves
	}
	if serves {
		h.applyOwn(p.Hosted, p.StoppedAt, space.EpochCommand(s.Wall))
		if p.HasLeases {
			h.applyOwn(p.Hosted, p.StoppedAt, space.ClockCommand(s.Clock.Sub(p.StoppedAt), s.Wall-int64(s.Clock)))
		}
		all := maps.Clone(h.All())
		all[p.ID()] = p.Hosted
		h.partitions.Store(all)
	}
	at.Store(nil)
	h.Moved(p.ID())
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
		img.head.Frozen, img.images = p.Move, append(img.images, p.Image())
	}
	if p := m.sealed.Load(); p != nil {
		img.head.Sealed, img.images = p.Move, append(img.images, p.Image())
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
func (m *fsmMoves) read(h *FSM, r io.Reader) (err error) {
	var head movesHead
	if err := binary.Read(r, binary.BigEndian, &head); err != nil {
		return fmt.Errorf("cluster: snapshot of group %d: %w", h.group, err)
	}
	m.ended = head.Ended
	for _, x := range []struct {
		move uint64
		at   *atomic.Pointer[Frozen]
	}{{head.Frozen, &m.frozen}, {head.Sealed, &m.sealed}} {
		if x.move != 0 {
			p, err := space.RestoreSpilling(r, h.Spill)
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
		if c.p, err = space.RestoreSpilling(r, h.Spill); err != nil {
			return err
		}
	}
	_, err = io.CopyN(copyWriter{c, h}, r, int64(head.Pending))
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

// Close releases the copy of an incoming partition. Nothing may be applied afterwards.
func (h *FSM) Close() { h.moves.copy.Load().close() }

// Frozen returns the partition that is stopped to leave the group, or nil.
func (h *FSM) Frozen() *Frozen { return h.moves.frozen.Load() }

// Sealed returns the complete copy of a partition that is about to join the group, or nil.
func (h *FSM) Sealed() *Frozen { return h.moves.sealed.Load() }

// Staged returns the move whose incomplete copy the group has, or 0.
func (h *FSM) Staged() uint64 {
	if c := h.moves.copy.Load(); c != nil {
		return c.move
	}
	return 0
}

// SetTap has the applied commands of one partition copied to t. A nil t ends that.
func (h *FSM) SetTap(t *CommandTap) { h.moves.tap.Store(t) }

// Tapped reports whether the commands of some partition are being copied.
func (h *FSM) Tapped() bool { return h.moves.tap.Load() != nil }
