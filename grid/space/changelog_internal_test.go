package space

import (
	"bytes"
	"math"
	"math/rand/v2"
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

// Readers at different places, who set each other's bookmarks, get the changes as they were appended,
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
