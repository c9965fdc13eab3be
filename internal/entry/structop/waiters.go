package structop

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// pollPause follows a long poll that has failed, or has found no space.
	pollPause = 100 * time.Millisecond
	// unknownVersion is one that no structure has, so a poll for it returns at once.
	unknownVersion space.Seq = math.MaxUint64
)

// Poll is the method PollStructure of a grid's router.
type Poll func(ctx context.Context, id space.ID, key []byte, version space.Seq) (space.Entry, error)

// Waiters are the callers of one process that wait for elements of structures.
//
// Waiting is not replicated, and reserves nothing: a caller is only told when to try again. So an idle consumer
// writes nothing to the log, and one that dies holds nothing. For each key that has waiters, one goroutine
// long-polls the leader. After a change, a [Round] lets them try one after the other, oldest first.
//
// The zero value is ready once Poll is set. It is safe for concurrent use.
type Waiters struct {
	Poll Poll

	// These are written under mu, and let callers skip it.
	clock     atomic.Uint64 // a Stamp
	waitedFor atomic.Int64  // the number of queues
	announced atomic.Int64  // the number of announced rounds that have not ended

	mu     sync.Mutex
	queues map[waitedKey]*keyQueue
}

// Stamp is a time on the logical clock of [Waiters], which advances with every Join and Announce.
type Stamp uint64

// Demand says what a waiter wants. If one finds nothing, neither would another with an equal Demand.
type Demand struct {
	// Kind is the kind of structure. With 0, it is whichever the key holds.
	Kind structure.Kind
	// FromEnd says that it pops the last element.
	FromEnd bool
	// Grouped says that it reads a stream as a consumer of Group.
	Grouped bool
	Group   string
}

// takes reports whether a try may take elements away from other waiters.
func (d Demand) takes() bool { return d.Grouped || d.Kind != 0 && d.Kind != structure.Stream }

type waitedKey struct {
	space space.ID
	key   string
}

// keyQueue has the waiters of one key, oldest first. The lock of Waiters guards it.
type keyQueue struct {
	waitedKey

	waiters []*Waiter
	cancel  context.CancelFunc // ends the poll
	// polled says that a poll has returned. exists is the result of the last one, and kind that of the last structure.
	polled, exists bool
	kind           structure.Kind
	running, next  *Round // nil if there is none
}

// Waiter is one caller's place in the queues of its keys. Its methods belong to one goroutine.
type Waiter struct {
	all    *Waiters
	demand Demand
	joined Stamp
	queues []*keyQueue
	wake   chan struct{} // of capacity 1

	// Guarded by the lock of Waiters.
	turns []turn // at most one for each key
	left  bool
}

// Wait calls try until that reports done or fails: at once, and whenever one of the keys may have new elements.
// It blocks until then, or returns the cause of ctx. It does not interrupt a running try.
func (w *Waiters) Wait(ctx context.Context, id space.ID, keys [][]byte, try func() (done bool, err error)) error {
	if done, err := try(); done || err != nil {
		return err
	}
	x := w.Join(id, keys, Demand{})
	defer x.Leave()
	return x.Wait(ctx, func([]byte) (bool, error) { return try() })
}

// Join queues a caller whose try has found nothing. It must call Wait, and Leave in the end.
func (w *Waiters) Join(id space.ID, keys [][]byte, demand Demand) *Waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := &Waiter{all: w, demand: demand, joined: Stamp(w.clock.Add(1)), wake: make(chan struct{}, 1)}
	for _, key := range keys {
		q := w.queueLocked(waitedKey{id, string(key)}, demand)
		if n := len(q.waiters); n > 0 && q.waiters[n-1] == x {
			continue
		}
		behind := demand.Grouped && slices.ContainsFunc(q.waiters, func(older *Waiter) bool { return older.demand == demand })
		q.waiters, x.queues = append(q.waiters, x), append(x.queues, q)
		// The change that the last poll has reported may have come after this caller's try.
		switch {
		case q.exists && q.kind != structure.Stream, q.polled && behind: // a try out of turn could overtake older waiters
			w.requestLocked(q)
		case q.exists, q.polled && demand.Grouped: // a round would make all readers try for each one that joins
			x.offerLocked(q.key)
		}
	}
	return x
}

// queueLocked returns the queue of a key. If there is none, it starts one for a waiter with the given demand.
func (w *Waiters) queueLocked(k waitedKey, first Demand) *keyQueue {
	if q := w.queues[k]; q != nil {
		return q
	}
	if w.queues == nil {
		w.queues = map[waitedKey]*keyQueue{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	q := &keyQueue{waitedKey: k, cancel: cancel}
	w.queues[k] = q
	w.waitedFor.Add(1)
	version := space.Seq(0)
	if first.Grouped { // its try has found the stream, so an absent key is a change too
		version = unknownVersion
	}
	go w.poll(ctx, q, version)
	return q
}

// Wait calls try with a key whenever it is the waiter's turn there, until try reports done or fails. It blocks until
// then, or returns the cause of ctx. It does not interrupt a running try. After an error the waiter still has its
// place, and may wait again.
func (x *Waiter) Wait(ctx context.Context, try func(key []byte) (done bool, err error)) error {
	for ctx.Err() == nil {
		t, ok := x.nextTurn()
		if !ok {
			select {
			case <-x.wake:
			case <-ctx.Done():
			}
			continue
		}
		done, err := try([]byte(t.key))
		if t.empty <- !done && err == nil; done || err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// TryAt lets a try that runs in its turn at one key take from another of the waiter's keys, without overtaking the older
// waiters there. It calls try at once if there are none, and otherwise in the waiter's turn of a new round. It returns
// false without a try if the older waiters leave nothing, or take longer than MaxTurnTime.
func (x *Waiter) TryAt(key []byte, try func() (done bool, err error)) (done bool, err error) {
	r := x.roundBehindOthers(string(key))
	if r == nil {
		return try()
	}
	timer := time.NewTimer(MaxTurnTime)
	defer timer.Stop()
	for {
		if t, ok := x.turnAt(string(key)); ok {
			done, err = try()
			t.empty <- !done && err == nil
			return done, err
		}
		select {
		case <-x.wake: // Wait looks for other turns before it blocks again
		case <-r.ended:
			return false, nil
		case <-timer.C:
			return false, nil
		}
	}
}

// roundBehindOthers requests a round at a key, or returns nil if the waiter is the oldest there.
func (x *Waiter) roundBehindOthers(key string) *Round {
	x.all.mu.Lock()
	defer x.all.mu.Unlock()
	for _, q := range x.queues {
		if q.key == key && q.waiters[0] != x {
			return x.all.requestLocked(q)
		}
	}
	return nil
}

func (x *Waiter) turnAt(key string) (t turn, ok bool) {
	x.all.mu.Lock()
	defer x.all.mu.Unlock()
	at := slices.IndexFunc(x.turns, func(t turn) bool { return t.key == key })
	if at < 0 {
		return t, false
	}
	t = x.turns[at]
	x.turns = slices.Delete(x.turns, at, at+1)
	return t, true
}

func (x *Waiter) nextTurn() (t turn, ok bool) {
	x.all.mu.Lock()
	defer x.all.mu.Unlock()
	if len(x.turns) == 0 {
		return t, false
	}
	t, x.turns = x.turns[0], x.turns[1:]
	return t, true
}

// Leave gives up the waiter's places, and passes its turns on.
func (x *Waiter) Leave() {
	w := x.all
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range x.turns {
		t.empty <- false
	}
	for _, q := range x.queues {
		at := slices.Index(q.waiters, x)
		if q.waiters = slices.Delete(q.waiters, at, at+1); len(q.waiters) == 0 {
			q.cancel()
			delete(w.queues, q.waitedKey)
			w.waitedFor.Add(-1)
		}
	}
	x.turns, x.queues, x.left = nil, nil, true
}

// poll requests rounds for a key until its last waiter has left.
func (w *Waiters) poll(ctx context.Context, q *keyQueue, version space.Seq) {
	for ctx.Err() == nil {
		e, err := w.Poll(ctx, q.space, []byte(q.key), version)
		_, exists := Root(e.Kind, e.Value)
		w.mu.Lock()
		// After an error, the waiters' own tries find out what is wrong.
		if len(q.waiters) > 0 && (err != nil || q.needsRound(&e, exists, version)) {
			w.requestLocked(q)
		}
		if q.polled, q.exists, version = true, exists, e.Version; exists {
			q.kind = structure.Kind(e.Kind)
		}
		w.mu.Unlock()
		if err != nil {
			backoff.Pause(ctx, pollPause)
		}
	}
}

// needsRound reports whether a poll for a version has found something that a waiter may have to act on.
func (q *keyQueue) needsRound(e *space.Entry, exists bool, version space.Seq) bool {
	if exists {
		return e.Kind != space.KindStream || e.Version != version
	}
	return q.exists && q.kind == structure.Stream || slices.ContainsFunc(q.waiters, func(x *Waiter) bool { return x.demand.Grouped })
}
