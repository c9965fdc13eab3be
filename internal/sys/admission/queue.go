package admission

import (
	"container/heap"
	"container/list"
	"time"
)

const (
	// nominalCost is what a flow is charged for a slot until the real time is known.
	nominalCost = 10 * time.Millisecond
	// largeBytes is the size from which requests are queued apart, so that a client's small ones do not wait behind them.
	largeBytes = 64 << 10
)

// flowKey identifies the requests that share a place in the fair queue.
type flowKey struct {
	client  string
	class   Class
	patient bool
	large   bool
}

// flow is the state of a flowKey while it has waiters or slots.
type flow struct {
	key     flowKey
	waiters list.List // of *waiter, oldest first
	waiting int64     // their slots
	held    int64
	used    time.Duration // slot time, on the queue's virtual clock
	index   int           // in the heap, while it has waiters
}

// waiter is a request in the queue.
type waiter struct {
	flow      *flow
	slots     int64
	gaveUp    func() time.Time // see Request.GaveUp
	overtaken time.Time        // see overtakenUntil
	element   *list.Element    // nil once it has left the queue
	// done is closed when ticket or err is set.
	done   chan struct{}
	ticket Ticket
	err    error
}

// fairQueue is start-time fair queueing: the next waiter is the oldest of the flow that has used the least slot time.
// A flow that has been idle starts at the virtual time, so it cannot save up. The zero value is empty.
type fairQueue struct {
	flows     map[flowKey]*flow
	active    flowHeap
	virtual   time.Duration
	waiters   int
	impatient int64 // slots of the waiters that may be refused
}

// flow returns the flow of a key. Call forget when it may be unused again.
func (q *fairQueue) flow(key flowKey) *flow {
	f := q.flows[key]
	if f == nil {
		if q.flows == nil {
			q.flows = map[flowKey]*flow{}
		}
		f = &flow{key: key, used: q.virtual}
		q.flows[key] = f
	}
	return f
}

func (q *fairQueue) forget(f *flow) {
	if f.held == 0 && f.waiting == 0 {
		delete(q.flows, f.key)
	}
}

func (q *fairQueue) push(w *waiter) {
	f := w.flow
	if f.waiting == 0 {
		f.used = max(f.used, q.virtual)
		heap.Push(&q.active, f)
	}
	w.element = f.waiters.PushBack(w)
	q.count(w, 1)
}

// pop removes the next waiter, or returns nil. That is the newest of its flow if the trend of the backlog says so.
func (q *fairQueue) pop(trend *growth, now time.Time) *waiter {
	if len(q.active) == 0 {
		return nil
	}
	f := q.active[0]
	q.virtual = max(q.virtual, f.used)
	w := f.oldest()
	if !f.key.patient && trend.overtakes(w.overtaken, now) {
		w = f.waiters.Back().Value.(*waiter)
	}
	q.remove(w)
	return w
}

// refuse removes a waiter, and ends its wait.
func (q *fairQueue) refuse(w *waiter) {
	q.remove(w)
	q.forget(w.flow)
	w.err = ErrRefused
	close(w.done)
}

func (q *fairQueue) remove(w *waiter) {
	w.flow.waiters.Remove(w.element)
	w.element = nil
	if q.count(w, -1); w.flow.waiting == 0 {
		heap.Remove(&q.active, w.flow.index)
	}
}

func (q *fairQueue) count(w *waiter, sign int) {
	slots := int64(sign) * w.slots
	q.waiters, w.flow.waiting = q.waiters+sign, w.flow.waiting+slots
	if !w.flow.key.patient {
		q.impatient += slots
	}
}

// charge adds slots to those that a flow holds, and time to what it has used. Both may be negative.
func (q *fairQueue) charge(f *flow, slots int64, used time.Duration) {
	if f.held, f.used = f.held+slots, f.used+used; f.waiting > 0 {
		heap.Fix(&q.active, f.index)
	}
}

// longest returns the flow with the most waiters that may be refused, or nil.
func (q *fairQueue) longest() (longest *flow) {
	for _, f := range q.active {
		if !f.key.patient && (longest == nil || f.waiting > longest.waiting) {
			longest = f
		}
	}
	return longest
}

func (f *flow) oldest() *waiter { return f.waiters.Front().Value.(*waiter) }

// flowHeap implements heap.Interface, with the least used flow first.
type flowHeap []*flow

func (h *flowHeap) Len() int           { return len(*h) }
func (h *flowHeap) Less(i, j int) bool { return (*h)[i].used < (*h)[j].used }

func (h *flowHeap) Swap(i, j int) {
	s := *h
	s[i], s[j] = s[j], s[i]
	s[i].index, s[j].index = i, j
}

func (h *flowHeap) Push(x any) {
	f := x.(*flow)
	f.index, *h = len(*h), append(*h, f)
}

func (h *flowHeap) Pop() any {
	last := len(*h) - 1
	f := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return f
}
