package resp

import (
	"runtime"
	"sync/atomic"
)

// yieldMaxSkip is the maximum number of batches that a connection answers between two yields.
const yieldMaxSkip = 255

// replyYield yields to other runnable connections before a connection writes its replies. The
// connections then run the handler back to back, and afterwards the kernel's write path, so the
// code stays in the CPU cache. A client with many connections is also woken once for many replies.
//
// A yield only wastes time if no other connection is runnable, so it backs off exponentially in
// that case.
type replyYield struct {
	skip, left uint8
}

// yield counts a batch as served and returns when its replies should be written.
func (y *replyYield) yield(served *atomic.Int64) {
	mine := served.Add(1)
	if y.left > 0 {
		y.left--
		return
	}
	runtime.Gosched()
	if served.Load() != mine {
		y.skip = 0
		return
	}
	y.left, y.skip = y.skip, uint8(min(2*int(y.skip)+1, yieldMaxSkip))
}
