package hotkey

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// Short calls run to completion, one after another, so that none needs a goroutine or a proposal of its own. They wait in
// one FIFO queue. A lane is a goroutine that takes calls from it until it is empty, proposes their commands together, and
// ends when it has answered them. Meanwhile the next lane runs the calls that arrive.
//
// The calls of a lane read the applied state, and not each other's writes. One that loses a conflict moves to the queue of
// the contended key, as a call that runs alone does.
//
// A watchdog protects the calls from one whose handler blocks or runs long. It proposes those that the lane has run, and
// starts another lane. The slow call keeps its goroutine and commits by itself, so its handler does not run again.

const (
	// A lane stops running calls after maxLaneCalls or laneTime, so that the first ones are not held back.
	maxLaneCalls = 256
	laneTime     = 4 * time.Millisecond
	// callsPerLane is the number of waiting calls for each running lane from which another one starts, if a processor is left.
	callsPerLane = 8
	// WatchTime is the period of the watchdog. A lane has stalled if one call spans a whole period.
	WatchTime = time.Millisecond
	// maxLaneBacklog limits the waiting calls. It is far above what admission control lets in, and further calls run alone.
	maxLaneBacklog = 1 << 16
)

// errLeftLane tells a call that it has had no effect in its lane, and must run alone.
var errLeftLane = errors.New("cluster: the call has left its lane")

// lanes is the state of a scheduler's lanes.
type lanes struct {
	sc   *Scheduler
	most int // that run handlers at once

	mu struct {
		sync.Mutex
		waiting  []*queuedCall // those before head have been taken
		head     int
		running  []*lane
		watchdog *time.Timer
		watching bool
	}
}

// lane is one batch of calls. Its fields are guarded by the mutex of lanes.
type lane struct {
	leader  Leader // of all its calls; nil before the first
	begun   time.Time
	served  []executedCall
	bytes   int
	current *queuedCall
	// started counts its calls, and seen is that count at the watchdog's last look.
	started, seen int
	stalled       bool // the watchdog has taken over served
}

func newLanes(sc *Scheduler) *lanes { return &lanes{sc: sc, most: runtime.GOMAXPROCS(0)} }

// add makes a call wait for a lane. It does not block.
func (x *lanes) add(l Leader, q *queuedCall) {
	q.leader = l
	x.mu.Lock()
	full := x.backlogLocked() >= maxLaneBacklog
	if !full {
		x.mu.waiting = append(x.mu.waiting, q)
		x.startLocked()
	}
	x.mu.Unlock()
	if full {
		q.finish(rpc.Outcome{Err: errLeftLane})
	}
}

func (x *lanes) backlogLocked() int { return len(x.mu.waiting) - x.mu.head }

// startLocked starts a lane if the waiting calls need one, and otherwise makes sure that the running ones are watched.
func (x *lanes) startLocked() {
	backlog, running := x.backlogLocked(), len(x.mu.running)
	if backlog > running*callsPerLane && running < x.most {
		ln := &lane{}
		x.mu.running = append(x.mu.running, ln)
		x.sc.cfg.Pool.Go(func() { x.serve(ln) })
	}
	if backlog > 0 && running > 0 {
		x.watchLocked()
	}
}

// serve is the goroutine of a lane.
func (x *lanes) serve(ln *lane) {
	buf := commandBuffers.Get().(*commandBuffer)
	var last executedCall
	for {
		now := time.Now()
		q, done := x.next(ln, last, now)
		if q == nil {
			buf.release()
			if len(done) > 0 {
				x.commit(done)
			}
			return
		}
		last = x.run(q, buf, now)
	}
}

// next adds the call that a lane has just run to its batch, unless last is zero. It returns the next call to run, or else
// the calls to commit.
func (x *lanes) next(ln *lane, last executedCall, now time.Time) (q *queuedCall, done []executedCall) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if last.q != nil {
		ln.served = append(ln.served, last)
		ln.bytes += len(last.sub.Command)
	}
	if ln.stalled {
		return nil, ln.served
	}

	backlog := x.backlogLocked()
	if ln.started == 0 && backlog > 0 {
		ln.leader, ln.begun = x.mu.waiting[x.mu.head].leader, now
		ln.served = make([]executedCall, 0, min(backlog, maxLaneCalls))
	}
	full := ln.started == maxLaneCalls || ln.bytes >= MaxBatchBytes || now.Sub(ln.begun) >= laneTime
	if backlog == 0 || full || x.mu.waiting[x.mu.head].leader != ln.leader {
		x.retireLocked(ln)
		return nil, ln.served
	}

	ln.current = x.takeLocked()
	if ln.started++; len(ln.served) > 0 || backlog > 1 { // a lone call delays nobody, and saves the timer
		x.watchLocked()
	}
	return ln.current, nil
}

// takeLocked removes the first waiting call. It moves the rest to the front once that costs no more than the calls taken.
func (x *lanes) takeLocked() *queuedCall {
	q := x.mu.waiting[x.mu.head]
	x.mu.head++
	if left := x.backlogLocked(); left <= x.mu.head {
		copy(x.mu.waiting, x.mu.waiting[x.mu.head:])
		clear(x.mu.waiting[left:])
		x.mu.waiting, x.mu.head = x.mu.waiting[:left], 0
	}
	return q
}

// retireLocked notes that a lane takes no more calls.
func (x *lanes) retireLocked(ln *lane) {
	x.mu.running = slices.DeleteFunc(x.mu.running, func(other *lane) bool { return other == ln })
	x.startLocked()
	if len(x.mu.running) == 0 && x.mu.watching && x.mu.watchdog.Stop() {
		x.mu.watching = false
	}
}

func (x *lanes) watchLocked() {
	switch {
	case x.mu.watching:
	case x.mu.watchdog == nil:
		x.mu.watchdog = time.AfterFunc(WatchTime, x.watch)
	default:
		x.mu.watchdog.Reset(WatchTime)
	}
	x.mu.watching = true
}

// watch is one look of the watchdog.
func (x *lanes) watch() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.mu.watching = false
	for _, ln := range slices.Clone(x.mu.running) {
		if ln.started > ln.seen || ln.current == nil {
			ln.seen = ln.started
			continue
		}
		ln.current.meter.CountStall()
		served := ln.served
		ln.served, ln.stalled = nil, true
		x.retireLocked(ln)
		if len(served) > 0 {
			x.sc.cfg.Pool.Go(func() { x.commit(served) })
		}
	}
	if x.backlogLocked() > 0 || slices.ContainsFunc(x.mu.running, func(ln *lane) bool { return len(ln.served) > 0 }) {
		x.watchLocked()
	}
}

// run runs the handler of a call. The result is zero if the call is answered, or has left the lane.
func (x *lanes) run(q *queuedCall, buf *commandBuffer, now time.Time) executedCall {
	sc, l := x.sc, q.leader
	home := l.Partition(q.call.Partition)
	switch {
	case q.gone(now):
		q.finish(rpc.Outcome{Err: leftQueueError(q)})
		return executedCall{}
	case home == nil || !l.Serving():
		q.finish(rpc.Outcome{Err: l.NotLeader()})
		return executedCall{}
	case q.meter.Length() == callroute.Long: // the calls before it have shown that
		q.finish(rpc.Outcome{Err: errLeftLane})
		return executedCall{}
	}

	view := sc.newView(l, home, q, now)
	view.scratch, view.inLane = buf.run[:0], true
	ops, err := sc.handle(l, view)
	s, behind, err := sc.encodeRun(l, view, buf, ops, err, true)
	buf.fit()
	switch {
	case err != nil:
		q.finish(rpc.Outcome{Err: err})
	case behind.key != nil:
		sc.joinOrFail(l, behind, q)
	case s.refused != nil || q.propose():
		return s
	}
	return executedCall{}
}

// commit proposes the commands of calls that have one leader, and answers the calls or moves them on.
func (x *lanes) commit(served []executedCall) {
	l := served[0].q.leader
	x.sc.commit(l, served, func(time.Duration) {}, func(q *queuedCall, v retryDecision) {
		if v.locked { // it has to pause first
			q.finish(rpc.Outcome{Err: errLeftLane})
			return
		}
		x.sc.joinOrFail(l, q.contendedKey(v), q)
	})
}
