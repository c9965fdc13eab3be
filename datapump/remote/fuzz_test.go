package remote

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// form decodes a body and encodes what it has read.
type form func(b []byte) ([]byte, error)

// canonical checks that what is read, whatever bytes it is read from, encodes to a
// form that is read as the same.
func canonical(t *testing.T, again form, b []byte) {
	once, err := again(b)
	if err != nil {
		return
	}
	if twice, err := again(once); err != nil || !bytes.Equal(once, twice) {
		t.Fatalf("%x is read as %x, and that as %x, %v", b, once, twice, err)
	}
}

// requests are what a server reads.
var requests = []form{
	func(b []byte) ([]byte, error) {
		g, err := parseGreeting(b)
		return encodeGreeting(version, &g), err
	},
	func(b []byte) ([]byte, error) {
		p := wire.NewParser(b)
		to := parseTarget(p)
		return appendTarget(nil, &to), p.End()
	},
	func(b []byte) ([]byte, error) {
		batch, err := parseBatch(b)
		if err != nil {
			return nil, err
		}
		return appendBatch(nil, batch), nil
	},
	func(b []byte) ([]byte, error) {
		def, entries, err := parseStep(wire.NewParser(b))
		return appendStep(nil, &def, entries), err
	},
	func(b []byte) ([]byte, error) {
		p := wire.NewParser(b)
		letters := parseLetters(p)
		return appendLetters(nil, letters), p.End()
	},
}

// answers are what a pump's end reads.
var answers = []form{
	func(b []byte) ([]byte, error) {
		s, err := parseStanding(b)
		return appendStanding(nil, &s), err
	},
	func(b []byte) ([]byte, error) {
		l, err := parseItem(b)
		return appendItem(nil, &l), err
	},
	func(b []byte) ([]byte, error) {
		p := wire.NewParser(b)
		e := wire.Error{Code: uint16(p.Byte()), Message: p.String(100), Detail: p.Bytes(100)}
		if err := p.End(); err != nil {
			return nil, err
		}
		said, _ := errors.AsType[*wire.Error](toWire(fromWire(&e)))
		return wire.AppendBytes(wire.AppendString([]byte{byte(said.Code)}, said.Message), said.Detail), nil
	},
	func(b []byte) ([]byte, error) {
		err := parsePartly(b)
		if partly, ok := errors.AsType[*datapump.PartlyRefusedError](err); ok {
			return appendPartly(nil, partly), nil
		}
		return nil, err
	},
}

// A member of another release is told so, whatever the rest of its handshake looks like.
func TestOtherVersion(t *testing.T) {
	if _, err := parseGreeting([]byte{version + 1, 0xff}); err == nil || !strings.Contains(err.Error(), "run the same release") {
		t.Errorf("it is told %v", err)
	}
}

func exampleSection() datapump.Section {
	src := sinktest.NewSource(3, space.History{1, 2})
	src.Define(1)
	src.Put(1, "a", "1")
	src.Put(1, "b", "2")
	s := src.Section(0, src.Last())
	last := s.Changes[2]
	s.Dead = []datapump.DeadLetter{{Seq: last.Seq, Reason: "no", Space: 1, Key: last.Key, Change: last.Append(nil), At: time.Unix(1, 2)}}
	s.Changes, s.Folded, s.Settled = s.Changes[:2], true, 7
	return s
}

// Whatever bytes a client sends, they are refused, or read in one way only.
func FuzzRequest(f *testing.F) {
	s := exampleSection()
	f.Add(uint8(0), encodeGreeting(version, &Greeting{Cluster: "c", Member: "m1", Sink: "s", Partitions: 256, Content: "a, b"}))
	f.Add(uint8(1), appendTarget(nil, &datapump.Target{Fence: datapump.Fence{Partition: 3, History: space.History{1}, Epoch: 4}, Seq: 9, Clock: 5}))
	f.Add(uint8(2), appendBatch(nil, &datapump.Batch{Sections: []datapump.Section{s, {Partition: 9, History: space.History{4}}}}))
	f.Add(uint8(3), appendStep(nil, &space.Definition{ID: 1, Name: "a"}, []space.Entry{{Key: []byte("k"), Value: []byte("v"), Version: 3, Order: 1}}))
	f.Add(uint8(4), appendLetters(nil, s.Dead))
	f.Fuzz(func(t *testing.T, which uint8, b []byte) { canonical(t, requests[int(which)%len(requests)], b) })
}

// Whatever bytes a server answers with, they are refused, or read in one way only.
func FuzzAnswer(f *testing.F) {
	s := exampleSection()
	f.Add(uint8(0), appendStanding(nil, &datapump.Standing{Seq: 4, Held: []datapump.HeldKey{{Space: 1, Key: []byte("k"), First: 2}}, Settled: 1, Letters: 1}))
	f.Add(uint8(1), appendItem(nil, &datapump.Letter{Partition: 3, DeadLetter: s.Dead[0]}))
	for _, err := range []error{
		fmt.Errorf("%w: epoch 3", datapump.ErrFenced),
		&datapump.PartitionError{Partition: 3, Err: &datapump.RefusedError{Partition: 3, Seq: 4, Err: errors.New("no")}},
		&datapump.ForeignError{Partition: 3, Stored: space.Position{Seq: 1}}, &datapump.GapError{Partition: 3, Has: 1, After: 2},
	} {
		said, _ := errors.AsType[*wire.Error](toWire(err))
		f.Add(uint8(2), wire.AppendBytes(wire.AppendString([]byte{byte(said.Code)}, said.Message), said.Detail))
	}
	f.Add(uint8(3), appendPartly(nil, &datapump.PartlyRefusedError{Refused: []*datapump.RefusedError{{Partition: 3, Seq: 4, Depends: true, Err: errors.New("no")}}}))
	f.Fuzz(func(t *testing.T, which uint8, b []byte) { canonical(t, answers[int(which)%len(answers)], b) })
}
