package resp

import (
	"runtime"
	"sync/atomic"
)

// yieldMaxSkip is the most batches that a connection answers at once before it looks again
// whether others are ready.
const yieldMaxSkip = 255

// replyYield lets the connections that are ready be served before one writes its replies. So they go
// through the same code one after the other, which finds it in the processor's cache, and then
// through the kernel's; and a client with many connections is woken once for many replies.
//
// Where nobody else is ready that only costs time, so it is tried more and more seldom.
type replyYield struct {
	skip, left uint8
}

// yield counts a batch as served, and returns when its replies are to be written.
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
