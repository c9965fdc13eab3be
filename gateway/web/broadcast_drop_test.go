package web

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// Subscriptions that share a watch are each told when their space is dropped.
func TestListenersHearOfADrop(t *testing.T) {
	h := newBroadcastFixture(t, openGrid(t), SocketLimits{Batch: time.Millisecond, CursorEvery: time.Millisecond})
	def, err := h.g.CreateSpace(t.Context(), space.Definition{Name: "w"})
	accesstest.Must(t, err)
	var guests []*testSubscriber
	for range minBroadcastSubscribers {
		x := h.enter("", `"credit":100000,"space":"w"`) // the last name counts
		for x.read().T != "snapshot_end" {
			continue
		}
		guests = append(guests, x)
	}
	for i := 0; h.listeners() != minBroadcastSubscribers; i++ {
		key, err := grid.Key(i)
		accesstest.Must(t, err)
		b := h.g.NewBatch()
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: key, Value: key})
		accesstest.Must(t, h.g.Run(t.Context(), b))
		for _, x := range guests {
			x.await([]string{string(key)})
		}
	}
	accesstest.Must(t, h.g.DropSpace(t.Context(), "w"))
	deadline := time.Now().Add(time.Minute)
	for _, x := range guests {
		for m := x.read(); m.Code != codeNoSpace.ID; m = x.read() {
			if m.T != "mark" || time.Now().After(deadline) {
				t.Fatalf("%+v", m)
			}
		}
	}
}
