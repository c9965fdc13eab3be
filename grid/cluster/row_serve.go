package cluster

import (
	"bytes"
	"cmp"
	"errors"
	"sync"
	"time"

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
	// maxRow and maxRowBytes bound the calls of a row and their commands, and rowTime how
	// long its handlers may take until it is proposed. More would not raise the throughput,
	// only the time that the first one waits for its answer.
	maxRow      = 1024
	maxRowBytes = 1 << 20
	rowTime     = 5 * time.Millisecond
	// longRow is from how many calls on the next row is run while this one is on its way, though
	// nobody waits in line yet. Shorter ones gain more by sharing a round of the log.
	longRow = 128
	// rowTimeBehind is rowTime while the row ahead is on its way, and this one has to wait anyway.
	rowTimeBehind = handlerTime / 4
	// handlerTime is how long a line waits for one handler. Then it goes on without it.
	handlerTime = 100 * time.Millisecond
)

// row is the calls of a line that are served together.
type row struct {
	h     *held
	ln    *line
	p     *carried
	begun time.Time
	until time.Time // commands wait no longer for room
	left  leavings
	bytes int
	full  bool // nobody can be run over what it leaves
	timer *time.Timer
	// cut says that it ended at one of its bounds, and searched that a handler has searched: the
	// next one would have to look past all that this one leaves.
	cut, searched bool
	ahead         *ending // of the row that it is run over; nil: that one is applied
	// ops and encoded are scratch of the goroutine that runs the handlers.
	ops     []space.Op
	encoded []byte

	mu struct {
		sync.Mutex
		sealed bool // no more calls come into it
		served []served
	}
}

// ending is what comes of a row that is on its way.
type ending struct {
	done  chan struct{}
	whole bool // all of its calls did what they were run to do; valid once done
}

func (e *ending) pending() bool {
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

// served is a call of a row that has been run.
type served struct {
	q       *queued
	command []byte
	refused *pendingRefusal // instead of a command
}

// serveLine serves a line until it is over, or until another goroutine has taken over because
// a handler takes long.
func (h *held) serveLine(ln *line) {
	var ahead *ending
	var left leavings
	steady := false // the last row that has ended went through whole
	calls := 0      // of the last row
	for ahead != nil || h.lines.await(ln) {
		p := h.host.partition(ln.partition)
		if p == nil {
			h.lines.release(h.notLeader())
			return
		}
		if ahead == nil && h.lines.hurry(ln) {
			// What is on its way already is applied before the row begins.
			_ = h.tick(h.ctx, ln.l, ln.partition) // if it fails, so will the row
		}
		r := &row{h: h, ln: ln, p: p, begun: time.Now(), until: h.n.patience(), ahead: ahead, left: left}
		r.mu.served = make([]served, 0, calls+calls/4)
		r.timer = time.AfterFunc(handlerTime, r.goOn)
		if !r.run() {
			return
		}
		ahead, left, calls = nil, leavings{}, len(r.mu.served)
		switch {
		case !r.follows():
			steady = false
		case steady && (r.cut || len(r.mu.served) >= longRow) && !r.searched && p.Level() >= space.LevelRows:
			ahead, left = r.start(), r.left.behind()
		case len(r.mu.served) > 0 || r.ahead == nil:
			steady = r.finish()
		}
	}
}

// start finishes the row on another goroutine.
func (r *row) start() *ending {
	e := &ending{done: make(chan struct{})}
	go func() {
		defer close(e.done)
		e.whole = r.finish()
	}()
	return e
}

// follows waits for the row ahead, and reports whether that went through whole. If not, the calls of
// this one are in line again.
func (r *row) follows() bool {
	if r.ahead == nil {
		return true
	}
	if <-r.ahead.done; r.ahead.whole {
		return true
	}
	for _, s := range r.mu.served {
		if s.refused != nil || s.q.reopen() {
			r.h.lines.back(r.ln, s.q, nil)
		}
	}
	return false
}

// goOn takes the line over from a goroutine whose handler takes long.
func (r *row) goOn() {
	if !r.seal() {
		return
	}
	if r.follows() {
		r.finish()
	}
	r.h.serveLine(r.ln)
}

// seal ends the row, and reports whether it was the caller who did.
func (r *row) seal() bool {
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
func (r *row) add(s served, ops []space.Op, now space.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.sealed {
		return false
	}
	r.mu.served = append(r.mu.served, s)
	r.bytes += len(s.command)
	r.full = !r.left.add(ops, now, r.h.leaseOf)
	return true
}

// run runs the handlers of the row. It returns false if the line is another goroutine's by now.
func (r *row) run() bool {
	var c space.Command
	at := r.begun
	for n := 0; !r.full; {
		if r.cut = n == maxRow || r.bytes >= maxRowBytes || r.late(at); r.cut {
			break
		}
		q := r.h.lines.next(r.ln, at)
		if q == nil {
			if !r.awaitCall(at) {
				break
			}
			at = time.Now()
			continue
		}
		n++
		now := r.ln.l.at(r.p.ID(), at)
		s, some := r.serve(q, now, &c)
		r.searched = r.searched || q.searches.Load()
		switch {
		case !some, r.add(s, c.Ops, now):
			at = time.Now()
		case s.refused == nil && !q.reopen():
			return false // its caller has gone
		case time.Since(at) < handlerTime/2:
			r.h.lines.back(r.ln, q, nil) // it was not this one that took long
			return false
		default:
			r.h.log.Warn("a handler takes long: the others do not wait for it", "unit", q.call.Unit, "handler", q.call.Handler, "time", time.Since(at))
			q.finish(Outcome{Err: errPassedOver})
			return false
		}
	}
	r.timer.Stop()
	return r.seal()
}

// awaitCall waits while the row ahead is on its way, and reports whether somebody may have come.
func (r *row) awaitCall(now time.Time) bool {
	if !r.ahead.pending() {
		return false
	}
	over := time.NewTimer(rowTimeBehind - now.Sub(r.begun))
	defer over.Stop()
	select {
	case <-r.ln.wake:
		return true
	case <-r.ahead.done:
	case <-over.C:
	}
	return false
}

// late reports whether the handlers of the row have had their time.
func (r *row) late(now time.Time) bool {
	took := now.Sub(r.begun)
	return took >= rowTimeBehind || took >= rowTime && !r.ahead.pending()
}

// serve runs a call over what those before it leave. It returns false if the call has its
// answer, or comes again. now is the time on the partition's clock. c becomes the command of the
// call, which has no operations if it needs none.
func (r *row) serve(q *queued, now space.Time, c *space.Command) (s served, some bool) {
	c.Ops = c.Ops[:0]
	if q.tell != nil && q.ctx.Err() != nil { // nobody is there to take it out of the line
		q.finish(Outcome{Err: leftLine(q)})
		return s, false
	}
	h, l := r.h, r.ln.l
	since := r.p.Changelog().Last()
	v := &handlerView{ctx: q.ctx, h: h, l: l, q: q, p: r.p, now: now, left: &r.left, room: r.ops[:0]}
	ops, err := h.n.cfg.Handlers.Invoke(q.ctx, q.call, v)
	if errors.Is(err, errEarly) || v.overContent.Load() && r.p.Level() < space.LevelRows && !errors.Is(err, ErrUnavailable) {
		// There is no check yet for what has no version.
		h.lines.back(r.ln, q, nil)
		r.full = true
		return s, false
	}
	r.left.bind(ops)
	speculative := v.over.Load() || v.hid.Load()
	if err != nil {
		err = refusal(err)
		handler, own := errors.AsType[*HandlerError](err)
		switch {
		case dependsOnReads(err) && !q.call.Repeat && (!own || !speculative):
			return deferRefusal(q, &pendingRefusal{err, ops, since}, speculative)
		case !own:
			q.finish(Outcome{Err: err})
			return s, false
		}
		// What it was refused for may never happen, or be its own earlier effect: the log says.
		ops = respondRefusal(ops, handler)
	}
	command := q.command(ops)
	r.ops, r.encoded = ops, command.Append(r.encoded[:0])
	sub := Submission{Partition: r.p.ID(), Command: bytes.Clone(r.encoded)}
	if err := h.admit(q.ctx, l, &sub, c, r.until); err != nil {
		if !q.call.Repeat && malformedCommand(err) {
			c.Ops = c.Ops[:0]
			return deferRefusal(q, &pendingRefusal{err, ops, since}, speculative)
		}
		q.finish(Outcome{Err: err})
		return s, false
	}
	return served{q: q, command: sub.Command}, q.propose()
}

// leaseOf returns the lease that a space grants by itself.
func (h *held) leaseOf(id space.ID) time.Duration {
	if def, ok := h.n.control.State().SpaceByID(id); ok {
		return def.Lease
	}
	return shortLease - 1 // whoever knows no space cannot tell
}

// finish proposes the row and answers its calls. What fails because something else has come
// in between goes back into the line. It reports whether no command failed.
func (r *row) finish() (whole bool) {
	h, l := r.h, r.ln.l
	h.lines.left(r.ln, &r.left, len(r.mu.served))
	subs, of := make([]Submission, 0, len(r.mu.served)), make([]served, 0, len(r.mu.served))
	var refused []served
	for _, s := range r.mu.served {
		if s.refused != nil {
			refused = append(refused, s)
			continue
		}
		subs, of = append(subs, Submission{Partition: r.p.ID(), Command: s.command}), append(of, s)
	}
	refused, retried := r.validateRefusals(refused)
	var wg sync.WaitGroup
	if len(refused) > 0 {
		wg.Go(func() {
			unsure := h.confirm(h.ctx, l)
			if h.host.partition(r.p.ID()) != r.p {
				unsure = h.notLeader() // calls may have joined the row after the partition had left
			}
			for _, s := range refused {
				s.q.finish(Outcome{Err: cmp.Or(unsure, s.refused.err)})
			}
		})
	}
	stamp := l.now(r.p.ID())
	beaten, whole := len(subs)+retried > 0, retried == 0
	for i, out := range h.submit(h.ctx, l, subs) {
		q := of[i].q
		v := aftermathOf(out, of[i].command, stamp)
		whole = whole && out.Err == nil && !space.Aborted(out.Reply)
		switch {
		case v.final:
			beaten = false
			q.finish(out)
		case !q.again(v.kept):
			q.finish(Outcome{Reply: spentReply()})
		case q.reopen():
			r.retry(q, v)
		}
	}
	h.lines.served(r.ln, beaten)
	wg.Wait()
	return whole
}

// retry puts a call that has lost a conflict, or met a lock, back into the queue.
func (r *row) retry(q *queued, v aftermath) {
	if v.locked {
		q.ready = time.Now().Add(backoff.Jittered(lockWait))
	}
	r.h.lines.back(r.ln, q, v.met)
}
