package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

func quietHost(t *testing.T, partitions ...*space.Partition) *groupFSM {
	h := newGroupFSM(1, func([]space.PartitionID) {}, func() {}, func(space.PartitionID, []space.Grant) {})
	h.moves.changed, h.end = func(space.PartitionID) {}, func(err error) { t.Error(err) }
	for _, p := range partitions {
		h.all()[p.ID()] = newHostedPartition(p)
	}
	t.Cleanup(func() { h.moves.copy.Load().close() })
	return h
}

// throughSnapshot returns a replica that has nothing but a snapshot of h.
func throughSnapshot(t *testing.T, h *groupFSM) *groupFSM {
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

func (h *groupFSM) does(s moveStep) bool {
	return h.Apply(0, [][]byte{appendCommand(nil, groupItself, 0, s.encode())})[0][0] == stepDone
}

// A copy may be split anywhere, each part may be duplicated, and either group may be restored from
// a snapshot at any step. The target ends with the source's state, including its deduplication
// records.
func TestACopyOutlastsSnapshotsAndRepeats(t *testing.T) {
	history := space.History{1}
	apply := func(h *groupFSM, c space.Command) []byte {
		return h.Apply(0, [][]byte{appendCommand(nil, 0, space.Time(c.Sequence), c.Append(nil))})[0]
	}
	insert := func(i uint64) space.Command {
		return space.Command{History: history, Session: 1, Sequence: i, Deadline: space.Time(time.Minute), Ops: []space.Op{
			{Code: space.OpWrite, Mode: space.ModeInsert, Space: 1, Key: fmt.Append(nil, i), Value: make([]byte, 20*i)},
		}}
	}
	for _, cut := range []int{7, 100, 1 << 20} {
		source, target, tapped := quietHost(t, space.New(0, history)), quietHost(t), &commandTap{}
		apply(source, space.DefineCommand(&space.Definition{ID: 1, Name: "s", Shape: space.ShapeAny}))
		answers := [][]byte{apply(source, insert(1))}
		var stream bytes.Buffer
		source.partition(0).Image().Export(&stream)
		source.moves.tap.Store(tapped)
		answers = append(answers, apply(source, insert(2)), apply(source, insert(3)))
		source.does(moveStep{kind: stepFreeze, move: 5, clock: 99})
		source = throughSnapshot(t, source)
		if apply(source, insert(4)) != nil || apply(source, space.EpochCommand(1)) != nil {
			t.Fatal("a frozen partition takes commands")
		}
		rest, _ := tapped.take()
		stream.Write(rest)

		frozen := source.moves.frozen.Load()
		target.does(moveStep{kind: stepPart, move: 5, attempt: 1, data: stream.Bytes()[:30]}) // of a leader that has died
		step := moveStep{move: 5, attempt: 2, seq: frozen.seq, clock: frozen.clock}
		for part := range slices.Chunk(stream.Bytes(), cut) {
			if step.kind, step.data = stepSeal, nil; target.does(step) {
				t.Fatalf("sealed after %d of %d bytes", step.offset, stream.Len())
			}
			step.kind, step.data = stepPart, part
			for range 2 {
				if !target.does(step) || target.does(moveStep{kind: stepPart, move: 5, attempt: 1, data: part}) {
					t.Fatalf("at %d a part is refused, or one of the earlier attempt is taken", step.offset)
				}
				target = throughSnapshot(t, target)
			}
			step.offset += uint64(len(part))
		}
		step.kind, step.data = stepSeal, nil
		target.does(step)
		target = throughSnapshot(t, target)
		if p := target.moves.sealed.Load(); p == nil || p.Image().Digest() != frozen.Image().Digest() || target.partition(0) != nil {
			t.Fatal("the sealed copy is missing, differs, or serves already")
		}
		if !target.does(moveStep{kind: stepAdopt, move: 5}) || target.partition(0).Epoch() != frozen.Epoch()+1 || frozen.seq < 3 {
			t.Fatal("it is not adopted in the next epoch")
		}
		for i, first := range answers {
			if again := apply(target, insert(uint64(i+1))); !bytes.Equal(again, first) {
				t.Errorf("the repeat of command %d has another answer", i+1)
			}
		}

		source.does(moveStep{kind: stepDrop, move: 5})
		target = throughSnapshot(t, target)
		for _, late := range []stepKind{stepFreeze, stepPart, stepThaw, stepDiscard} {
			source.does(moveStep{kind: late, move: 5})
			target.does(moveStep{kind: late, move: 5})
			if source.partitionOrFrozen(0) != nil || target.partition(0) == nil || target.moves.copy.Load() != nil {
				t.Fatalf("a late step %d has an effect", late)
			}
		}
	}
}

// No input makes the decoder of a step or an arrival request panic, and valid input round-trips.
func FuzzArrival(f *testing.F) {
	f.Add((&arrivalRequest{group: 2, move: 5, step: &moveStep{kind: stepPart, move: 5, data: []byte("export")}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := decodeArrival(b)
		if err != nil {
			return
		}
		if again, err := decodeArrival(q.encode()); err != nil || !bytes.Equal(again.encode(), q.encode()) {
			t.Fatalf("%+v does not read again: %v", q, err)
		}
		if h := quietHost(t); q.step != nil {
			h.does(*q.step)
			throughSnapshot(t, h)
		}
	})
}

// A source buffers a limited number of commands, and reports when one is missing.
func TestATapIsBounded(t *testing.T) {
	x := &commandTap{stream: make([]byte, maxTapBytes+1)}
	x.note(1, []byte("one more"))
	x.note(2, []byte("and another"))
	if b, err := x.take(); !errors.Is(err, errOutrun) || x.stream != nil {
		t.Errorf("%d bytes, %v", len(b), err)
	}
}
