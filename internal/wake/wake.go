// Package wake tells goroutines that something has changed: all of them by a [Bell], one by
// [Signal]. Neither blocks, and neither says what has changed.
package wake

import (
	"sync"
)

// Bell wakes everybody who waits for something to change. Take the channel
// first, look at the state, then wait.
type Bell struct {
	mu sync.Mutex
	ch chan struct{}
}

// Heard returns a channel that the next Ring closes.
func (b *Bell) Heard() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// Ring closes the channel that Heard has returned.
func (b *Bell) Ring() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// Signal fills a channel of one slot, unless it is full.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
