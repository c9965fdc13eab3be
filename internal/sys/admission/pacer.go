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
	// roundTurns is how many connections go on in one round of the scheduler. With fewer, refusals would fall behind.
	roundTurns = 64
	// staleTurns is how many requests that are too old to be admitted get their turn, and so their refusal, for each
	// new one while the gate sheds load.
	staleTurns = 4
	// returnTime is how soon after its answer the caller of a closed loop sends again, even on a busy machine.
	returnTime = 200 * time.Millisecond
)

// readPacer lets a few connections go on with what they have read, once for each round of the scheduler. Even to parse
// and refuse requests takes processor time, and Go's scheduler has no priorities. So the connections wait here, and
// the run queue stays short for raft and for admitted requests. The zero value is free.
//
// The first connection of a round yields, and then begins the next round.
type readPacer struct {
	mu      sync.Mutex
	busy    bool      // a round is in progress
	turns   int       // that are left in it
	stale   int       // turns since a new request had one
	waiters list.List // of pacedRead, oldest first
}

type pacedRead struct {
	turn  chan bool // true for the first of a round; capacity 1
	since time.Time
}

// pass blocks until it is the caller's turn. since is when it began to wait, or zero to go first.
func (p *readPacer) pass(since time.Time, shedding bool) {
	first, turn := p.join(since)
	if turn != nil {
		first = <-turn
	}
	if first {
		runtime.Gosched()
		p.nextRound(shedding)
	}
}

// join takes a turn of this round, or returns the channel on which to wait for one.
func (p *readPacer) join(since time.Time) (first bool, turn chan bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.busy:
		p.busy, p.turns = true, roundTurns-1
		return true, nil
	case p.turns > 0:
		p.turns--
		return false, nil
	}
	turn = make(chan bool, 1)
	if element := p.waiters.PushBack(pacedRead{turn, since}); since.IsZero() {
		p.waiters.MoveToFront(element)
	}
	return false, turn
}

// nextRound gives its turns to the oldest waiters. While the gate sheds load they go to the newest (adaptive LIFO),
// except for the turns of stale ones.
func (p *readPacer) nextRound(shedding bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy, p.turns = p.waiters.Len() > 0, roundTurns
	for first := true; p.turns > 0 && p.waiters.Len() > 0; first = false {
		next := p.waiters.Front()
		if since := next.Value.(pacedRead).since; shedding && !since.IsZero() {
			p.stale++
			if p.stale > staleTurns || time.Since(since) <= maxAge {
				next, p.stale = p.waiters.Back(), 0
			}
		}
		p.turns--
		p.waiters.Remove(next).(pacedRead).turn <- first
	}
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

func (p *readPacer) waiting() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(p.waiters.Len())
}

// Stamp is when a connection was last answered. The zero value is long ago.
type Stamp int64

// Stamp returns the stamp for an answer that is written now. It reads the clock only while connections are paced.
func (g *Gate) Stamp() Stamp {
	if !g.paces() {
		return 0
	}
	return Stamp(time.Since(g.made))
}

// countArrival counts a request as one of a closed loop if its connection has just been answered.
func (g *Gate) countArrival(answered Stamp, now time.Time) {
	if answered != 0 && now.Sub(g.made)-time.Duration(answered) < returnTime {
		g.returned.Add(1)
	} else {
		g.arrived.Add(1)
	}
}

// PaceRead is called by a connection that has read the start of a request. While the member is overloaded, it blocks
// until the processors have time for one more. The newest goes first while the gate sheds load. PaceRead reports false
// if the request must be dropped, because gaveUp has returned when its client did so.
func (g *Gate) PaceRead(answered Stamp, gaveUp func() time.Time) bool {
	if !g.paces() {
		return true
	}
	began := time.Now()
	g.countArrival(answered, began)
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
