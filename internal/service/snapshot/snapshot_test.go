package snapshot

import (
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// sizedCapture is a capture of a given size.
type sizedCapture struct {
	pinned, size int64
	released     atomic.Bool
}

func (c *sizedCapture) Bytes() (pinned, size int64) { return c.pinned, c.size }
func (c *sizedCapture) Release()                    { c.released.Store(true) }

func add(r *Registry[*sizedCapture], c *sizedCapture, tickets ...uint64) error {
	return r.Add(&Request{Cut: tickets[0], Tickets: tickets}, nil, map[space.PartitionID]*sizedCapture{0: c})
}

// A cut lives until its last ticket is released or has expired, and no longer than MaxAge.
func TestACutEndsWithItsTickets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Registry[*sizedCapture]
		shared, abandoned, old := &sizedCapture{}, &sizedCapture{}, &sizedCapture{}
		if err := errors.Join(add(&r, shared, 1, 2), add(&r, abandoned, 3), add(&r, old, 4)); err != nil {
			t.Fatal(err)
		}
		if r.Release(1, 1); shared.released.Load() {
			t.Error("one reader has released the cut of another")
		}
		if r.Release(2); !shared.released.Load() {
			t.Error("the cut outlives its tickets")
		}
		lost, began := "", time.Now()
		for ; lost == ""; _, _, lost = r.Renew(4) {
			if time.Sleep(Lease - time.Second); time.Since(began) > Lease+sweepEvery && !abandoned.released.Load() {
				t.Fatal("a cut outlives the lease of its only ticket")
			}
			if time.Since(began) > 2*MaxAge {
				break
			}
		}
		if age := time.Since(began); age < MaxAge || age > MaxAge+Lease || !old.released.Load() {
			t.Errorf("a cut that is renewed ends after %v: %s", age, lost)
		}
		if r.Release(4); r.timer != nil {
			t.Error("an empty registry has a timer")
		}
	})
}

// At the memory limit the newest cuts are dropped and their readers told why. At the limit of their
// number, the next is refused.
func TestTheLimitsOfARegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Registry[*sizedCapture]
		const size = 4 * SpareBytes
		for i, pinned := range []int64{size, SpareBytes / 2, SpareBytes, 0} {
			if err := add(&r, &sizedCapture{pinned: pinned, size: size}, uint64(i+1)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * sweepEvery)
		for id := uint64(1); id <= 4; id++ {
			if _, _, lost := r.Renew(id); strings.Contains(lost, "memory limit") != (id == 3) {
				t.Errorf("cut %d: %q", id, lost)
			}
		}
		open := 3
		for open <= MaxOpen && add(&r, &sizedCapture{}, uint64(10+open)) == nil {
			open++
		}
		if err := add(&r, &sizedCapture{}, 9); open != MaxOpen || !errors.Is(err, space.ErrFull) {
			t.Errorf("%d cuts are open, and then: %v", open, err)
		}
	})
}

// Every message that decodes is encoded to one that decodes the same.
func FuzzMessages(f *testing.F) {
	txns, entries := []space.TxnID{{Session: 1 << 63, Number: 2}}, []space.Entry{{Key: []byte("k"), Value: []byte("v"), Version: 3, Order: 4}}
	q := &Request{
		Op: OpScan, Ticket: 1, Group: 2, Spaces: []space.ID{3}, Keys: []Key{{4, []byte("k")}}, Partitions: []space.PartitionID{5},
		From: Cursor{6, true, []byte("b")}, Query: Query{7, []byte("t"), []byte("p"), 8, true, true, []byte("s")},
		Cut: 9, Wait: time.Second, Tickets: []uint64{10}, Committed: txns,
	}
	r := &Reply{
		Lost: "l", Ticket: 1, Holders: []Holder{{"m", []space.PartitionID{2}}}, Found: entries, Entries: entries, Partial: []byte("p"), Done: 3, Next: q.From,
		Parts:  []Part{{space.SnapshotInfo{Partition: 1, Position: space.Position{History: space.History{200}, Seq: 2}, Epoch: 3, Clock: 4, Zero: -5, Included: []space.Seq{6}}, [][]byte{{7}}}},
		Member: "m", Quiet: 4, Partitions: q.Partitions, Prepared: txns, Committed: txns,
	}
	if got, err := DecodeRequest(q.Encode()); err != nil || !reflect.DeepEqual(got, q) {
		f.Fatalf("the request is %+v, %v", got, err)
	}
	if got, err := DecodeReply(r.Encode()); err != nil || !reflect.DeepEqual(got, r) {
		f.Fatalf("the reply is %+v, %v", got, err)
	}
	f.Add(q.Encode())
	f.Add(r.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := DecodeRequest(b); err == nil {
			if again, err := DecodeRequest(q.Encode()); err != nil || !reflect.DeepEqual(again, q) {
				t.Errorf("%+v becomes %+v, %v", q, again, err)
			}
		}
		if r, err := DecodeReply(b); err == nil {
			if _, err := DecodeReply(r.Encode()); err != nil {
				t.Errorf("%+v: %v", r, err)
			}
		}
	})
}

// A cut is accepted only if it has every partition, and none twice.
func TestACutCoversEachPartitionOnce(t *testing.T) {
	for _, x := range []struct {
		second []space.PartitionID
		whole  bool
	}{{[]space.PartitionID{1}, true}, {nil, false}, {[]space.PartitionID{2}, false}, {[]space.PartitionID{1, 2}, false}} {
		if err := checkCover([]Holder{{"a", []space.PartitionID{0, 2}}, {"b", x.second}}, 3); (err == nil) != x.whole {
			t.Errorf("with %v on the second member: %v", x.second, err)
		}
	}
}
