package router

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// maxInFlight is how many shared requests of one client and group are under way at
	// once. With one the next has the most calls: a second one made a write of 64 callers
	// a quarter dearer.
	maxInFlight = 1
	// maxInFlightSlowLink is how many there are to a member that takes at least slowLinkLatency for
	// every request. There the way costs more than the work, and with one request a caller
	// would wait for half of another's way on average.
	maxInFlightSlowLink = 4
	slowLinkLatency     = 5 * time.Millisecond
	// maxBatchedCallBytes bounds the commands with which a caller joins others. More go
	// alone: the others would wait until they are sent, carried out and answered.
	maxBatchedCallBytes = 64 << 10
	// maxLatencyStep is by how much the next request may take longer than the ones before
	// it and still count as usual.
	maxLatencyStep = 10 * time.Millisecond
)

// requestBatcher makes the concurrent calls of one client to one group share requests:
// one frame, one answer and one goroutine on the member in place of one for each.
//
// Who comes while a request is under way waits in line. When it is back, the first
// in line carries the next one: it sends what all of them have, as far as it fits,
// and hands out the answers. So there is no goroutine, requests grow with the load,
// and who is alone goes at once. Those of many callers keep step with the requests to
// other groups: see wave.
//
// Callers share the way there and back, and in a throng the commands of their plain
// writes: see merged. Otherwise each gives its commands their identity, makes their
// bytes and reads their answers itself. What has to be sent again it sends by itself.
// A caller may leave at any time. If it was the one who carries, the others send
// theirs again, which is harmless.
//
// A request that is in doubt, see slowRequestTimeout, does not count as under way any more,
// so that it holds up nobody who comes later. If it was much slower than others are,
// that is for one of its partitions, whose changelog is full for example. So all of
// them are noted as slow, and calls for a slow partition go alone until one of them
// was not. Calls for spaces with a memory limit always do: members look into their
// stores for them, or let them wait for room.
type requestBatcher struct {
	// lastShared says that the last request was shared.
	lastShared atomic.Bool
	// coalescing says that one of the last two was shared by minCallsToCoalesce calls.
	coalescing atomic.Bool
	coalescer  writeCoalescer
	barrier    *flushBarrier // nil for reads, whose rounds cost too little to wait for
	// typicalLatency is how long shared requests take at present, in nanoseconds.
	typicalLatency atomic.Int64

	mu struct {
		sync.Mutex
		queue    []*batchWaiter // in the order in which they came
		inFlight int            // with those that are about to be sent
		calls    int            // of the last request, if it was shared
		// fastest is how long the fastest request took to the member that was asked last.
		fastest time.Duration
		asked   control.MemberID
		took    time.Duration // the last one
		waiters int           // in it
	}
}

// batchWaiter is a caller whose calls are to share a request.
type batchWaiter struct {
	subs   []rpc.Submission
	writes []*Call       // in place of subs, to be merged
	ranges []opRange     // of writes; they belong to the lock of the merger
	end    time.Time     // of the caller's time
	gets   []rpc.Get     // in place of subs, in a gathering of reads
	keys   []byte        // of gets
	size   int           // bytes of their commands or keys
	wakeup chan struct{} // rung when stage is carries or back; one slot

	state waiterState // belongs to the lock of the gathering
	batchResult
}

type waiterState uint8

const (
	waiterQueued   waiterState = iota
	waiterFlushing             // the next request is this rider's to send
	waiterInFlight             // its commands are in a request that somebody else carries
	waiterDone                 // the trip is complete
)

// batchResult is what came of the request that a rider was in.
type batchResult struct {
	outs   []rpc.Outcome
	found  []rpc.Found      // the answers to the first gets
	member control.MemberID // who was asked
	alone  bool             // there was no other command in it
	// shared says that there were commands of others in it.
	shared bool
	// abandoned says that whoever carried it has given up, which says nothing about
	// the member.
	abandoned bool
}

// submitBatched carries out calls of one group in a request with those of other callers,
// and goes on with what has to be sent again.
func (r *Router) submitBatched(ctx context.Context, g control.GroupID, calls []*Call) {
	start := time.Now()
	end, ok := ctx.Deadline()
	if !ok {
		end = start.Add(DefaultTimeout)
	}
	w, x := &r.writeBatchers[g], r.newWaiter()
	x.end = end
	if ctx.Err() != nil || !r.prepareWaiter(w, x, calls, start) {
		r.recycle(x)
		r.submitAlone(ctx, g, calls, end)
		return
	}
	if state := w.submit(ctx, x, func() { r.flushWrites(ctx, g, end) }); state != waiterDone {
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

// prepareWaiter gives calls to a rider, and reports whether they may be in one request with those of others.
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

// retryAlone sends calls in requests of their own, after the trip of a rider has failed them for a reason.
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

// newWaiter returns an empty rider.
func (r *Router) newWaiter() *batchWaiter {
	if x, ok := r.waiters.Get().(*batchWaiter); ok {
		return x
	}
	return &batchWaiter{wakeup: make(chan struct{}, 1)}
}

// recycle keeps a rider that is back for the next caller.
func (r *Router) recycle(x *batchWaiter) {
	clear(x.subs)
	clear(x.ranges)
	*x = batchWaiter{subs: x.subs[:0], ranges: x.ranges[:0], gets: x.gets[:0], keys: x.keys[:0], wakeup: x.wakeup}
	r.waiters.Put(x)
}

// cloneEntries copies the entries in the replies of calls: who keeps one would keep the answers
// of all who shared the request.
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

// encodeForBatch makes the commands of calls, and reports whether they may be in one request
// with those of others. Those that it does not get to are made later.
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
			return false // somebody has to say hello first
		}
		c.encode(r.mu.session)
		if size += len(c.body); size > maxBatchedCallBytes {
			return false
		}
	}
	return true
}

// memoryOnly reports whether a member can carry the call out without looking into a store,
// as far as is known here.
func (c *Call) memoryOnly(state *control.State) bool {
	last := space.ID(0)
	for i := range c.Ops {
		if id := c.Ops[i].Space; id != last {
			if def, ok := state.SpaceByID(id); !ok || def.MemoryLimit != 0 {
				return false
			}
			last = id
		}
	}
	return true
}

// submitAlone carries out calls in requests of their own. If that takes no longer than
// usual, their partitions are not slow any more.
func (r *Router) submitAlone(ctx context.Context, g control.GroupID, calls []*Call, end time.Time) {
	ctx, cancel := until(ctx, end)
	defer cancel()
	start := time.Now()
	r.submit(ctx, g, calls)
	if r.writeBatchers[g].unusuallySlow(time.Since(start)) {
		return
	}
	for _, c := range calls {
		r.session(c.Partition).slow.Store(false)
	}
}

// unusuallySlow reports whether a request has taken so long that the load does not explain it.
func (w *requestBatcher) unusuallySlow(took time.Duration) bool {
	return took >= slowRequestTimeout+2*time.Duration(w.typicalLatency.Load())
}

// submit takes a rider through the line and a request, and returns back; or the stage in
// which it left because its context had ended. carry takes a lot, sends it and sees it home.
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
	if took, ok := w.needsBarrier(); ok {
		if w.barrier.await(ctx, took); ctx.Err() != nil {
			return w.abandon(x)
		}
		defer w.barrier.exit(w.barrier.enter())
	}
	if w.lastShared.Load() {
		// Those who were in the last request are about to come again: they have just
		// been told, and would miss this one by a moment.
		runtime.Gosched()
	}
	carry()
	return waiterDone
}

// needsBarrier reports whether the next request belongs into a wave, and how long the last one took.
// Where the way is long, several are under way at once instead.
func (w *requestBatcher) needsBarrier() (took time.Duration, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.took, w.barrier != nil && w.mu.waiters >= minWaitersForBarrier && w.mu.fastest < slowLinkLatency
}

// enqueue puts a rider in line and reports whether it is the one who carries the next
// request.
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

// abandon takes a rider out of the line whose context has ended, and returns inLine. If it is
// not in line any more, it returns the stage in which it is.
func (w *requestBatcher) abandon(x *batchWaiter) waiterState {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch x.state {
	case waiterInFlight:
		return waiterInFlight
	case waiterDone:
		<-x.wakeup // it is about to be told
		return waiterDone
	case waiterFlushing:
		w.mu.inFlight--
	}
	w.mu.queue = slices.DeleteFunc(w.mu.queue, func(y *batchWaiter) bool { return x == y })
	w.promoteNextLocked()
	return waiterQueued
}

// fullLocked reports whether there are as many requests under way as may be.
func (w *requestBatcher) fullLocked() bool {
	most := maxInFlight
	if w.mu.fastest >= slowLinkLatency {
		most = maxInFlightSlowLink
	}
	return w.mu.inFlight >= most
}

// promoteNextLocked lets the first in line carry a request, if there may be another one.
func (w *requestBatcher) promoteNextLocked() {
	if len(w.mu.queue) == 0 || w.fullLocked() || w.mu.queue[0].state == waiterFlushing {
		return
	}
	w.mu.inFlight++
	w.mu.queue[0].state = waiterFlushing
	w.mu.queue[0].wakeup <- struct{}{}
}

// takeBatch takes from the line what fits into one request. The first is who carries it.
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
	w.mu.calls, w.mu.waiters = commands, n
	w.promoteNextLocked()
	return batch
}

// releaseSlot lets the next request begin.
func (w *requestBatcher) releaseSlot() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.inFlight--
	w.promoteNextLocked()
}

// recordLatency notes how long a member took for a request.
func (w *requestBatcher) recordLatency(m control.MemberID, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m != w.mu.asked || took < w.mu.fastest {
		w.mu.asked, w.mu.fastest = m, took
	}
	w.mu.took = took
}

// flushWrites sends the commands of a lot once, in one request, and tells their riders.
func (r *Router) flushWrites(ctx context.Context, g control.GroupID, end time.Time) {
	w := &r.writeBatchers[g]
	w.coalescer.Lock()
	batch := w.takeBatch()
	commands := w.coalescer.coalesceLocked(r, batch)
	w.coalescer.Unlock()
	subs := batch[0].subs
	start := time.Now()
	if len(batch) > 1 {
		if most := start.Add(DefaultTimeout); end.After(most) {
			end = most // others may have less time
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

// complete tells riders that their trip is complete.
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
