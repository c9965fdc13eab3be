package router

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// maxInFlight limits the batched requests that one client has in flight to one group. A limit of
	// one gives the largest batches: with two, a write cost a quarter more at 64 callers.
	maxInFlight = 1
	// maxInFlightSlowLink is the limit for a member whose fastest request took at least
	// slowLinkLatency. There the round trip dominates, and with a single request in flight a caller
	// would first wait for half a round trip on average.
	maxInFlightSlowLink = 4
	slowLinkLatency     = 5 * time.Millisecond
	// maxBatchedCallBytes limits the bytes that one caller may add to a batch. Larger calls are sent
	// alone, because the other callers would have to wait for their transfer and execution.
	maxBatchedCallBytes = 64 << 10
	// maxLatencyStep limits how much one request can raise the typical latency.
	maxLatencyStep = 10 * time.Millisecond
)

// requestBatcher batches one client's concurrent calls to one raft group, like group commit on the
// client side. A batch costs one frame, one response and one goroutine on the member, instead of
// one of each per call.
//
// One request is in flight at a time (four on a slow link), and callers that arrive meanwhile queue
// up. When the response arrives, the first queued caller flushes: it sends as much of the queue as
// fits, from its own goroutine, and distributes the results. There is no background goroutine and
// no batching timer, so batches grow with the load and a lone call is sent at once.
//
// Callers share only the round trip. Each assigns identities to its commands, encodes them and
// decodes the replies itself, except that plain writes share commands under high concurrency: see
// coalescedCommand. A call that needs a retry is retried alone. A caller may give up at any time.
// If it was the one flushing, the others resend their commands, which deduplication makes safe.
//
// To avoid head-of-line blocking, a request stops counting as in flight after slowRequestTimeout.
// If a batch is much slower than usual, one of its partitions is taken to be the cause, for example
// through a full changelog. All of its partitions are then marked slow, and calls for a slow
// partition bypass the batcher until one completes in normal time. Calls for spaces with a memory
// limit always bypass it, because the member may have to read its store or wait for free memory.
type requestBatcher struct {
	// lastShared is set if the last request had more than one caller.
	lastShared atomic.Bool
	// coalescing is set if one of the last two requests was shared and had at least
	// minCallsToCoalesce calls.
	coalescing atomic.Bool
	coalescer  writeCoalescer
	// typicalLatency is the current duration of shared requests, in nanoseconds.
	typicalLatency atomic.Int64

	mu struct {
		sync.Mutex
		queue    []*batchWaiter // in arrival order
		inFlight int            // includes requests that are about to be sent
		calls    int            // in the last request, if it was shared
		// fastest is the lowest latency seen from asked, the member that answered last.
		fastest time.Duration
		asked   control.MemberID
	}
}

// batchWaiter is one caller's entry in a requestBatcher.
type batchWaiter struct {
	subs   []rpc.Submission
	writes []*Call       // instead of subs, if they are to be coalesced
	ranges []opRange     // one for each write; guarded by the coalescer's lock
	end    time.Time     // the caller's deadline
	gets   []rpc.Get     // instead of subs, in a read batcher
	keys   []byte        // backing storage for the keys of gets
	size   int           // bytes of the commands or keys
	wakeup chan struct{} // signalled on waiterFlushing and waiterDone; capacity 1

	state waiterState // guarded by the batcher's lock
	batchResult
}

type waiterState uint8

const (
	waiterQueued   waiterState = iota
	waiterFlushing             // this waiter must send the next request
	waiterInFlight             // its commands are in a request that has been taken from the queue
	waiterDone                 // its batchResult is set
)

// batchResult is a waiter's share of the result of a request.
type batchResult struct {
	outs   []rpc.Outcome
	found  []rpc.Found      // answers to a prefix of gets
	member control.MemberID // the member that the request went to
	alone  bool             // the request had a single command
	// shared is set if the request included other callers.
	shared bool
	// abandoned is set if the flushing caller gave up. A failure then says nothing about the member.
	abandoned bool
}

// submitBatched runs calls for one group in a request shared with other callers, and then retries
// alone those that need it.
func (r *Router) submitBatched(ctx context.Context, g control.GroupID, calls []*Call) {
	start := time.Now()
	end, ok := ctx.Deadline()
	if !ok {
		end = start.Add(DefaultTimeout)
	}
	w, x := &r.writeBatchers[g], r.newWaiter()
	x.end = end
	var code space.OpCode
	if ops := calls[0].Ops; len(ops) > 0 {
		code = ops[0].Code
	}
	if code >= space.OpPrepare && code <= space.OpFinish {
		w = &r.phaseBatchers[g]
	}
	if ctx.Err() != nil || code == space.OpLock || !r.prepareWaiter(w, x, calls, start) {
		r.recycle(x)
		r.submitAlone(ctx, w, g, calls, end)
		return
	}
	if state := w.submit(ctx, x, func() { r.flushWrites(ctx, w, g, end) }); state != waiterDone {
		w.coalescer.Lock()
		r.releaseCoalesced(x)
		w.coalescer.Unlock()
		for _, c := range calls {
			c.maybeApplied = c.maybeApplied || state == waiterInFlight
			c.body = nil // the request may still be reading it
			c.fail(context.Cause(ctx))
			r.release(c)
		}
		return
	}
	var again []*Call
	var reason error
	if x.writes != nil {
		again, reason = r.handleCoalesced(ctx, g, x)
	} else if again, reason = r.handleOutcomes(calls, x.outs, x.alone); x.shared {
		cloneEntries(calls)
	}
	r.retryAlone(ctx, g, x, again, reason)
	r.recycle(x)
}

// prepareWaiter puts calls into a waiter, and reports whether they can be batched.
func (r *Router) prepareWaiter(w *requestBatcher, x *batchWaiter, calls []*Call, now time.Time) bool {
	if w.coalescing.Load() {
		if size, ok := r.canCoalesce(calls); ok {
			x.writes, x.size = calls, size
			return true
		}
	}
	if !r.encodeForBatch(calls, now, x.end) {
		return false
	}
	for _, c := range calls {
		x.subs = append(x.subs, rpc.Submission{Partition: c.Partition, Command: c.body})
		x.size += len(c.body)
	}
	return true
}

// retryAlone retries calls in requests of their own, after their batch failed them with reason.
func (r *Router) retryAlone(ctx context.Context, g control.GroupID, x *batchWaiter, calls []*Call, reason error) {
	if len(calls) == 0 {
		return
	}
	if x.abandoned {
		reason = nil
	}
	ctx, cancel := until(ctx, x.end)
	defer cancel()
	loop := r.newRetryLoop(ctx, g)
	defer loop.end()
	loop.member = x.member
	r.sendWithRetries(loop, calls, reason)
}

// newWaiter returns an empty waiter from the pool.
func (r *Router) newWaiter() *batchWaiter {
	if x, ok := r.waiters.Get().(*batchWaiter); ok {
		return x
	}
	return &batchWaiter{wakeup: make(chan struct{}, 1)}
}

// recycle returns a waiter to the pool. No request may still refer to it.
func (r *Router) recycle(x *batchWaiter) {
	clear(x.subs)
	clear(x.ranges)
	*x = batchWaiter{subs: x.subs[:0], ranges: x.ranges[:0], gets: x.gets[:0], keys: x.keys[:0], wakeup: x.wakeup}
	r.waiters.Put(x)
}

// cloneEntries copies the entries in the replies. Otherwise a caller that keeps an entry would pin
// the response buffer of the whole batch.
func cloneEntries(calls []*Call) {
	for _, c := range calls {
		for i := range c.Reply.Results {
			for j := range c.Reply.Results[i].Entries {
				e := &c.Reply.Results[i].Entries[j]
				e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
			}
		}
	}
}

// encodeForBatch assigns identities to calls, encodes them, and reports whether they can be
// batched. If it stops early, the remaining calls are encoded when they are sent alone.
func (r *Router) encodeForBatch(calls []*Call, now, end time.Time) bool {
	if len(calls) > rpc.MaxSubmissions {
		return false
	}
	size, state := 0, r.State()
	for _, c := range calls {
		s := r.session(c.Partition)
		if s.slow.Load() || !c.memoryOnly(state) {
			return false
		}
		if c.id, c.begun = s.begin(now, budget(end.Sub(now))); !c.begun {
			return false // the partition needs a handshake first
		}
		c.encode(r.mu.session)
		if size += len(c.body); size > maxBatchedCallBytes {
			return false
		}
	}
	return true
}

// memoryOnly reports whether, according to state, a member can run the call without reading its
// store.
func (c *Call) memoryOnly(state *control.State) bool {
	last := space.ID(0)
	for i := range c.Ops {
		if id := c.Ops[i].Space; id != last && id != 0 {
			if def, ok := state.SpaceByID(id); !ok || def.Archives() {
				return false
			}
			last = id
		}
	}
	return true
}

// submitAlone runs calls in requests of their own. If they complete in normal time, it clears the
// slow mark of their partitions.
func (r *Router) submitAlone(ctx context.Context, w *requestBatcher, g control.GroupID, calls []*Call, end time.Time) {
	ctx, cancel := until(ctx, end)
	defer cancel()
	start := time.Now()
	r.submit(ctx, g, calls)
	if w.unusuallySlow(time.Since(start)) {
		return
	}
	for _, c := range calls {
		r.session(c.Partition).slow.Store(false)
	}
}

// unusuallySlow reports whether a request took longer than the current load explains.
func (w *requestBatcher) unusuallySlow(took time.Duration) bool {
	return took >= slowRequestTimeout+2*time.Duration(w.typicalLatency.Load())
}

// submit queues a waiter and blocks until its request completes, then returns waiterDone. If ctx
// ends first, it returns the state in which the waiter gave up. If the waiter has to send the
// request, submit calls flush, which must take a batch, send it and complete it.
func (w *requestBatcher) submit(ctx context.Context, x *batchWaiter, carry func()) waiterState {
	if !w.enqueue(x) {
		select {
		case <-x.wakeup:
			if x.state == waiterDone {
				return waiterDone
			}
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return w.abandon(x)
		}
	}
	if w.lastShared.Load() {
		// The callers of the last request have just been woken and are about to submit again. Yield, so
		// that they do not narrowly miss this batch.
		runtime.Gosched()
	}
	carry()
	return waiterDone
}

// enqueue adds a waiter to the queue and reports whether it must flush the next request.
func (w *requestBatcher) enqueue(x *batchWaiter) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.queue = append(w.mu.queue, x)
	if len(w.mu.queue) > 1 || w.fullLocked() {
		return false
	}
	w.mu.inFlight++
	x.state = waiterFlushing
	return true
}

// abandon removes a waiter whose context has ended from the queue, and returns waiterQueued. If the
// waiter has already been taken into a batch, it returns the waiter's state.
func (w *requestBatcher) abandon(x *batchWaiter) waiterState {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch x.state {
	case waiterInFlight:
		return waiterInFlight
	case waiterDone:
		<-x.wakeup // the signal is about to be sent
		return waiterDone
	case waiterFlushing:
		w.mu.inFlight--
	}
	w.mu.queue = slices.DeleteFunc(w.mu.queue, func(y *batchWaiter) bool { return x == y })
	w.promoteNextLocked()
	return waiterQueued
}

// fullLocked reports whether the limit on requests in flight has been reached.
func (w *requestBatcher) fullLocked() bool {
	most := maxInFlight
	if w.mu.fastest >= slowLinkLatency {
		most = maxInFlightSlowLink
	}
	return w.mu.inFlight >= most
}

// promoteNextLocked tells the head of the queue to flush, if another request may be sent.
func (w *requestBatcher) promoteNextLocked() {
	if len(w.mu.queue) == 0 || w.fullLocked() || w.mu.queue[0].state == waiterFlushing {
		return
	}
	w.mu.inFlight++
	w.mu.queue[0].state = waiterFlushing
	w.mu.queue[0].wakeup <- struct{}{}
}

// takeBatch dequeues as many waiters as fit into one request. The first is the flushing caller.
func (w *requestBatcher) takeBatch() []*batchWaiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	n, commands, size := 0, 0, 0
	for _, x := range w.mu.queue {
		commands, size = commands+len(x.subs)+len(x.writes)+len(x.gets), size+x.size
		if n > 0 && (commands > rpc.MaxSubmissions || size > rpc.MaxSubmitBytes) {
			break
		}
		x.state = waiterInFlight
		n++
	}
	batch := slices.Clone(w.mu.queue[:n])
	w.mu.queue = slices.Delete(w.mu.queue, 0, n)
	w.lastShared.Store(n > 1)
	if n == 1 {
		commands = 0
	}
	w.coalescing.Store(max(commands, w.mu.calls) >= minCallsToCoalesce)
	w.mu.calls = commands
	w.promoteNextLocked()
	return batch
}

// releaseSlot stops counting a request as in flight, so that the next one can start.
func (w *requestBatcher) releaseSlot() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.inFlight--
	w.promoteNextLocked()
}

// recordLatency records how long a member took to answer a request.
func (w *requestBatcher) recordLatency(m control.MemberID, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m != w.mu.asked || took < w.mu.fastest {
		w.mu.asked, w.mu.fastest = m, took
	}
}

// flushWrites takes a batch, sends its commands in one request without retrying, and completes its
// waiters.
func (r *Router) flushWrites(ctx context.Context, w *requestBatcher, g control.GroupID, end time.Time) {
	w.coalescer.Lock()
	batch := w.takeBatch()
	commands := w.coalescer.coalesceLocked(r, batch)
	w.coalescer.Unlock()
	subs := batch[0].subs
	start := time.Now()
	if len(batch) > 1 {
		if most := start.Add(DefaultTimeout); end.After(most) {
			end = most // the other callers may have earlier deadlines
		}
		subs = nil
		for _, x := range batch {
			subs = append(subs, x.subs...)
		}
	}
	for _, m := range commands {
		subs = append(subs, rpc.Submission{Partition: m.partition, Command: m.body})
	}
	if len(subs) == 0 {
		w.releaseSlot()
		w.complete(batch[1:])
		return
	}
	ctx, cancel := until(ctx, end)
	defer cancel()
	loop := r.newRetryLoop(ctx, g)
	loop.onSlow = sync.OnceFunc(w.releaseSlot)
	svc, err := loop.service()
	var outs []rpc.Outcome
	if err == nil {
		outs = svc.Submit(loop.attemptCtx, g, subs)
	} else {
		outs = slices.Repeat([]rpc.Outcome{{Err: err}}, len(subs))
	}
	loop.end()
	loop.onSlow()
	took := time.Since(start)
	if outs[0].Err == nil {
		w.recordLatency(loop.member, took)
	}
	if len(batch) > 1 {
		if w.unusuallySlow(took) {
			for i := range subs {
				r.session(subs[i].Partition).slow.Store(true)
			}
		}
		w.typicalLatency.Store(min(int64(took), w.typicalLatency.Load()+int64(maxLatencyStep)))
	}
	for i, x := range batch {
		n := len(x.subs)
		x.batchResult = batchResult{outs: outs[:n:n], member: loop.member, alone: len(subs) == 1, shared: len(batch) > 1, abandoned: i > 0 && ctx.Err() != nil}
		outs = outs[n:]
	}
	for i, m := range commands {
		m.reply, m.err = decoded(outs[i])
	}
	w.complete(batch[1:])
}

// complete wakes waiters whose results have been set.
func (w *requestBatcher) complete(batch []*batchWaiter) {
	w.mu.Lock()
	for _, x := range batch {
		x.state = waiterDone
	}
	w.mu.Unlock()
	for _, x := range batch {
		x.wakeup <- struct{}{}
	}
}
