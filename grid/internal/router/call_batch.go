package router

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// Call batching: calls of handlers go to a remote leader in one request (see rpc.Party), whatever their keys. A batch takes
// every call that arrives while it is being assembled, and does not wait for earlier batches. Only a call's first attempt is
// batched; retries are sent alone.

// callBatcher assembles the batches for one group.
type callBatcher struct {
	mu   sync.Mutex
	open *callBatch // the batch being assembled
	// lastCalls is the size of the last batch, which the next one is likely to have too.
	lastCalls int
}

// callSlots is a semaphore with one slot for each batched call of a partition. Its capacity equals a connection's
// limit on concurrent requests, so batching does not let a client put more calls into the
// leader's per-key queue. Further calls wait here in FIFO order.
type callSlots chan struct{}

// enter acquires a slot. It returns false if ctx ends first.
func (s callSlots) enter(ctx context.Context) bool {
	select {
	case s <- struct{}{}:
		return true
	default:
	}
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// callBatch is the calls that share one request.
type callBatch struct {
	request *rpc.Party        // only send may use it once the batch is closed
	answers []chan rpc.Answer // by index in the request; capacity 1 each
	member  control.MemberID  // the member that the request went to; valid after an error

	// The request is cancelled when the last reference is dropped.
	refs   atomic.Int32
	cancel context.CancelFunc
}

func (x *callBatch) leave() {
	if x.refs.Add(-1) == 0 {
		x.cancel()
	}
}

// invokeShared sends a call in a batch, unless it first needs a handshake. After an error, asked is the member that got it.
func (r *Router) invokeShared(ctx context.Context, x *pendingInvocation) (out rpc.Outcome, asked control.MemberID, sent bool) {
	s := r.session(x.Partition)
	if !s.callSlots.enter(ctx) {
		return out, "", false
	}
	defer func() { <-s.callSlots }()
	now := time.Now()
	end, _ := ctx.Deadline()
	if ctx.Err() != nil || !x.begin(s.begin(now, budget(end.Sub(now)))) {
		return out, "", false
	}

	answer, ok := r.answers.Get().(chan rpc.Answer)
	if !ok {
		answer = make(chan rpc.Answer, 1)
	}
	batch := r.joinCallBatch(x, end.Sub(now), answer)
	defer batch.leave()
	select {
	case a := <-answer:
		r.answers.Put(answer)
		if a.Reply != nil || !rpc.Repeatable(a.Err) { // otherwise it may not come from the leader
			r.calls.report(x.bucket, a.Length)
		}
		return a.Outcome, batch.member, true
	case <-ctx.Done():
		return rpc.Outcome{Err: rpc.Indeterminate(context.Cause(ctx))}, "", true
	}
}

// joinCallBatch adds a call to the open batch of its group, or starts a new one.
func (r *Router) joinCallBatch(x *pendingInvocation, timeout time.Duration, answer chan rpc.Answer) *callBatch {
	ps := &r.callBatchers[x.group]
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.open == nil || len(ps.open.answers) == rpc.MaxParty || ps.open.request.Size() > maxBatchedCallBytes {
		ctx, cancel := context.WithCancel(context.Background())
		ps.open = &callBatch{request: rpc.NewParty(), answers: make([]chan rpc.Answer, 0, ps.lastCalls), cancel: cancel}
		ps.open.refs.Store(1) // held until the batch is closed to new calls
		loop := r.newRetryLoop(ctx, x.group)
		// Batches that wait for one key then fill only that key's connection.
		loop.links = r.linksFor(x.Partition)
		go ps.send(loop, ps.open)
	}
	ps.open.request.Add(x.group, &x.Invocation, timeout)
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
	ps.lastCalls = len(x.answers)
	ps.mu.Unlock()
	defer x.request.Release()
	x.leave()
	svc, err := loop.service()
	x.member = loop.member
	if remote, ok := svc.(*rpc.Remote); ok {
		err = x.request.Send(loop.attemptCtx, remote, func(a *rpc.Answer) {
			x.answers[a.Place] <- *a
			x.answers[a.Place] = nil
		})
	} else if err == nil {
		err = &rpc.NotLeaderError{Group: loop.group, Leader: loop.member} // the member in this process has become the leader
	}
	for _, answer := range x.answers {
		if answer != nil {
			answer <- rpc.Answer{Outcome: rpc.Outcome{Err: err}}
		}
	}
}
