package group

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

func quietHost(t *testing.T, partitions ...*space.Partition) *FSM {
	h := NewFSM(1, Hooks{
		Applied: func([]space.PartitionID) {}, Granted: func(space.PartitionID, []space.Grant) {}, Restored: func() {},
		Spill: func(*space.Changelog) {}, Moved: func(space.PartitionID) {}, Stop: func(err error) { t.Error(err) },
	})
	hosted := map[space.PartitionID]*Hosted{}
	for _, p := range partitions {
		hosted[p.ID()] = newHostedPartition(p)
	}
	h.partitions.Store(hosted)
	t.Cleanup(func() { h.moves.copy.Load().close() })
	return h
}

// throughSnapshot returns a replica that has nothing but a snapshot of h.
func throughSnapshot(t *testing.T, h *FSM) *FSM {
	t.Helper()
	var b bytes.Buffer
	img, err := h.Image()
	if err == nil {
		err = img.Export(&b)
	}
	next := quietHost(t)
	if err == nil {
		_, err = next.Restore(&b)
	}
	if err != nil || b.Len() > 0 {
		t.Fatalf("%v, %d bytes left", err, b.Len())
	}
	return next
}

func (h *FSM) does(s MoveStep) bool {
	return h.Apply(0, [][]byte{AppendCommand(nil, Itself, 0, s.Encode())})[0][0] == StepDone
}

// A copy may be split anywhere, each part may be duplicated, and either group may be restored from
// a snapshot at any step. The target ends with the source's state, including its deduplication
// records.
func TestACopyOutlastsSnapshotsAndRepeats(t *testing.T) {
	history := space.History{1}
	apply := func(h *FSM, c space.Command) []byte {
		return h.Apply(0, [][]byte{AppendCommand(nil, 0, space.Time(c.Sequence), c.Append(nil))})[0]
	}
	insert := func(i uint64) space.Command {
		return space.Command{History: history, Session: 1, Sequence: i, Deadline: space.Time(time.Minute), Ops: []space.Op{
			{Code: space.OpWrite, Mode: space.ModeInsert, Space: 1, Key: fmt.Append(nil, i), Value: make([]byte, 20*i)},
		}}
	}
	for _, cut := range []int{7, 100, 1 << 20} {
		source, target, tapped := quietHost(t, space.New(0, history)), quietHost(t), &CommandTap{}
		apply(source, space.DefineCommand(&space.Definition{ID: 1, Name: "s", Shape: space.ShapeAny}))
		answers := [][]byte{apply(source, insert(1))}
		var stream bytes.Buffer
		source.Partition(0).Image().Export(&stream)
		source.moves.tap.Store(tapped)
		answers = append(answers, apply(source, insert(2)), apply(source, insert(3)))
		source.does(MoveStep{Kind: StepFreeze, Move: 5, Clock: 99})
		source = throughSnapshot(t, source)
		if apply(source, insert(4)) != nil || apply(source, space.EpochCommand(1)) != nil {
			t.Fatal("a frozen partition takes commands")
		}
		rest, _ := tapped.Take()
		stream.Write(rest)

		frozen := source.moves.frozen.Load()
		target.does(MoveStep{Kind: StepPart, Move: 5, Attempt: 1, Data: stream.Bytes()[:30]}) // of a leader that has died
		step := MoveStep{Move: 5, Attempt: 2, Seq: frozen.Seq, Clock: frozen.StoppedAt}
		for part := range slices.Chunk(stream.Bytes(), cut) {
			if step.Kind, step.Data = StepSeal, nil; target.does(step) {
				t.Fatalf("sealed after %d of %d bytes", step.Offset, stream.Len())
			}
			step.Kind, step.Data = StepPart, part
			for range 2 {
				if !target.does(step) || target.does(MoveStep{Kind: StepPart, Move: 5, Attempt: 1, Data: part}) {
					t.Fatalf("at %d a part is refused, or one of the earlier attempt is taken", step.Offset)
				}
				target = throughSnapshot(t, target)
			}
			step.Offset += uint64(len(part))
		}
		step.Kind, step.Data = StepSeal, nil
		target.does(step)
		target = throughSnapshot(t, target)
		if p := target.moves.sealed.Load(); p == nil || p.Image().Digest() != frozen.Image().Digest() || target.Partition(0) != nil {
			t.Fatal("the sealed copy is missing, differs, or serves already")
		}
		if !target.does(MoveStep{Kind: StepAdopt, Move: 5}) || target.Partition(0).Epoch() != frozen.Epoch()+1 || frozen.Seq < 3 {
			t.Fatal("it is not adopted in the next epoch")
		}
		for i, first := range answers {
			if again := apply(target, insert(uint64(i+1))); !bytes.Equal(again, first) {
				t.Errorf("the repeat of command %d has another answer", i+1)
			}
		}

		source.does(MoveStep{Kind: StepDrop, Move: 5})
		target = throughSnapshot(t, target)
		for _, late := range []StepKind{StepFreeze, StepPart, StepThaw, StepDiscard} {
			source.does(MoveStep{Kind: late, Move: 5})
			target.does(MoveStep{Kind: late, Move: 5})
			if source.PartitionOrFrozen(0) != nil || target.Partition(0) == nil || target.moves.copy.Load() != nil {
				t.Fatalf("a late step %d has an effect", late)
			}
		}
	}
}

// No input makes the decoder of a step or the state machine panic, and valid input round-trips.
func FuzzMoveStep(f *testing.F) {
	f.Add((&MoveStep{Kind: StepPart, Move: 5, Data: []byte("export")}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		step, err := DecodeMoveStep(b)
		if err != nil {
			return
		}
		if again, err := DecodeMoveStep(step.Encode()); err != nil || !bytes.Equal(again.Encode(), step.Encode()) {
			t.Fatalf("%+v does not read again: %v", step, err)
		}
		h := quietHost(t)
		h.does(*step)
		throughSnapshot(t, h)
	})
}

// A source buffers a limited number of commands, and reports when one is missing.
func TestATapIsBounded(t *testing.T) {
	x := &CommandTap{stream: make([]byte, maxTapBytes+1)}
	x.note(1, []byte("one more"))
	x.note(2, []byte("and another"))
	if b, err := x.Take(); !errors.Is(err, ErrOutrun) || x.stream != nil {
		t.Errorf("%d bytes, %v", len(b), err)
	}
}
