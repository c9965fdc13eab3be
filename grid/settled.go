package grid

import (
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
)

// settledPosition is where a watch stands according to the loop over its events: behind
// every event that the loop has dealt with, and behind no other.
type settledPosition struct {
	mu        sync.Mutex
	positions []watchPosition
	// retired is a space that has left the scope with an event that is not settled yet; 0 if
	// none. The settled cursor still names it, or a resumed watch would miss that event.
	retired space.ID
}

// Settled returns the position after the last events that the loop over Events
// is done with. Unlike everything else of a Watcher it may be called by any
// goroutine, for example to note the position of a watch that rests. It may lag
// behind Cursor and never leads to a gap. Empty until every partition is past
// its snapshot.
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

// Abreast reports whether two watchers with the same options have settled the same changes, so
// that either could go on for the other without gap or repetition. That is never so before
// both have had their SnapshotEnd. Their cursors may differ all the same, by changes that are
// for neither. Like Settled it may be called by any goroutine.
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

// Settle notes, from inside the loop over Events, that the loop is done with an
// event, which Settled otherwise learns a little later. A loop that hands its events
// on under a lock, and settles them there, lets others read under the same lock a
// position that is exactly behind what was handed on.
func (w *Watcher) Settle(e *Event) { w.settle(e.Partition) }

// settle notes that the loop is done with all events of one item.
func (w *Watcher) settle(p space.PartitionID) {
	w.settled.mu.Lock()
	defer w.settled.mu.Unlock()
	w.settled.positions[p], w.settled.retired = w.positions[p], 0
}
