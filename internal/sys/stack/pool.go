package stack

import (
	"sync"
	"time"
)

const (
	// minBusy is how many functions have to be running for their goroutines to wait for the next ones. With fewer,
	// waking an idle process to end them would cost more than it saves.
	minBusy = 8
	// idleTime is how long they wait at most.
	idleTime = time.Second
)

// Pool runs each function on a goroutine of its own, and reuses the goroutines under load: starting one and growing its
// stack is expensive beside a small request. The zero value is ready.
type Pool struct {
	wg sync.WaitGroup

	mu struct {
		sync.Mutex
		busy   int
		idle   []chan func() // of the goroutines that wait; one slot each
		timer  *time.Timer   // ends them; nil if they do not wait
		closed bool
	}
}

// Go runs f, and does not block.
func (p *Pool) Go(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.busy++; p.mu.busy >= minBusy && p.mu.timer == nil && !p.mu.closed {
		p.mu.timer = time.AfterFunc(idleTime, p.endIdle)
	}
	if last := len(p.mu.idle) - 1; last >= 0 {
		p.mu.idle[last] <- f
		p.mu.idle = p.mu.idle[:last]
		return
	}
	p.wg.Go(func() { p.run(f) })
}

func (p *Pool) run(f func()) {
	Reserve()
	var next chan func()
	for ; f != nil; f = <-next {
		f()
		if next = p.rest(next); next == nil {
			return
		}
	}
}

// rest notes that a goroutine is done. It returns where that waits for the next function, which is own
// if it has one, or nil if it is to end.
func (p *Pool) rest(own chan func()) chan func() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.busy--; p.mu.timer == nil {
		return nil
	}
	if own == nil {
		own = make(chan func(), 1)
	}
	p.mu.idle = append(p.mu.idle, own)
	return own
}

// endIdle ends the goroutines that wait, and the others when they are done.
func (p *Pool) endIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.timer != nil {
		p.mu.timer.Stop()
	}
	for _, next := range p.mu.idle {
		close(next)
	}
	p.mu.idle, p.mu.timer = nil, nil
}

// Close stops the reuse of goroutines. It does not block, and Go still works.
func (p *Pool) Close() {
	p.mu.Lock()
	p.mu.closed = true
	p.mu.Unlock()
	p.endIdle()
}

// Wait closes the pool, and blocks until all functions have returned. Go must not be called any more.
func (p *Pool) Wait() {
	p.Close()
	p.wg.Wait()
}
