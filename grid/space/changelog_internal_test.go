package space

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// A frame is written in place if frameMargin says that it fits.
func TestNoFrameExceedsItsMargin(t *testing.T) {
	long := make([]byte, 1<<21)
	c := Change{
		Seq: math.MaxUint64, Space: ^ID(0), Previous: math.MaxUint64, Order: math.MaxUint64, Deadline: -1, At: -1, More: -1, Attempts: -1,
		Txn: TxnID{Session: math.MaxUint64, Number: math.MaxUint64}, Key: long, Value: long, Before: long, Extra: long,
	}
	if beside := len(c.Append(nil)) + frameHeader - 4*len(long); beside > frameMargin {
		t.Errorf("a frame takes %d bytes beside key, values and numbered fields", beside)
	}
}

// Readers at different places get the changes as they were appended,
// whatever their size and wherever the changelog was trimmed.
func TestReadersAtAnyPlaceGetWhatWasAppended(t *testing.T) {
	draw := rand.New(rand.NewPCG(1, 2))
	l, values, floor := newChangelog(0), [][]byte{nil}, Seq(0)
	for range 4000 {
		value := bytes.Repeat([]byte{byte(len(values))}, draw.IntN(1<<draw.IntN(18)))
		l.append(&Change{Seq: Seq(len(values)), Op: Written, Key: []byte("k"), Value: value})
		l.publish()
		values = append(values, value)
		after := l.Last() - 1 - Seq(draw.IntN(min(int(l.Last()-floor), 40)))
		changes, err := l.Read(nil, after, 1+draw.IntN(100_000))
		if err != nil || len(changes) == 0 {
			t.Fatalf("after %d: %d changes, %v", after, len(changes), err)
		}
		for i, c := range changes {
			if c.Seq != after+1+Seq(i) || !bytes.Equal(c.Value, values[c.Seq]) {
				t.Fatalf("after %d: change %d is %d, of %d bytes", after, i, c.Seq, len(c.Value))
			}
		}
		if draw.IntN(200) == 0 {
			floor = max(floor, l.Last()-Seq(draw.IntN(3)))
			l.trim(floor)
		}
	}
}

// Entries that change again and again are in memory about once for each change. Readers get every change
// whole, also from spilled chunks, and it counts with all of its bytes.
func TestChangesOfOneEntryShareTheirValues(t *testing.T) {
	draw := rand.New(rand.NewPCG(3, 4))
	l := newChangelog(0)
	var last [3]Change
	var appended [][]byte
	size := 0
	for seq := range Seq(5000) {
		of := &last[draw.IntN(len(last))]
		c := Change{Seq: seq + 1, Op: Updated, Kind: KindFields, Key: []byte("k"), Previous: of.Seq, Before: of.Value, Attempts: draw.IntN(2)}
		c.Value = fmt.Appendf(nil, "%*d", draw.IntN(1200), seq)
		switch draw.IntN(100) {
		case 0:
			c.Before = bytes.Repeat([]byte("other"), 20)
		case 1:
			c.Txn, c.Value = TxnID{Session: 1, Number: 2}, nil
		}
		l.append(&c)
		*of, appended = c, append(appended, c.Append(nil))
		size += len(appended[seq]) + frameHeader
	}
	l.publish()
	kept := 0
	moved, err := l.Spill(math.MaxInt64, func(chunk []byte) (func() ([]byte, error), error) {
		kept, chunk = kept+len(chunk), bytes.Clone(chunk)
		return func() ([]byte, error) { return chunk, nil }, nil
	})
	if err != nil || l.Bytes() != int64(size) || moved != l.Bytes()-l.Memory() || kept > size*2/3 {
		t.Errorf("changes of %d bytes count for %d, and %d of them were spilled as %d: %v", size, l.Bytes(), moved, kept, err)
	}
	const limit = 10_000
	for after := Seq(0); after < l.Last(); {
		changes, err := l.Read(nil, after, limit)
		if err != nil {
			t.Fatal(err)
		}
		read := 0
		for _, c := range changes {
			if !bytes.Equal(c.Append(nil), appended[after]) || read >= limit {
				t.Fatalf("change %d, after %d bytes, is %+v", after+1, read, c)
			}
			read, after = read+len(appended[after])+frameHeader, after+1
		}
	}
}

// A reader of one space gets that space's changes and no others, and is never left between two of them in a command.
func TestAReaderOfOneSpaceGetsItsChanges(t *testing.T) {
	draw := rand.New(rand.NewPCG(7, 8))
	l, want := newChangelog(0), []Seq(nil)
	for range 2000 {
		for more := draw.IntN(5); more >= 0; more-- {
			c := Change{Seq: l.next, Op: Written, Space: ID(1 + draw.IntN(3)), Key: []byte("k"), Value: make([]byte, draw.IntN(300)), More: more}
			if l.append(&c); c.Space == 2 {
				want = append(want, c.Seq)
			}
		}
	}
	l.publish()

	var got []Seq
	for after := Seq(0); after < l.Last(); {
		changes, passed, err := l.readSpace(nil, 2, after, l.Last(), 1+draw.IntN(20_000))
		if err != nil || passed <= after {
			t.Fatalf("after %d: passed %d, %v", after, passed, err)
		}
		for _, c := range changes {
			if got = append(got, c.Seq); c.Seq+Seq(c.More) > passed {
				t.Fatalf("stopped at %d, in the command of change %d", passed, c.Seq)
			}
		}
		after = passed
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %d changes, want %d", len(got), len(want))
	}
	if changes, passed, err := l.readSpace(nil, 2, 0, want[0], 1<<20); len(changes) != 1 || passed != want[0] || err != nil {
		t.Errorf("up to the first change: %d changes, passed %d, %v", len(changes), passed, err)
	}
}
