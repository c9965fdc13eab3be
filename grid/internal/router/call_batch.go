package router

import (
	"context"
	"errors"
	"hash/maphash"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Call batching: calls of handlers for a hot key go to a remote leader in one request (see
// rpc.Party). A batch takes every call that arrives while it is being assembled, and does not wait
// for earlier batches. Only a call's first attempt is batched; retries are sent alone.

const (
	// minCallsToBatch is the number of calls in progress for one key above which further calls are
	// batched.
	minCallsToBatch = 16
	// callBatchPause is how long batching is suspended for a key after the leader has answered
	// rpc.ErrNoLine.
	callBatchPause = 250 * time.Millisecond
	// keyLoadBuckets is the number of counters in a keyLoadTable.
	keyLoadBuckets = 256
)

// keyLoadTable detects hot keys by counting the calls in progress for each key hash. A collision
// costs at most an occasional extra round trip.
type keyLoadTable struct {
	seed  maphash.Seed
	began time.Time
	all   [keyLoadBuckets]keyLoad
}

type keyLoad struct {
	calls  atomic.Int32
	paused atomic.Int64 // end of the batching pause, in nanoseconds since began
}

func (ds *keyLoadTable) of(key []byte) *keyLoad {
	return &ds.all[maphash.Bytes(ds.seed, key)%keyLoadBuckets]
}

// callBatcher batches the calls of handlers for one partition.
type callBatcher struct {
	// slots is a semaphore with one slot for each batched call. Its capacity equals a connection's
	// limit on concurrent requests, so batching does not let a client put more calls into the
	// leader's per-key queue. Further calls wait here in FIFO order.
	slots chan struct{}

	mu   sync.Mutex
	open *callBatch // the batch being assembled
}

// enter acquires a slot. It returns false if ctx ends first.
func (ps *callBatcher) enter(ctx context.Context) bool {
	select {
	case ps.slots <- struct{}{}:
		return true
	default:
	}
	select {
	case ps.slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// callBatch is the calls that share one request.
type callBatch struct {
	request rpc.Party
	answers []chan rpc.Outcome // by index in the request; capacity 1 each
	member  control.MemberID   // the member that the request went to; valid after an error

	// The request is cancelled when the last reference is dropped.
	refs   atomic.Int32
	cancel context.CancelFunc
}

func (x *callBatch) leave() {
	if x.refs.Add(-1) == 0 {
		x.cancel()
	}
}

// invokeBatched sends a call in a batch if its key is hot. The outcome is rpc.ErrNoLine if the call
// must be sent alone instead. With any other error, it also returns the member that was asked.
func (r *Router) invokeBatched(ctx context.Context, x *pendingInvocation, d *keyLoad) (rpc.Outcome, control.MemberID) {
	alone := rpc.Outcome{Err: rpc.ErrNoLine}
	if d.calls.Load() <= minCallsToBatch || len(x.Body)+len(x.ID) > maxBatchedCallBytes || r.State().Level < space.LevelParties ||
		time.Since(r.keyLoads.began) < time.Duration(d.paused.Load()) || r.leadsHere(x.group) {
		return alone, ""
	}
	s := r.session(x.Partition)
	if !s.callBatcher.enter(ctx) {
		return alone, ""
	}
	defer func() { <-s.callBatcher.slots }()
	now := time.Now()
	end, _ := ctx.Deadline()
	if ctx.Err() != nil || !x.begin(s.begin(now, budget(end.Sub(now)))) {
		return alone, ""
	}
	answer, ok := r.answers.Get().(chan rpc.Outcome)
	if !ok {
		answer = make(chan rpc.Outcome, 1)
	}
	batch := r.joinCallBatch(&s.callBatcher, x, answer)
	defer batch.leave()
	select {
	case out := <-answer:
		r.answers.Put(answer)
		if errors.Is(out.Err, rpc.ErrNoLine) {
			d.paused.Store(int64(time.Since(r.keyLoads.began) + callBatchPause))
		}
		return out, batch.member
	case <-ctx.Done():
		return rpc.Outcome{Err: rpc.Indeterminate(context.Cause(ctx))}, ""
	}
}

// leadsHere reports whether the member in this process is the presumed leader of a group.
func (r *Router) leadsHere(id control.GroupID) bool {
	g, ok := r.State().Group(id)
	return r.cfg.Local != nil && ok && len(g.Replicas) > 0 && r.presumedLeader(id, g, 0) == r.cfg.Self
}

// joinCallBatch adds a call to the open batch, or starts a new one.
func (r *Router) joinCallBatch(ps *callBatcher, x *pendingInvocation, answer chan rpc.Outcome) *callBatch {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.open == nil || len(ps.open.answers) == rpc.MaxParty || ps.open.request.Size() > maxBatchedCallBytes {
		ctx, cancel := context.WithCancel(context.Background())
		ps.open = &callBatch{cancel: cancel}
		ps.open.refs.Store(1) // held until the batch is closed to new calls
		loop := r.newRetryLoop(ctx, x.group)
		loop.links = r.linksFor(x.Partition)
		go ps.send(loop, ps.open)
	}
	ps.open.request.Add(x.group, &x.Invocation)
	ps.open.answers = append(ps.open.answers, answer)
	ps.open.refs.Add(1)
	return ps.open
}

// send sends a batch once and delivers an outcome to each of its callers.
func (ps *callBatcher) send(loop *retryLoop, x *callBatch) {
	defer loop.end()
	runtime.Gosched() // callers that have just been answered are about to call again
	ps.mu.Lock()
	if ps.open == x {
		ps.open = nil
	}
	ps.mu.Unlock()
	x.leave()
	svc, err := loop.service()
	x.member = loop.member
	if remote, ok := svc.(*rpc.Remote); ok {
		err = x.request.Send(loop.attemptCtx, remote, func(at int, out rpc.Outcome) {
			x.answers[at] <- out
			x.answers[at] = nil
		})
	} else if err == nil {
		err = rpc.ErrNoLine // the member in this process has become the leader
	}
	for _, answer := range x.answers {
		if answer != nil {
			answer <- rpc.Outcome{Err: err}
		}
	}
}
