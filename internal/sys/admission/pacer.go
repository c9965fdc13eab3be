package admission

import (
	"container/list"
	"runtime"
	"sync"
	"time"
)

const (
	// paceDelay is the scheduler's delay from which connections are paced even if there is no limit yet.
	paceDelay = 25 * time.Millisecond
	// staleTurns is how many requests that are too old to be admitted get their turn, and so their refusal, for each
	// new one while the gate sheds load.
	staleTurns = 4
)

// readPacer lets one connection at a time go on with what it has read, once for each round of the scheduler. Even to
// parse and refuse requests takes processor time, and Go's scheduler has no priorities. So the connections wait here,
// and the run queue stays short for raft and for admitted requests. The zero value is free.
type readPacer struct {
	mu      sync.Mutex
	busy    bool
	stale   int       // turns since a new request had one
	waiters list.List // of pacedRead, oldest first
}

type pacedRead struct {
	turn  chan struct{}
	since time.Time
}

// pass blocks until it is the caller's turn. since is when it began to wait, or zero to go first. With newestFirst the
// turn then goes to the newest waiter, except for the turns of stale ones.
func (p *readPacer) pass(since time.Time, newestFirst bool) {
	var turn chan struct{}
	p.mu.Lock()
	if p.busy {
		turn = make(chan struct{})
		if element := p.waiters.PushBack(pacedRead{turn, since}); since.IsZero() {
			p.waiters.MoveToFront(element)
		}
	}
	p.busy = true
	p.mu.Unlock()
	if turn != nil {
		<-turn
	}
	runtime.Gosched()
	p.handOn(newestFirst)
}

// handOn gives the turn to the next waiter.
func (p *readPacer) handOn(newestFirst bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.waiters.Front()
	if p.busy = next != nil; !p.busy {
		return
	}
	if since := next.Value.(pacedRead).since; newestFirst && !since.IsZero() {
		if p.stale++; p.stale > staleTurns || time.Since(since) <= maxAge {
			next, p.stale = p.waiters.Back(), 0
		}
	}
	close(p.waiters.Remove(next).(pacedRead).turn)
}

// oldest returns for how long the oldest request has waited, or 0.
func (p *readPacer) oldest(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := p.waiters.Front(); e != nil; e = e.Next() {
		if since := e.Value.(pacedRead).since; !since.IsZero() {
			return now.Sub(since)
		}
	}
	return 0
}

// PaceRead is called by a connection that has read the start of a request. While the member is overloaded, it blocks
// until the processors have time for one more. The newest goes first while the gate sheds load. PaceRead reports false
// if the request must be dropped, because gaveUp has returned when its client did so.
func (g *Gate) PaceRead(gaveUp func() time.Time) bool {
	if !g.paces() {
		return true
	}
	began := time.Now()
	g.pacer.pass(began, g.Shedding())
	return time.Since(began) < MinPatience || !g.Abandoned(gaveUp)
}

// PaceLoop is PaceRead for a loop that accepts connections, or reads the requests of many callers. It goes first.
func (g *Gate) PaceLoop() {
	if g.paces() {
		g.pacer.pass(time.Time{}, g.Shedding())
	}
}

// paces does not wait for a sample to report a long delay, since that delay would hold the sample back too.
func (g *Gate) paces() bool {
	if g == nil {
		return false
	}
	from := g.paceFrom.Load()
	return g.queued.Load() || g.limited.Load() || from > 0 && time.Since(g.made) > time.Duration(from)
}

// Abandoned reports whether a request that has not entered the gate is to be dropped, and counts it. That is so if
// there is a limit, and gaveUp returns when its client has given up.
func (g *Gate) Abandoned(gaveUp func() time.Time) bool {
	if g == nil || !g.limited.Load() {
		return false
	}
	at := gaveUp()
	if at.IsZero() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.countGiveUpLocked(at, time.Now())
	return true
}
