package admission

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// surgeBacklog is the number of waiting requests in one process from which a growing backlog counts as a surge, although
	// nobody has given up. Browsers wait for a long time.
	surgeBacklog = 1024
	// Admitted calls go first, except that every othersTurn-th slot goes to another call, so that jobs do not starve.
	othersTurn = 8
)

// Shield is the admission control of a client, such as a worker. To refuse a call costs a member a good part of what
// it costs to commit it. So a shield passes on only as many calls as the members answer soon (shield_limit.go).
//
// The others wait in a queue for each origin, and the queues take turns. Once an origin is seen to be an open loop
// (shedding.go), its queue is kept short and its excess is refused at once. Jobs and admitted calls are never refused.
// The calls of a program are limited only while calls wait or after a surge.
//
// All methods may be called concurrently. A nil Shield admits everything.
type Shield struct {
	refused atomic.Uint64

	mu       sync.Mutex
	limit    shieldLimit
	queues   [origins]list.List // of *shieldWaiter, oldest first
	shedding [origins]shedding
	waiting  int64
	turns    int
	next     origin // whose turn it is, after admitted calls
	queued   int64  // see WithShedding

	// Slots are counted by the period of slotLease in which they were taken.
	lease             int64
	current, previous int64
	adapted, rotated  time.Time
	ticking           bool
}

type shieldWaiter struct {
	origin   origin
	since    time.Time
	patience time.Duration // unless its origin is patient
	element  *list.Element // nil once it has left the queue
	// done is closed when it has left, with a permit or without.
	done   chan struct{}
	permit Permit
}

// Permit is the slot of a call that a shield has admitted. The zero value is that of an exempt call.
type Permit struct {
	shield *Shield
	origin origin
	lease  int64
	light  bool // see shieldLimit.complete
	began  time.Time
}

// NewShield returns a shield. It needs no Close: its timer stops by itself.
func NewShield() *Shield { return &Shield{limit: shieldLimit{limit: firstShieldLimit}} }

// Enter blocks until a call may be sent. It fails with [ErrThrottled] if the shield sheds load, if the deadline of ctx
// is near, or if ctx ends. The caller must release the permit.
func (s *Shield) Enter(ctx context.Context) (Permit, error) {
	if s == nil {
		return Permit{}, nil
	}
	m, from := markOf(ctx), fromProgram
	if m != nil {
		if from = m.origin; m.held {
			return Permit{}, nil
		}
		if from == fromRequest && m.begun.Load() {
			from = fromJob
		}
	}
	permit, w := s.enqueue(ctx, from, m)
	if w != nil {
		permit = s.await(ctx, w)
	}
	if permit.shield == nil {
		s.refused.Add(1)
		return permit, ErrThrottled
	}
	if m != nil {
		m.begun.Store(true)
	}
	return permit, nil
}

// enqueue returns a permit or a waiter, and neither for a refusal.
func (s *Shield) enqueue(ctx context.Context, from origin, m *mark) (Permit, *shieldWaiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if from == fromRequest {
		s.queued = int64(m.queued)
	}
	s.advanceLocked(now)
	unlimited := from == fromProgram && !s.shedding[fromProgram].recent(now) && !s.shedding[fromRequest].recent(now)
	switch q := &s.queues[from]; {
	case s.waiting == 0 && (unlimited || s.running() < s.limit.limit):
		return s.grantLocked(from, now), nil
	case s.shedding[from].active(now) && q.Len() >= s.shortQueue(), from.refusable() && q.Len() >= maxWaiters:
		s.shedding[from].refusedAt(now)
		return Permit{}, nil
	}
	w := &shieldWaiter{origin: from, since: now, patience: patienceOf(ctx, now), done: make(chan struct{})}
	w.element = s.queues[from].PushBack(w)
	s.waiting++
	if !s.ticking {
		s.ticking = true
		time.AfterFunc(shieldPeriod, s.tick)
	}
	return Permit{}, w
}

// await blocks until a waiter has left the queue, and returns its permit if it has one.
func (s *Shield) await(ctx context.Context, w *shieldWaiter) Permit {
	var expired <-chan time.Time
	if w.origin.refusable() {
		timer := time.NewTimer(w.patience)
		defer timer.Stop()
		expired = timer.C
	}
	select {
	case <-w.done:
		return w.permit
	case <-expired:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.element != nil {
		s.removeLocked(w)
		s.gaveUpLocked(w.origin, time.Now())
	}
	return w.permit
}

// tick advances the time while calls wait, also if none begins or ends.
func (s *Shield) tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advanceLocked(time.Now())
	s.ticking = s.waiting > 0
	if s.ticking {
		time.AfterFunc(shieldPeriod, s.tick)
	}
}

// advanceLocked ends leases and periods, admits waiters while slots are free, and refuses the excess.
func (s *Shield) advanceLocked(now time.Time) {
	if now.Sub(s.rotated) >= slotLease {
		s.lease, s.previous, s.current, s.rotated = s.lease+1, s.current, 0, now
	}
	if took := now.Sub(s.adapted); took >= shieldPeriod {
		if !s.adapted.IsZero() {
			s.limit.adapt(min(took, slotLease), s.running())
		}
		s.adapted = now
	}
	s.watchBacklogLocked(now)
	s.trimLocked(fromProgram, now)
	s.trimLocked(fromRequest, now)
	for s.waiting > 0 && s.running() < s.limit.limit {
		from := s.nextOriginLocked()
		w := s.queues[from].Front().Value.(*shieldWaiter)
		if s.shedding[from].growth.overtakes(overtakenUntil(w.patience, w.since), now) {
			w = s.queues[from].Back().Value.(*shieldWaiter)
		}
		w.permit = s.grantLocked(w.origin, now)
		s.removeLocked(w)
	}
}

func (s *Shield) watchBacklogLocked(now time.Time) {
	if !s.shedding[fromRequest].growth.due(now) {
		return
	}
	requests := backlogSample{waiting: int64(s.queues[fromRequest].Len()), completed: s.limit.completedIn(growthPeriod)}
	if requests.waiting > 0 { // otherwise it is not the members that hold up the queued requests
		requests.waiting += s.queued
	}
	s.shedding[fromRequest].addBacklog(requests, surgeBacklog, now)
	others := backlogSample{waiting: int64(s.queues[fromProgram].Len()), completed: requests.completed}
	s.shedding[fromProgram].addBacklog(others, neverSurge, now)
}

// trimLocked refuses the oldest waiters of an origin that is shed, until its queue is short.
func (s *Shield) trimLocked(from origin, now time.Time) {
	for q := &s.queues[from]; q.Len() > 0 && s.shedding[from].active(now); {
		w := q.Front().Value.(*shieldWaiter)
		if q.Len() <= s.shortQueue() && now.Sub(w.since) <= maxAge {
			return
		}
		s.removeLocked(w)
		s.shedding[from].refusedAt(now)
	}
}

// nextOriginLocked returns the origin whose turn it is. There must be a waiter.
func (s *Shield) nextOriginLocked() origin {
	admitted := int64(s.queues[fromAdmitted].Len())
	s.turns++
	if admitted == s.waiting || admitted > 0 && s.turns%othersTurn != 0 {
		return fromAdmitted
	}
	for {
		s.next = (s.next + 1) % fromAdmitted
		if s.queues[s.next].Len() > 0 {
			return s.next
		}
	}
}

func (s *Shield) removeLocked(w *shieldWaiter) {
	s.queues[w.origin].Remove(w.element)
	s.waiting, w.element = s.waiting-1, nil
	close(w.done)
}

func (s *Shield) grantLocked(from origin, now time.Time) Permit {
	p := Permit{shield: s, origin: from, lease: s.lease, light: s.running() < minShieldLimit, began: now}
	s.current++
	return p
}

func (s *Shield) gaveUpLocked(from origin, now time.Time) {
	if from.refusable() {
		s.shedding[from].gaveUp(now, now)
	}
}

func (s *Shield) running() int64 { return s.current + s.previous }

// shortQueue returns how many calls of an origin may wait while it is shed.
func (s *Shield) shortQueue() int { return int(max(minShieldLimit, s.limit.completedIn(shedWait))) }

// Release frees the slot of a call that was made with ctx, and has ended with err. Call it once.
func (p Permit) Release(ctx context.Context, err error) {
	s := p.shield
	if s == nil {
		return
	}
	gone := err != nil && ctx.Err() != nil
	refused := errors.Is(err, ErrRefused) && !errors.Is(err, ErrQuota)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.lease - p.lease {
	case 0:
		s.current--
	case 1:
		s.previous--
	}
	now := time.Now()
	switch took := now.Sub(p.began); {
	case refused, gone && took >= MinPatience:
		if s.limit.fail() {
			s.gaveUpLocked(p.origin, now)
		}
	case !gone:
		s.limit.complete(took, p.light)
	}
	s.advanceLocked(now)
}
