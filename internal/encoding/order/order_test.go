package order_test

import (
	"math"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A mark is found among other numbered fields, and reads back equal.
func TestMarkRoundTrip(t *testing.T) {
	large := order.Stamp{Term: math.MaxUint64, Count: math.MaxUint64, Sub: math.MaxUint64}
	for _, mark := range []order.Mark{
		{Stamp: order.Stamp{Term: 1, Count: 2}},
		{Stamp: large, Prepared: large, Place: order.Place{Txn: math.MaxUint32, Write: math.MaxUint32, Deleted: math.MaxUint32}},
	} {
		if got, ok := order.MarkOf(append(mark.AppendField([]byte{33, 2, 1, 0}), 99, 1, 7)); !ok || got != mark {
			t.Errorf("%+v reads as %+v, %t", mark, got, ok)
		}
	}
	if _, ok := order.MarkOf([]byte{33, 2, 1, 0}); ok {
		t.Error("a label reads as a mark")
	}
}

// Whatever reads as a mark reads the same once it is written again.
func FuzzMarkOf(f *testing.F) {
	f.Add((&order.Mark{Stamp: order.Stamp{Term: 1}, Prepared: order.Stamp{Term: 1, Sub: 3}}).AppendField(nil))
	f.Add([]byte{34, 200})
	f.Fuzz(func(t *testing.T, extra []byte) {
		if mark, ok := order.MarkOf(extra); ok {
			if again, ok := order.MarkOf(mark.AppendField(nil)); !ok || again != mark {
				t.Errorf("%+v reads back as %+v, %t", mark, again, ok)
			}
		}
	})
}
