package grid

import "time"

const (
	// A line cannot see those of other handles, which get through only while it leaves the entry alone.
	// So when nobody has come in between for sliceBatches times as long as a row takes, it rests for
	// pauseBatches times as long. For short rows it is minTimeSlice and minSlicePause.
	sliceBatches  = 12
	pauseBatches  = 3
	minTimeSlice  = 100 * time.Millisecond
	minSlicePause = 10 * time.Millisecond
	// minConflictPause is the shortest pause of a line that was beaten.
	minConflictPause = 100 * time.Microsecond

	// Those who only read an entry are not in each other's way. A line ends when it has had nothing else
	// for readersTime, unless so many share each row that they lose nothing by it.
	readersTime = 100 * time.Millisecond
	manyReaders = 64
)

// txThrottle decides when a line of transactions goes on. It has no clock of its own.
type txThrottle struct {
	sliceStart time.Time // since when nobody has come in between
	lastUseful time.Time // when the line last was
	// yieldUntil is until when it lets others go first, because its stint has just ended.
	yieldUntil time.Time
}

func newTxThrottle(now time.Time) txThrottle { return txThrottle{sliceStart: now, lastUseful: now} }

// after returns about how long to pause after a row, and false if the line is to end.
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
		// Its callers come back meanwhile, and it gets out of step with whoever was quicker.
		pause = min(max(took/2, minConflictPause), minTimeSlice)
	case now.Sub(p.sliceStart) >= slice:
		pause, p.yieldUntil = slicePause, now.Add(2*slice)
	default:
		if end.wrote {
			p.yieldUntil = time.Time{} // nobody has used its rest
		}
		return 0, true
	}
	p.sliceStart = now.Add(pause)
	return pause, true
}
