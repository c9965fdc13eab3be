// Package wake tells goroutines that something has changed: all of them by a [Bell], one by
// [Signal]. Neither blocks, and neither says what has changed. Loops that look by themselves do so
// together: [OnBeat].
package wake

import (
	"sync"
	"time"
)

// Notifier wakes everybody who waits for something to change. Take the channel
// first, look at the state, then wait.
type Notifier struct {
	mu sync.Mutex
	ch chan struct{}
}

// Changed returns a channel that the next Ring closes.
func (n *Notifier) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

// Notify closes the channel that Heard has returned.
func (n *Notifier) Notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}

// Signal fills a channel of one slot, unless it is full.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// beat is the time between two moments at which loops wake up that have nothing to do.
const beat = 100 * time.Millisecond

// OnBeat returns a pause of up to d, less than a tenth of a second shorter, that ends when other such
// pauses do. What an idle process spends is spent on waking up, however many loops then run.
func OnBeat(d time.Duration) time.Duration {
	if d < beat {
		return d
	}
	return d - time.Duration(time.Now().Add(d).UnixNano())%beat
}
