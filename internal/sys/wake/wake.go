// Package wake notifies goroutines of a change: [Notifier] wakes all waiters, and [Signal] wakes
// one. Neither blocks or carries data. [OnBeat] aligns the timers of polling loops, so that they
// wake up together.
package wake

import (
	"sync"
	"time"
)

// Notifier broadcasts a change to all waiting goroutines, like a condition variable that works in a
// select. To avoid a lost wakeup, call Changed first, then check the state, then wait on the
// channel. The zero value is ready for use.
type Notifier struct {
	mu sync.Mutex
	ch chan struct{}
}

// Changed returns a channel that the next Notify closes.
func (n *Notifier) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

// Notify wakes all waiters by closing the channel that Changed returned.
func (n *Notifier) Notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}

// Signal sends on a channel of capacity 1 without blocking. It does nothing if a signal is pending.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// beat is the interval to which the wakeups of idle loops are aligned.
const beat = 100 * time.Millisecond

// OnBeat shortens the delay d by less than 100 ms, so that it ends together with other such delays
// (timer coalescing). A delay under 100 ms is unchanged. The CPU cost of an idle process depends on
// how often it wakes up, not on how many loops then run.
func OnBeat(d time.Duration) time.Duration {
	if d < beat {
		return d
	}
	return d - time.Duration(time.Now().Add(d).UnixNano())%beat
}
