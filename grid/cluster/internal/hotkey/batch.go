package hotkey

import (
	"bytes"
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

// A line is served in rows. The handlers of a row run one after the other, each over what
// those before it leave, and their commands are proposed together, in that order. A command
// checks what it has read, also of those before it: so it takes effect only over what its
// handler has seen, whatever became of them, and whoever else has come in between. What fails
// is in the next row, in its old order.
//
// That one begins when this one is applied; or at once, over what this one leaves, while calls are
// left in line and rows go through whole. It is proposed only if this one does, so that nobody
// overtakes. Otherwise its calls go back into the line too.

const (
	// maxBatchCalls and MaxBatchBytes bound the calls of a row and their commands, and batchTime how
	// long its handlers may take until it is proposed. More would not raise the throughput,
	// only the time that the first one waits for its answer.
	maxBatchCalls = 1024
	MaxBatchBytes = 1 << 20
	batchTime     = 5 * time.Millisecond
	// LongBatch is from how many calls on the next row is run while this one is on its way, though
	// nobody waits in line yet. Shorter ones gain more by sharing a round of the log.
	LongBatch = 128
	// pipelinedBatchTime is batchTime while the row ahead is on its way, and this one has to wait anyway.
	pipelinedBatchTime = HandlerTime / 4
	// HandlerTime is how long a line waits for one handler. Then it goes on without it.
	HandlerTime = 100 * time.Millisecond
)

// callBatch is the calls of a line that are served together.
type callBatch struct {
	sc      *Scheduler
	queue   *keyQueue
	p       Partition
	begun   time.Time
	until   time.Time // commands wait no longer for room
	overlay writeOverlay
	bytes   int
	full    bool // nobody can be run over what it leaves
	timer   *time.Timer
	// cut says that it ended at one of its bounds, and searched that a handler has searched: the
	// next one would have to look past all that this one leaves.
	cut, searched bool
	inFlight      *batchResult // of the row that it is run over; nil: that one is applied
	// ops and encoded are scratch of the goroutine that runs the handlers.
	ops     []space.Op
	encoded []byte

	mu struct {
		sync.Mutex
		sealed bool // no more calls come into it
		served []executedCall
	}
}

// batchResult is what comes of a row that is on its way.
type batchResult struct {
	done  chan struct{}
	whole bool // all of its calls did what they were run to do; valid once done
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

// executedCall is a call of a row that has been run.
type executedCall struct {
	q       *queuedCall
	command []byte
	refused *pendingRefusal // instead of a command
}

// serveQueue serves a line until it is over, or until another goroutine has taken over because
// a handler takes long.
func (sc *Scheduler) serveQueue(kq *keyQueue) {
	var ahead *batchResult
	var left writeOverlay
	steady := false // the last row that has ended went through whole
	calls := 0      // of the last row
	for ahead != nil || sc.await(kq) {
		p := kq.l.Partition(kq.partition)
		if p == nil {
			sc.Release(kq.l.NotLeader())
			return
		}
		if ahead == nil && sc.prioritize(kq) {
			// What is on its way already is applied before the row begins.
			_ = kq.l.Tick(sc.ctx, kq.partition) // if it fails, so will the row
		}
		r := &callBatch{sc: sc, queue: kq, p: p, begun: time.Now(), until: sc.cfg.AdmitDeadline(), inFlight: ahead, overlay: left}
		r.mu.served = make([]executedCall, 0, calls+calls/4)
		r.timer = time.AfterFunc(HandlerTime, r.takeOver)
		if !r.run() {
			return
		}
		ahead, left, calls = nil, writeOverlay{}, len(r.mu.served)
		switch {
		case !r.awaitInFlight():
			steady = false
		case steady && (r.cut || len(r.mu.served) >= LongBatch) && !r.searched && p.Level() >= space.LevelRows:
			ahead, left = r.start(), r.overlay.successor()
		case len(r.mu.served) > 0 || r.inFlight == nil:
			steady = r.finish()
		}
	}
}

// start finishes the row on another goroutine.
func (r *callBatch) start() *batchResult {
	e := &batchResult{done: make(chan struct{})}
	go func() {
		defer close(e.done)
		e.whole = r.finish()
	}()
	return e
}

// awaitInFlight waits for the row ahead, and reports whether that went through whole. If not, the calls of
// this one are in line again.
func (r *callBatch) awaitInFlight() bool {
	if r.inFlight == nil {
		return true
	}
	if <-r.inFlight.done; r.inFlight.whole {
		return true
	}
	for _, s := range r.mu.served {
		if s.refused != nil || s.q.reopen() {
			r.sc.requeue(r.queue, s.q, nil)
		}
	}
	return false
}

// takeOver takes the line over from a goroutine whose handler takes long.
func (r *callBatch) takeOver() {
	if !r.seal() {
		return
	}
	if r.awaitInFlight() {
		r.finish()
	}
	r.sc.serveQueue(r.queue)
}

// seal ends the row, and reports whether it was the caller who did.
func (r *callBatch) seal() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.sealed {
		return false
	}
	r.mu.sealed = true
	return true
}

// add puts a call into the row, with the operations of its command and the time at which it was
// run; false if the row is sealed.
func (r *callBatch) add(s executedCall, ops []space.Op, now space.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.sealed {
		return false
	}
	r.mu.served = append(r.mu.served, s)
	r.bytes += len(s.command)
	r.full = !r.overlay.add(ops, now, r.sc.leaseOf)
	return true
}

// run runs the handlers of the row. It returns false if the line is another goroutine's by now.
func (r *callBatch) run() bool {
	var c space.Command
	at := r.begun
	for n := 0; !r.full; {
		if r.cut = n == maxBatchCalls || r.bytes >= MaxBatchBytes || r.late(at); r.cut {
			break
		}
		q := r.sc.next(r.queue, at)
		if q == nil {
			if !r.awaitCall(at) {
				break
			}
			at = time.Now()
			continue
		}
		n++
		now := r.queue.l.Clock(r.p.ID(), at)
		s, some := r.serve(q, now, &c)
		r.searched = r.searched || q.searches.Load()
		switch {
		case !some, r.add(s, c.Ops, now):
			at = time.Now()
		case s.refused == nil && !q.reopen():
			return false // its caller has gone
		case time.Since(at) < HandlerTime/2:
			r.sc.requeue(r.queue, q, nil) // it was not this one that took long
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

// awaitCall waits while the row ahead is on its way, and reports whether somebody may have come.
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

// late reports whether the handlers of the row have had their time.
func (r *callBatch) late(now time.Time) bool {
	took := now.Sub(r.begun)
	return took >= pipelinedBatchTime || took >= batchTime && !r.inFlight.pending()
}

// serve runs a call over what those before it leave. It returns false if the call has its
// answer, or comes again. now is the time on the partition's clock. c becomes the command of the
// call, which has no operations if it needs none.
func (r *callBatch) serve(q *queuedCall, now space.Time, c *space.Command) (s executedCall, some bool) {
	c.Ops = c.Ops[:0]
	if q.callback != nil && q.ctx.Err() != nil { // nobody is there to take it out of the line
		q.finish(rpc.Outcome{Err: leftQueueError(q)})
		return s, false
	}
	sc, l := r.sc, r.queue.l
	since := r.p.Changelog().Last()
	v := &View{ctx: q.ctx, sc: sc, l: l, q: q, p: r.p, now: now, overlay: &r.overlay, scratch: r.ops[:0]}
	ops, err := sc.cfg.Invoke(q.ctx, q.call, v)
	if errors.Is(err, errNextBatch) || v.sawOverlayValue.Load() && r.p.Level() < space.LevelRows && !errors.Is(err, rpc.ErrUnavailable) {
		// There is no check yet for what has no version.
		sc.requeue(r.queue, q, nil)
		r.full = true
		return s, false
	}
	r.overlay.bind(ops)
	speculative := v.sawOverlay.Load() || v.hid.Load()
	if err != nil {
		err = refusal(err)
		handler, own := errors.AsType[*rpc.HandlerError](err)
		switch {
		case dependsOnReads(err) && !q.call.Repeat && (!own || !speculative):
			return deferRefusal(q, &pendingRefusal{err, ops, since}, speculative)
		case !own:
			q.finish(rpc.Outcome{Err: err})
			return s, false
		}
		// What it was refused for may never happen, or be its own earlier effect: the log says.
		ops = respondRefusal(ops, handler)
	}
	command := q.command(ops)
	r.ops, r.encoded = ops, command.Append(r.encoded[:0])
	sub := rpc.Submission{Partition: r.p.ID(), Command: bytes.Clone(r.encoded)}
	if c.Ops, err = l.Admit(q.ctx, sub, c.Ops, r.until); err != nil {
		if !q.call.Repeat && malformedCommand(err) {
			c.Ops = c.Ops[:0]
			return deferRefusal(q, &pendingRefusal{err, ops, since}, speculative)
		}
		q.finish(rpc.Outcome{Err: err})
		return s, false
	}
	return executedCall{q: q, command: sub.Command}, q.propose()
}

// leaseOf returns the lease that a space grants by itself.
func (sc *Scheduler) leaseOf(id space.ID) time.Duration {
	if def, ok := sc.cfg.State().SpaceByID(id); ok {
		return def.Lease
	}
	return shortLease - 1 // whoever knows no space cannot tell
}

// finish proposes the row and answers its calls. What fails because something else has come
// in between goes back into the line. It reports whether no command failed.
func (r *callBatch) finish() (whole bool) {
	sc, l := r.sc, r.queue.l
	sc.recordWrites(r.queue, &r.overlay, len(r.mu.served))
	subs, of := make([]rpc.Submission, 0, len(r.mu.served)), make([]executedCall, 0, len(r.mu.served))
	var refused []executedCall
	for _, s := range r.mu.served {
		if s.refused != nil {
			refused = append(refused, s)
			continue
		}
		subs, of = append(subs, rpc.Submission{Partition: r.p.ID(), Command: s.command}), append(of, s)
	}
	refused, retried := r.validateRefusals(refused)
	var wg sync.WaitGroup
	if len(refused) > 0 {
		wg.Go(func() {
			unsure := l.Confirm(sc.ctx)
			if l.Partition(r.p.ID()) != r.p {
				unsure = l.NotLeader() // calls may have joined the row after the partition had left
			}
			for _, s := range refused {
				s.q.finish(rpc.Outcome{Err: cmp.Or(unsure, s.refused.err)})
			}
		})
	}
	stamp := l.Clock(r.p.ID(), time.Now())
	beaten, whole := len(subs)+retried > 0, retried == 0
	for i, out := range l.Submit(sc.ctx, subs) {
		q := of[i].q
		v := decideRetry(out, of[i].command, stamp)
		whole = whole && out.Err == nil && !space.Aborted(out.Reply)
		switch {
		case v.final:
			beaten = false
			q.finish(out)
		case !q.nextAttempt(v.deduplicated):
			q.finish(rpc.Outcome{Reply: spentReply()})
		case q.reopen():
			r.retry(q, v)
		}
	}
	sc.served(r.queue, beaten)
	wg.Wait()
	return whole
}

// retry puts a call that has lost a conflict, or met a lock, back into the queue.
func (r *callBatch) retry(q *queuedCall, v retryDecision) {
	if v.locked {
		q.ready = time.Now().Add(backoff.Jittered(lockWait))
	}
	r.sc.requeue(r.queue, q, v.conflictKey)
}
