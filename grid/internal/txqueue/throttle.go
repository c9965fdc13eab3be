package txqueue

import "time"

const (
	// A queue cannot see the queues of other handles, which can commit only while it leaves the entry
	// alone. So it runs in time slices: after sliceBatches times the duration of a batch without a
	// conflict, it pauses for pauseBatches times that duration. minTimeSlice and minSlicePause are the
	// lower bounds for short batches.
	sliceBatches  = 12
	pauseBatches  = 3
	minTimeSlice  = 100 * time.Millisecond
	minSlicePause = 10 * time.Millisecond
	// minConflictPause is the shortest pause after a batch lost a conflict.
	minConflictPause = 100 * time.Microsecond

	// Readers of an entry do not conflict with each other. A queue ends when it has had only readers
	// for readersTime, unless its batches have at least manyReaders, in which case queueing costs them
	// nothing.
	readersTime = 100 * time.Millisecond
	manyReaders = 64
)

// txThrottle decides when a queue pauses for other handles and when it ends. The caller supplies
// the time.
type txThrottle struct {
	sliceStart time.Time // start of the current run without pauses or conflicts
	lastUseful time.Time // when a batch last had a write or many readers
	// yieldUntil is set when a time slice ends. Until then, the queue takes a full pause after a
	// conflict, to let other handles go first.
	yieldUntil time.Time
}

func newTxThrottle(now time.Time) txThrottle { return txThrottle{sliceStart: now, lastUseful: now} }

// after returns roughly how long to pause after a batch, and false if the queue should end.
func (p *txThrottle) after(end txBatchResult, began, now time.Time) (pause time.Duration, goesOn bool) {
	took := now.Sub(began)
	slice, slicePause := max(sliceBatches*took, minTimeSlice), max(pauseBatches*took, minSlicePause)
	if end.wrote || end.calls >= manyReaders {
		p.lastUseful = now
	}
	switch {
	case now.Sub(p.lastUseful) >= readersTime:
		return 0, false
	case end.conflicted && now.Before(p.yieldUntil):
		pause = slicePause
	case end.conflicted:
		// The pause lets its callers requeue, and desynchronizes it from the winner of the conflict.
		pause = min(max(took/2, minConflictPause), minTimeSlice)
	case now.Sub(p.sliceStart) >= slice:
		pause, p.yieldUntil = slicePause, now.Add(2*slice)
	default:
		if end.wrote {
			p.yieldUntil = time.Time{} // no other handle used the pause
		}
		return 0, true
	}
	p.sliceStart = now.Add(pause)
	return pause, true
}
