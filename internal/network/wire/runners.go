package wire

import (
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

const (
	// crowdFrom is how many requests of one connection have to be in progress for their goroutines to
	// wait for the next ones. With fewer, waking a member to end them would cost more than it saves.
	crowdFrom = 8
	// spareTime is how long they wait at most.
	spareTime = time.Second
)

// runners are the goroutines that serve the requests of one connection. Each request has one to
// itself. In a crowd they are used again: making one and growing its stack is dear beside a small
// request. The zero value is ready.
type runners struct {
	wg sync.WaitGroup

	mu struct {
		sync.Mutex
		busy  int
		spare []chan func() // of those that wait; one slot each
		timer *time.Timer   // that ends them; nil: they do not wait
	}
}

// start has a request served, and does not block.
func (r *runners) start(serve func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.busy++; r.mu.busy >= crowdFrom && r.mu.timer == nil {
		r.mu.timer = time.AfterFunc(spareTime, r.dismiss)
	}
	if last := len(r.mu.spare) - 1; last >= 0 {
		r.mu.spare[last] <- serve
		r.mu.spare = r.mu.spare[:last]
		return
	}
	r.wg.Go(func() { r.run(serve) })
}

func (r *runners) run(serve func()) {
	stack.Reserve()
	var next chan func()
	for ; serve != nil; serve = <-next {
		serve()
		if next = r.rest(next); next == nil {
			return
		}
	}
}

// rest notes that a goroutine is done. It returns where that waits for the next request, which is own
// if it has one, or nil if it is to end.
func (r *runners) rest(own chan func()) chan func() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.busy--; r.mu.timer == nil {
		return nil
	}
	if own == nil {
		own = make(chan func(), 1)
	}
	r.mu.spare = append(r.mu.spare, own)
	return own
}

// dismiss ends the goroutines that wait, and the others when they are done.
func (r *runners) dismiss() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.timer != nil {
		r.mu.timer.Stop()
	}
	for _, next := range r.mu.spare {
		close(next)
	}
	r.mu.spare, r.mu.timer = nil, nil
}

// wait returns when all have ended. start must not be called any more.
func (r *runners) wait() {
	r.dismiss()
	r.wg.Wait()
}
