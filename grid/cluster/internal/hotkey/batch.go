package hotkey

import (
	"errors"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/commitdelay"
)

// A queue is served in batches, like group commit. The handlers of a batch run one after another,
// each on the uncommitted writes of those before it, and their commands are proposed together in that
// order. Every command checks what its handler read, including those uncommitted writes. It therefore
// takes effect only on the state that the handler saw, even if an earlier command aborts or another
// writer gets in between. Calls that abort go into the next batch, in their original order.
//
// The next batch normally starts when this one is applied. While batches are long and commit without
// aborts, they are pipelined: the next one runs at once, on the writes of the batch in flight. To
// keep the order, it is proposed only after the batch in flight has committed completely. Otherwise
// its calls are requeued too.

const (
	// MaxBatchBytes limits the size of a batch's commands, maxBatchCalls the number of its calls, and
	// batchTime how long its handlers run before it is proposed. Higher limits would not raise the
	// throughput, only the latency of the first call.
	MaxBatchBytes = 1 << 20
	maxBatchCalls = 1024
	batchTime     = 5 * time.Millisecond
	// delayedBatchTime replaces batchTime until the batch has the calls that its commit delay asks for.
	delayedBatchTime = 15 * time.Millisecond
	// LongBatch is the number of calls from which the next batch is pipelined behind this one, even
	// if the queue is empty for now. Shorter batches gain more from sharing one raft round trip.
	LongBatch = 128
	// pipelinedBatchTime replaces batchTime while another batch is in flight, since this one has to
	// wait anyway.
	pipelinedBatchTime = HandlerTime / 4
	// HandlerTime is how long a queue waits for the handlers of a batch. After that it continues
	// without the handler that is still running.
	HandlerTime = 100 * time.Millisecond
)

// callBatch is a group of calls from one queue that are run and proposed together.
type callBatch struct {
	sc      *Scheduler
	queue   *keyQueue
	begun   time.Time
	until   time.Time // the deadline for waiting under backpressure
	overlay writeOverlay
	bytes   int
	full    bool // no further call can run on the overlay
	timer   *time.Timer
	// cut means that the batch ended at one of its limits. searched means that a handler searched
	// single partitions, which rules out pipelining: searches in the next batch would have to skip all the writes of
	// this one.
	cut, searched bool
	inFlight      *batchResult // the batch that this one runs on top of; nil if that is applied
	// locked has the keys on which the batch holds advisory locks, as owner.
	locked map[keylock.Key]keylock.Mode
	owner  space.TxnID
	buffer *commandBuffer // of the goroutine that runs the handlers
	// taken counts the calls that it has taken from the queue, and takenBefore those that had left before it began.
	taken, takenBefore int
	delay              commitdelay.Delay // whose Limit is what is left of it

	mu struct {
		sync.Mutex
		sealed bool // no more calls can be added
		served []executedCall
	}
}

// batchResult is the future result of a batch in flight.
type batchResult struct {
	done  chan struct{}
	whole bool // no call aborted or was retried; valid once done is closed
}

func (e *batchResult) pending() bool {
	if e == nil {
		return false
	}
	select {
	case <-e.done:
		return false
	default:
		return true
	}
}

// executedCall is a call whose handler has run in a batch.
type executedCall struct {
	q         *queuedCall
	sub       rpc.Submission
	refused   *pendingRefusal // set instead of sub
	predicted []prediction
}

// serveQueue runs the batches of a queue until the queue closes, or until another goroutine takes
// over because a handler is slow.
func (sc *Scheduler) serveQueue(kq *keyQueue) {
	var ahead *batchResult
	var left writeOverlay
	steady := false // the last finished batch committed completely
	calls := 0      // size of the larger of the last two batches, which tend to alternate
	last := 0       // size of the last one
	buffer := new(commandBuffer)
	for ahead != nil || sc.await(kq) {
		p := kq.l.Partition(kq.first.partition)
		if p == nil {
			sc.Release(kq.l.NotLeader())
			return
		}
		r := &callBatch{sc: sc, queue: kq, inFlight: ahead, overlay: left, buffer: buffer, takenBefore: sc.takenFrom(kq)}
		r.overlay.calls = calls
		if ahead == nil {
			sc.servePauses(kq)
			r.owner, r.locked = sc.lock(kq)
		}
		if ahead == nil && sc.prioritize(kq) {
			// The tick is a barrier: writes that are already proposed are applied before the batch
			// starts.
			_ = kq.l.Tick(sc.ctx, p.ID()) // if it fails, so will the batch
		}
		r.begun, r.until = time.Now(), sc.cfg.AdmitDeadline()
		r.mu.served = make([]executedCall, 0, calls+calls/4)
		r.timer = time.AfterFunc(HandlerTime, r.takeOver)
		if !r.run() {
			return
		}
		if r.taken > 0 {
			r.recordDelay()
		}
		ahead, left = nil, writeOverlay{}
		calls, last = max(last, len(r.mu.served)), len(r.mu.served)
		switch {
		case !r.awaitInFlight():
			steady = false
		case steady && (r.cut || len(r.mu.served) >= LongBatch) && !r.searched && r.locked == nil && p.Level() >= space.LevelRows && sc.pausesOf(kq) == 0:
			ahead, left = r.start(), r.overlay.successor()
		case len(r.mu.served) > 0 || r.inFlight == nil:
			steady = r.finish()
		}
	}
}

// start runs finish on a new goroutine, so that the next batch can run meanwhile.
func (r *callBatch) start() *batchResult {
	e := &batchResult{done: make(chan struct{})}
	go func() {
		defer close(e.done)
		e.whole = r.finish()
	}()
	return e
}

// awaitInFlight waits for the batch in flight and reports whether it committed completely. If not, it
// requeues the calls of this batch.
func (r *callBatch) awaitInFlight() bool {
	if r.inFlight == nil {
		return true
	}
	if <-r.inFlight.done; r.inFlight.whole {
		return true
	}
	r.requeueAll()
	return false
}

// requeueAll returns the calls of a batch that is not proposed to the queue.
func (r *callBatch) requeueAll() {
	for _, s := range r.mu.served {
		if s.refused != nil || s.q.reopen() {
			r.sc.requeue(r.queue, s.q, queueKey{})
		}
	}
}

// takeOver runs on a timer when a handler is slow. It proposes the calls that have run so far and
// serves the queue from then on.
func (r *callBatch) takeOver() {
	if !r.seal() {
		return
	}
	if r.awaitInFlight() {
		r.finish()
	}
	r.sc.serveQueue(r.queue)
}

// seal closes the batch to further calls. It returns false if the batch was already sealed.
func (r *callBatch) seal() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.sealed {
		return false
	}
	r.mu.sealed = true
	return true
}

// add appends a call to the batch and records its writes in the overlay. at is the time at which the
// call ran. add returns false if the batch is sealed.
func (r *callBatch) add(s executedCall, ops []space.Op, at time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.sealed {
		return false
	}
	r.mu.served = append(r.mu.served, s)
	r.bytes += len(s.sub.Command)
	if s.predicted != nil {
		r.overlay.addPredicted(s.predicted)
		return true
	}
	r.full = !r.overlay.add(ops, func(p space.PartitionID) space.Time { return r.queue.l.Clock(p, at) }, r.sc.leaseOf)
	return true
}

// run runs the handlers of the batch. It returns false if another goroutine has taken over the queue.
func (r *callBatch) run() bool {
	at := r.begun
	for !r.full {
		if r.cut = r.taken == maxBatchCalls || r.bytes >= MaxBatchBytes || r.late(at); r.cut {
			break
		}
		q := r.sc.next(r.queue, at)
		if q == nil {
			if !r.awaitCall(at) && !r.delayCommit() {
				break
			}
			at = time.Now()
			continue
		}
		r.taken++
		s, ops, some := r.serve(q, at)
		r.searched = r.searched || q.searchesPartitions.Load()
		switch {
		case !some, r.add(s, ops, at):
			at = time.Now()
		case s.refused == nil && !q.reopen():
			return false // the caller has given up
		case time.Since(at) < HandlerTime/2:
			r.sc.requeue(r.queue, q, queueKey{}) // earlier handlers used up the time
			return false
		default:
			r.sc.cfg.Logger.Warn("a handler takes long: the others do not wait for it", "unit", q.call.Unit, "handler", q.call.Handler, "time", time.Since(at))
			q.finish(rpc.Outcome{Err: errEvicted})
			return false
		}
	}
	r.timer.Stop()
	return r.seal()
}

// awaitCall waits for a new call as long as the previous batch is in flight. It reports whether a
// call may have arrived.
func (r *callBatch) awaitCall(now time.Time) bool {
	if !r.inFlight.pending() {
		return false
	}
	over := time.NewTimer(pipelinedBatchTime - now.Sub(r.begun))
	defer over.Stop()
	select {
	case <-r.queue.wake:
		return true
	case <-r.inFlight.done:
	case <-over.C:
	}
	return false
}

// late reports whether the batch has used up its time for running handlers.
func (r *callBatch) late(now time.Time) bool {
	took := now.Sub(r.begun)
	if took < batchTime || took >= pipelinedBatchTime {
		return took >= batchTime
	}
	return !r.inFlight.pending() && (took >= delayedBatchTime || !r.lacksCalls())
}

// serve runs one call on the overlay, as of the time at. It returns false if the call stays out of the batch because it
// was answered, requeued or abandoned. ops are those of its command, and valid until the next call is served.
func (r *callBatch) serve(q *queuedCall, at time.Time) (s executedCall, ops []space.Op, some bool) {
	sc, l := r.sc, r.queue.l
	home := l.Partition(q.call.Partition)
	switch {
	case q.gone(at): // an enqueued call has no goroutine that removes it
		q.finish(rpc.Outcome{Err: leftQueueError(q)})
		return s, nil, false
	case home == nil:
		q.finish(rpc.Outcome{Err: l.NotLeader()})
		return s, nil, false
	}
	v := sc.newView(l, home, q, at)
	v.overlay, v.scratch = &r.overlay, r.buffer.run[:0]
	ops, err := sc.attempt(q, v)
	if errors.Is(err, errNextBatch) || v.sawOverlayValue && home.Level() < space.LevelRows && !errors.Is(err, rpc.ErrUnavailable) {
		// The call runs in the next batch: its search needs this batch applied, or it read an
		// uncommitted value, for which there is no check below space.LevelRows.
		sc.requeue(r.queue, q, queueKey{})
		r.full = true
		return s, nil, false
	}
	r.overlay.bind(ops)
	speculative := v.sawOverlay || len(v.hid) > 0
	if err != nil {
		err = refusal(err)
		handler, own := errors.AsType[*rpc.HandlerError](err)
		switch {
		case dependsOnReads(err) && !q.call.Repeat && (!own || !speculative):
			s, some = deferRefusal(q, v.refusal(err, ops), speculative)
			return s, nil, some
		case !own:
			q.finish(rpc.Outcome{Err: err})
			return s, nil, false
		}
		// The refusal may rest on a write that never commits, or on the call's own earlier effect.
		// Propose it, so that Apply decides.
		ops = respondRefusal(ops, handler)
	}
	r.buffer.run = ops
	sub := rpc.Submission{Partition: home.ID(), Command: sc.command(r.buffer, q, ops)}
	if r.buffer.decoded, err = l.Admit(q.ctx, sub, r.buffer.decoded, r.until); err != nil {
		if !q.call.Repeat && malformedCommand(err) {
			s, some = deferRefusal(q, v.refusal(err, ops), speculative)
			return s, nil, some
		}
		q.finish(rpc.Outcome{Err: err})
		return s, nil, false
	}
	return executedCall{q: q, sub: sub, predicted: v.predicted}, r.buffer.decoded, q.propose()
}

// leaseOf returns the default lease of a space.
func (sc *Scheduler) leaseOf(id space.ID) time.Duration {
	if def, ok := sc.cfg.State().SpaceByID(id); ok {
		return def.Lease
	}
	return shortLease - 1 // the space is unknown, so stop speculating
}

// finish proposes the batch and answers its calls. Calls that lose a conflict or meet a lock are
// requeued. It reports whether the batch committed completely.
func (r *callBatch) finish() (whole bool) {
	sc, l := r.sc, r.queue.l
	defer r.unlock()
	sc.recordWrites(r.queue, &r.overlay, len(r.mu.served))
	if r.blocked() {
		sc.served(r.queue, false)
		r.requeueAll()
		return false
	}
	whole, beaten := sc.commit(l, r.mu.served, r.noteCommit, r.retry)
	sc.served(r.queue, beaten)
	return whole
}

// retry requeues a call that lost a conflict or met a lock.
func (r *callBatch) retry(q *queuedCall, v retryDecision) {
	if v.locked {
		q.ready = time.Now().Add(backoff.Jittered(lockWait))
		if q.attempt >= lockedAttempts && len(v.met.key) > 0 {
			r.sc.contend(r.queue, keylock.Key{Space: v.metSpace, Key: string(v.met.key)})
		}
		v.met = queueKey{}
	}
	if v.search.key != nil { // only here, because a queue can merge at such a key, but needs a real partition to open
		v.met = v.search
	}
	r.sc.requeue(r.queue, q, v.met)
}
