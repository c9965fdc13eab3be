package handle

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// errSpaceDropped ends the streams of a watch whose only space is gone from every partition.
var errSpaceDropped = errors.New("grid: the watched space was dropped")

// noteDrop records that a partition has dropped a space, and reports whether that is news: a
// member repeats the drop when a stream of one space reconnects.
func (w *Watcher) noteDrop(p space.PartitionID, id space.ID) bool {
	if w.req.Space != 0 {
		if w.droppedIn == nil {
			w.droppedIn = map[space.PartitionID]bool{}
		}
		repeated := w.droppedIn[p]
		w.droppedIn[p] = true
		return !repeated
	}
	w.settled.mu.Lock()
	defer w.settled.mu.Unlock()
	if w.scope.dropped(id, p, len(w.req.From)) {
		w.settled.retired = id
	}
	return true
}

// onlySpaceGone reports whether the watch follows one space and has seen its drop, and thus
// every change before it, in all partitions.
func (w *Watcher) onlySpaceGone() bool {
	return w.droppedIn != nil && len(w.droppedIn) == len(w.req.From)
}

// droppedError returns the error that ends a watch of one space. It first refreshes the
// handle's definitions, so that a new watch of the name does not get the old space again.
func (w *Watcher) droppedError(ctx context.Context) error {
	_ = w.h.Router.Agree(ctx) // if this fails, the next watch ends the same way
	return &space.Error{
		Code:   space.CodeNoSpace,
		Detail: fmt.Sprintf("space %q was dropped, with all its entries", w.scope.onlyName()),
		Hint:   "discard what you have of it; if it is created again, start a new watch with a snapshot",
	}
}
