package resp

import (
	"runtime"
	"sync/atomic"
)

// mannersMaxSkip is the most batches that a connection answers at once before it looks again
// whether others are ready.
const mannersMaxSkip = 255

// manners lets the connections that are ready be served before one writes its replies. So they go
// through the same code one after the other, which finds it in the processor's cache, and then
// through the kernel's; and a client with many connections is woken once for many replies.
//
// Where nobody else is ready that only costs time, so it is tried more and more seldom.
type manners struct {
	skip, left uint8
}

// giveWay counts a batch as served, and returns when its replies are to be written.
func (m *manners) giveWay(served *atomic.Int64) {
	mine := served.Add(1)
	if m.left > 0 {
		m.left--
		return
	}
	runtime.Gosched()
	if served.Load() != mine {
		m.skip = 0
		return
	}
	m.left, m.skip = m.skip, uint8(min(2*int(m.skip)+1, mannersMaxSkip))
}
