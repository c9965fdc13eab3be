package structop

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

const (
	// MaxTurnTime is how long a round waits for the try of one waiter, which may hang in an outage. The next waiter
	// then tries beside it.
	MaxTurnTime = time.Second
	// MaxRoundWait is how long [Await] blocks. It is below the usual timeouts of clients.
	MaxRoundWait = 2 * time.Second
)

// Round is one pass over the waiters of a key. Those that take elements try one at a time, in the order in which they
// have joined, and those that only read try together. A key has one running round, and requests that come meanwhile
// share the next one.
type Round struct {
	announced Stamp // of the first Announce that it answers; 0 if there is none
	ended     chan struct{}
}

// turn asks a waiter to try a key.
type turn struct {
	key string
	// empty has capacity 1, and gets whether the try has found nothing.
	empty chan bool
}

// Now returns the time on the logical clock.
func (w *Waiters) Now() Stamp { return Stamp(w.clock.Load()) }

// Idle reports whether nobody waits. It takes no lock.
func (w *Waiters) Idle() bool { return w.waitedFor.Load() == 0 }

// Settled reports whether all announced rounds have ended. It takes no lock.
func (w *Waiters) Settled() bool { return w.announced.Load() == 0 }

// Has reports whether a key has a waiter that had joined by a time, and whose demand matches.
func (w *Waiters) Has(id space.ID, key []byte, by Stamp, matches func(Demand) bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := w.queues[waitedKey{id, string(key)}]
	return q != nil && slices.ContainsFunc(q.waiters, func(x *Waiter) bool { return x.joined <= by && matches(x.demand) })
}

// Announce says that this process has changed a key. It does not block. It returns a round that begins afterwards,
// or nil if the key has no waiters.
func (w *Waiters) Announce(id space.ID, key string) *Round {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := w.queues[waitedKey{id, key}]
	if q == nil {
		return nil
	}
	r := w.requestLocked(q)
	if r.announced == 0 {
		r.announced = Stamp(w.clock.Add(1))
		w.announced.Add(1)
	}
	return r
}

// Pending returns the last round of a key that was announced by a time and has not ended, or nil.
func (w *Waiters) Pending(id space.ID, key []byte, by Stamp) *Round {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.queues[waitedKey{id, string(key)}].pending(by)
}

// AllPending is Pending for all keys.
func (w *Waiters) AllPending(by Stamp) (rounds []*Round) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range w.queues {
		if r := q.pending(by); r != nil {
			rounds = append(rounds, r)
		}
	}
	return rounds
}

func (q *keyQueue) pending(by Stamp) *Round {
	if q == nil {
		return nil
	}
	for _, r := range [...]*Round{q.next, q.running} {
		if r != nil && r.announced != 0 && r.announced <= by {
			return r
		}
	}
	return nil
}

// Await blocks until the rounds have ended, and then returns true. It gives up with ctx, or after [MaxRoundWait].
func Await(ctx context.Context, rounds ...*Round) bool {
	ctx, cancel := context.WithTimeout(ctx, MaxRoundWait)
	defer cancel()
	for _, r := range rounds {
		select {
		case <-r.ended:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// requestLocked returns the next round of a queue, and makes sure that it will run.
func (w *Waiters) requestLocked(q *keyQueue) *Round {
	if q.next == nil {
		if q.next = (&Round{ended: make(chan struct{})}); q.running == nil {
			go w.serve(q)
		}
	}
	return q.next
}

// serve runs the rounds of a queue until none is requested.
func (w *Waiters) serve(q *keyQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for q.next != nil {
		r, waiters, kind := q.next, slices.Clone(q.waiters), q.kind
		q.running, q.next = r, nil
		w.mu.Unlock()
		runRound(waiters, q.key, kind)
		w.mu.Lock()
		if close(r.ended); r.announced != 0 {
			w.announced.Add(-1)
		}
	}
	q.running = nil
}

// runRound gives each waiter a turn, unless an earlier one with the same demand has found nothing. kind is what the key
// has last held.
func runRound(waiters []*Waiter, key string, kind structure.Kind) {
	var readers []chan bool
	exhausted := map[Demand]bool{}
	for _, x := range waiters {
		demand := x.demand
		if demand.Kind == 0 {
			demand.Kind = kind
		}
		switch {
		case !demand.takes():
			readers = append(readers, x.offer(key))
		case !exhausted[demand]:
			exhausted[demand] = awaitTurns(x.offer(key))
		}
	}
	awaitTurns(readers...)
}

// awaitTurns waits up to MaxTurnTime for some turns, of which nil ones are left out. It reports whether the last one
// has found nothing.
func awaitTurns(turns ...chan bool) (empty bool) {
	timer := time.NewTimer(MaxTurnTime)
	defer timer.Stop()
	for _, t := range turns {
		if t == nil {
			continue
		}
		select {
		case empty = <-t:
		case <-timer.C:
			return false
		}
	}
	return empty
}

// offer gives the waiter a turn at a key, and returns the channel for its result. That is nil if the waiter has left.
func (x *Waiter) offer(key string) chan bool {
	x.all.mu.Lock()
	defer x.all.mu.Unlock()
	return x.offerLocked(key)
}

func (x *Waiter) offerLocked(key string) chan bool {
	if x.left {
		return nil
	}
	if at := slices.IndexFunc(x.turns, func(t turn) bool { return t.key == key }); at >= 0 {
		return x.turns[at].empty // it has not begun, so it will see the change too
	}
	t := turn{key, make(chan bool, 1)}
	x.turns = append(x.turns, t)
	select {
	case x.wake <- struct{}{}:
	default:
	}
	return t.empty
}
