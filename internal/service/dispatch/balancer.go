package dispatch

import (
	"container/list"
	"slices"
)

// tier orders the targets by preference. A member comes after its workers because raft needs its
// processors, and before other members because forwarding costs a hop.
type tier uint8

const (
	tierWorker tier = iota
	tierLocal
	tierPeer
)

// target is a place where the calls of one unit can run.
type target struct {
	tier      tier
	handlers  map[string]bool // true if idempotent
	runs      int             // its capacity
	limit     int             // calls that it takes from this process now; at most runs
	inflight  int
	turn      uint64 // when it was last chosen
	saturated bool   // it is a worker whose processors are fully used

	link   *link   // nil for tierLocal
	hosted *Hosted // nil for the others
}

// demand says which targets may run a call.
type demand struct {
	handler   string
	forwarded bool // it must not go to a peer again
	pinned    bool // it must run in this process
	onWorker  bool // it must run on a worker of this member
	// direct marks a request to this process's own HTTP port. The process takes it even while it is not
	// ready, because a load balancer needs time to notice that.
	direct bool
}

func (t *target) takes(d *demand) bool {
	limit := t.limit
	if d.direct && t.tier == tierLocal {
		limit = t.runs
	}
	_, has := t.handlers[d.handler]
	return has && t.inflight < limit && (!d.forwarded || t.tier != tierPeer) && (!d.pinned || t.tier == tierLocal) &&
		(!d.onWorker || t.tier == tierWorker)
}

// before reports whether t is the better choice. Equals take turns, so that at low load every worker
// still gets calls, and a new version can be judged.
func (t *target) before(o *target) bool {
	mine, theirs := t.inflight*o.runs, o.inflight*t.runs
	if t.tier == tierPeer {
		mine, theirs = t.inflight-t.limit, o.inflight-o.limit
	}
	switch {
	case t.tier != o.tier:
		return t.tier < o.tier
	case mine != theirs:
		return mine < theirs
	}
	return t.turn < o.turn
}

// waiter is a queued call.
type waiter struct {
	*demand
	granted chan *target  // capacity 1
	queued  *list.Element // nil once it has left the queue
}

// balancer assigns the calls of one unit to targets: least load first, with one FIFO queue for the calls
// that find no room. It has no clock or lock, and never blocks.
//
// Between method calls, no target has room for a queued call. So a new call cannot overtake one that
// could have used its slot.
type balancer struct {
	targets []*target
	queue   list.List // of *waiter
	turns   uint64
}

// acquire takes a slot of the best target, or returns nil if none has room.
func (b *balancer) acquire(d *demand) *target {
	var best *target
	for _, t := range b.targets {
		if t.takes(d) && (best == nil || t.before(best)) {
			best = t
		}
	}
	if best != nil {
		b.take(best)
	}
	return best
}

func (b *balancer) take(t *target) {
	b.turns++
	t.inflight, t.turn = t.inflight+1, b.turns
}

// enqueue queues a call for which acquire has failed. A call that is retried goes to the front.
func (b *balancer) enqueue(d *demand, retried bool) *waiter {
	w := &waiter{demand: d, granted: make(chan *target, 1)}
	if retried {
		w.queued = b.queue.PushFront(w)
	} else {
		w.queued = b.queue.PushBack(w)
	}
	return w
}

// dequeue takes a call out of the queue. It returns false if the call has been granted a slot.
func (b *balancer) dequeue(w *waiter) bool {
	if w.queued == nil {
		return false
	}
	b.queue.Remove(w.queued)
	w.queued = nil
	return true
}

// release frees a slot. A target that has declined the call gets no more until it makes a new offer.
func (b *balancer) release(t *target, declined bool) {
	if t.inflight--; declined {
		t.limit = min(t.limit, t.inflight)
	}
	b.grant(t)
}

// grant gives the free slots of a target to the oldest calls that it can run. Call it after changing
// the target.
func (b *balancer) grant(t *target) {
	room := t.limit
	if t.tier == tierLocal {
		room = t.runs
	}
	for e := b.queue.Front(); e != nil && t.inflight < room; {
		w := e.Value.(*waiter)
		if e = e.Next(); t.takes(w.demand) {
			b.dequeue(w)
			b.take(t)
			w.granted <- t
		}
	}
}

// remove drops a target. Its calls in flight are still released.
func (b *balancer) remove(t *target) {
	t.limit, t.runs = 0, 0
	b.targets = slices.DeleteFunc(b.targets, func(x *target) bool { return x == t })
}

// has reports whether any target has a handler, with or without room.
func (b *balancer) has(handler string) bool {
	return slices.ContainsFunc(b.targets, func(t *target) bool {
		_, has := t.handlers[handler]
		return has
	})
}
