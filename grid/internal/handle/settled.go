package handle

import (
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
)

// settledPosition is a watch's acknowledged position: after every event that the event loop has
// finished with, and after no other.
type settledPosition struct {
	mu        sync.Mutex
	positions []watchPosition
	// retired is a space that has left the scope with an event that is not settled yet; 0 if
	// none. The settled cursor still names it, or a resumed watch would miss that event.
	retired space.ID
}

// Settled returns the position after the last events that the loop over Events has finished with.
// Any goroutine may call it, for example to checkpoint an idle watch. It may lag behind Cursor, but
// resuming from it never skips an event. It is empty until every partition has finished its
// snapshot.
func (w *Watcher) Settled() Cursor {
	w.settled.mu.Lock()
	defer w.settled.mu.Unlock()
	ids := w.scope.ids()
	if id := w.settled.retired; id != 0 {
		if at, listed := slices.BinarySearch(ids, id); !listed {
			ids = slices.Insert(ids, at, id)
		}
	}
	return w.cursor(ids, w.settled.positions)
}

// Abreast reports whether two watchers with the same options have settled the same changes, so that
// either could take over from the other without gaps or duplicates. It is false until both have had
// their SnapshotEnd. Their cursors may still differ, by changes that concern neither. Any goroutine
// may call it.
func (w *Watcher) Abreast(other *Watcher) bool {
	if !slices.Equal(w.scope.ids(), other.scope.ids()) {
		return false
	}
	w.settled.mu.Lock()
	ours := slices.Clone(w.settled.positions)
	w.settled.mu.Unlock()
	other.settled.mu.Lock()
	defer other.settled.mu.Unlock()
	return slices.EqualFunc(ours, other.settled.positions, func(a, b watchPosition) bool {
		return a.ready && b.ready && a.at.History == b.at.History && max(a.last, b.last) <= min(a.at.Seq, b.at.Seq)
	})
}

// Settle acknowledges an event from inside the loop over Events. Without it, Settled advances
// slightly later. If a loop forwards and settles its events under a lock, other goroutines can take
// that lock and read a position that is exactly after the forwarded events.
func (w *Watcher) Settle(e *Event) { w.settle(e.Partition) }

// settle records that the loop has finished with all events of one item.
func (w *Watcher) settle(p space.PartitionID) {
	w.settled.mu.Lock()
	defer w.settled.mu.Unlock()
	w.settled.positions[p], w.settled.retired = w.positions[p], 0
}
