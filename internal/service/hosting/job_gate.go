package hosting

import (
	"context"
	"sync"
)

// JobGate lets one job run alone among the jobs of all queues in a process. It is a readers-writer lock whose
// writer is a reader first: a job learns that it must run alone only once it has been claimed.
//
// Every request for jobs and every claimed job is inside the gate. While a job waits to be alone, no new request
// enters, so the wait is limited by the timeouts of the jobs that are running. The zero value is an open gate.
type JobGate struct {
	mu     sync.Mutex
	inside int
	// reopened is not nil while a job has the gate reserved, and is closed when that ends. drained is not nil
	// until the job is alone.
	reopened, drained chan struct{}
}

// EnterWhenOpen blocks while the gate is reserved, and enters it. It returns false if ctx ends first.
func (g *JobGate) EnterWhenOpen(ctx context.Context) bool {
	for {
		g.mu.Lock()
		reopened := g.reopened
		if reopened == nil {
			g.inside++
		}
		g.mu.Unlock()
		if reopened == nil {
			return true
		}
		select {
		case <-reopened:
		case <-ctx.Done():
			return false
		}
	}
}

// Enter admits a job that has been claimed already. It returns false if another job is running alone.
func (g *JobGate) Enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reopened != nil && g.drained == nil {
		return false
	}
	g.inside++
	return true
}

// Leave ends what EnterWhenOpen or Enter has begun.
func (g *JobGate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	g.signalLocked()
}

// Reserve closes the gate for a job that is inside. It returns a channel that is closed when all others have left, or
// nil if another job has the gate reserved. Otherwise the job must call Reopen before it leaves.
func (g *JobGate) Reserve() (alone <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reopened != nil {
		return nil
	}
	g.reopened, g.drained = make(chan struct{}), make(chan struct{})
	alone = g.drained
	g.signalLocked()
	return alone
}

// Reopen ends a reservation.
func (g *JobGate) Reopen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.reopened)
	g.reopened, g.drained = nil, nil
}

func (g *JobGate) signalLocked() {
	if g.drained != nil && g.inside == 1 {
		close(g.drained)
		g.drained = nil
	}
}
