package order_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

func historyOf(writes ...order.Write) order.History {
	var b []byte
	for i := range writes {
		b = writes[i].Append(b)
	}
	return order.History(b)
}

// A mark carries a history between other numbered fields, and can be passed on without it.
func TestHistoryInAMark(t *testing.T) {
	writes := []order.Write{
		{Number: 1, Kind: order.FromPrevious, Fields: []order.Field{{Name: []byte("a"), Value: bytes.Repeat([]byte("secret"), 50)}, {Name: []byte("b"), Value: []byte{}}}},
		{Number: 300, Kind: order.Removal},
	}
	mark := order.Mark{Stamp: order.Stamp{Term: 1}, Place: order.Place{Txn: 2, Write: 3, Absent: true, History: historyOf(writes...)}, Prepared: order.Stamp{Term: 4}}
	extra := order.AppendInsert(mark.AppendField([]byte{32, 1, 7}))
	if got, ok := order.MarkOf(extra); !ok || got != mark || !reflect.DeepEqual(got.Place.History.Writes(), writes) || !order.IsInsert(extra) {
		t.Errorf("got %+v, %t", got, ok)
	}
	mark.Place.History = ""
	if got, want := order.WithoutHistory(extra), order.AppendInsert(mark.AppendField([]byte{32, 1, 7})); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	long := order.Place{Write: 1, History: order.History(make([]byte, order.MaxHistoryBytes+1))}
	if _, _, ok := order.ReadPlace(long.Append(nil)); ok {
		t.Error("a history above the limit is accepted")
	}
}

// What a history decodes to is encoded and decoded to the same.
func FuzzHistory(f *testing.F) {
	f.Add(string(historyOf(order.Write{Number: 1, Kind: order.FromFinal, Fields: []order.Field{{Name: []byte("a"), Value: []byte{1}}}})))
	f.Fuzz(func(t *testing.T, encoded string) {
		writes := order.History(encoded).Writes()
		if again := historyOf(writes...).Writes(); !reflect.DeepEqual(again, writes) {
			t.Errorf("%+v becomes %+v", writes, again)
		}
	})
}
