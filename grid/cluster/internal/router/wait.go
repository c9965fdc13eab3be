package router

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/wire"
)

const (
	// linkWaits is how many waiting calls share one connection to a member. It
	// carries 1024 requests at once, and ordinary ones have a connection of their
	// own.
	linkWaits = 512
	// maxWaits bounds the waiting calls of one router.
	maxWaits = 16 * linkWaits
	// maxIdleSessions bounds the sessions kept for the next waiting calls in one
	// partition. Any other is forgotten; the partition forgets it after its last
	// deadline.
	maxIdleSessions = 64
	// WaitMargin is how long after the end of a wait its answer may be fetched.
	WaitMargin = DefaultTimeout
	// MaxRound bounds one command that waits, so that its deadline is within what
	// partitions accept however far the estimate of their clock is off.
	MaxRound = maxBudget
	// cancelTime bounds the cancellation of a wait whose caller has gone.
	cancelTime = 5 * time.Second
)

// waitPool is what waiting calls have apart from others. Each has a session to
// itself while it lasts, so that it holds back nobody's settled answers; and
// the connections over which it waits are shared by few enough.
type waitPool struct {
	links []rpc.Links // linkWaits calls each

	mu *waitPoolState
}

type waitPoolState struct {
	sync.Mutex
	// ends is the waits that are ended after their callers have gone, under ctx,
	// which ends when the pool is closed.
	ends         sync.WaitGroup
	ctx          context.Context
	cancel       context.CancelFunc
	callsPerLink [maxWaits / linkWaits]int // calls over each of the links
	idle         map[space.PartitionID][]*session
	closed       bool
}

func newWaitPool(dial wire.Dialer) waitPool {
	p := waitPool{mu: &waitPoolState{idle: map[space.PartitionID][]*session{}}}
	p.mu.ctx, p.mu.cancel = context.WithCancel(context.Background())
	for range p.mu.callsPerLink {
		p.links = append(p.links, rpc.NewLinks(dial))
	}
	return p
}

func (p *waitPool) close() error {
	p.mu.Lock()
	p.mu.closed = true
	p.mu.cancel()
	p.mu.Unlock()
	var failed error
	for i := range p.links {
		failed = errors.Join(failed, p.links[i].Close())
	}
	p.mu.ends.Wait()
	return failed
}

// acquireLink returns the number of the links that one more call that waits goes over;
// false if there are too many.
func (p *waitPool) acquireLink() (over int, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for over < len(p.mu.callsPerLink) && p.mu.callsPerLink[over] >= linkWaits {
		over++
	}
	if over == len(p.mu.callsPerLink) || p.mu.closed {
		return 0, false
	}
	p.mu.callsPerLink[over]++
	return over, true
}

func (p *waitPool) releaseLink(over int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.callsPerLink[over]--
}

// take returns a session for one command that waits in a partition.
func (p *waitPool) take(id space.PartitionID) *session {
	p.mu.Lock()
	defer p.mu.Unlock()
	if idle := p.mu.idle[id]; len(idle) > 0 {
		p.mu.idle[id] = idle[:len(idle)-1]
		return idle[len(idle)-1]
	}
	return newSession(space.SessionID(rand.Uint64() | 1))
}

func (p *waitPool) give(id space.PartitionID, s *session) {
	// The number behind that of a wait stays free: a member cancels with it if the right to wait goes.
	if spare, ok := s.begin(time.Time{}, 0); ok {
		s.release(spare)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.idle[id]) < maxIdleSessions {
		p.mu.idle[id] = append(p.mu.idle[id], s)
	}
}

// Wait carries out a call whose only operation waits, and returns when it has
// its answer. The wait begins when the partition first sees the command and lasts
// as long as the operation says; ctx may end it sooner, and need not have a
// deadline. The call keeps its place in line over any change of leaders.
//
// From space.LevelAtomic on, an entry that becomes available later is only held until
// this call repeats its command, so nothing is taken for a process that has died.
//
// When ctx ends the wait is cancelled. What has been granted meanwhile is in the
// Reply all the same: it is never lost. If nothing has, the Reply says
// space.CodeCancelled. If that cannot be found out either, Err is
// ErrIndeterminate. A wait that ends by itself is answered space.CodeNotFound. If
// nobody could be reached to wait at, Err is ErrUnavailable.
//
// One command waits at most ten minutes. A longer wait is asked for again as often
// as needed, and goes to the end of the line each time.
//
// Wait blocks, with a request open at the leader, but for a goroutine on a member
// that is reached over a connection it costs nobody more than a place in tables. A
// router has room for 8192 such calls; ErrOverloaded is what the next one gets.
func (r *Router) Wait(ctx context.Context, c *Call) {
	c.Reply, c.Err = space.Reply{}, nil
	table := r.State().Table
	switch {
	case len(c.Ops) != 1 || c.Ops[0].Wait <= 0:
		c.Err = &space.Error{Code: space.CodeInvalid, Detail: "a waiting call has one operation, which says how long"}
		return
	case int(c.Partition) >= len(table) || table[c.Partition] == 0:
		c.Err = errNoPartition(c.Partition)
		return
	}
	over, ok := r.waits.acquireLink()
	if !ok {
		c.Err = rpc.ErrOverloaded
		return
	}
	defer r.waits.releaseLink(over)
	s := r.waits.take(c.Partition)
	defer r.waits.give(c.Partition, s)
	w := blockingCall{r: r, group: table[c.Partition], partition: c.Partition, op: r.withConfirm(c.Ops[0]), s: s, links: &r.waits.links[over]}
	for end := time.Now().Add(c.Ops[0].Wait); ; {
		left := time.Until(end)
		w.op.Wait = max(min(left, MaxRound), 1)
		c.Reply, c.Err = w.round(ctx)
		if c.Err != nil || left <= MaxRound || !errors.Is(c.Reply.Err(), space.ErrNotFound) {
			return
		}
	}
}

// withConfirm returns a waiting operation with the two-phase hand-out, if the grid has it.
func (r *Router) withConfirm(o space.Op) space.Op {
	if r.State().Level >= space.LevelAtomic {
		o.Flags |= space.FlagConfirm
	}
	return o
}

// retryNow reports whether a partition asks for a waiting command to be repeated
// without a pause, usually because it holds an entry for it.
func retryNow(reply *space.Reply) bool {
	return reply.Code == space.CodeWaiting && len(reply.Results) > 0
}

// blockingCall is one waiting call.
type blockingCall struct {
	r         *Router
	group     control.GroupID
	partition space.PartitionID
	op        space.Op
	s         *session
	links     *rpc.Links

	id           commandIdentity
	body         []byte // the encoded command; empty: it has no identity yet
	maybeApplied bool   // the command may have been applied
}

// round sends the command until its answer is final, ctx ends, or the wait has
// been over for so long that no answer can be expected any more.
func (w *blockingCall) round(caller context.Context) (space.Reply, error) {
	w.body, w.maybeApplied = nil, false
	defer func() { w.s.release(w.id) }()
	ctx, cancel := context.WithTimeout(caller, w.op.Wait+WaitMargin)
	defer cancel()
	loop := w.newRetryLoop(ctx)
	defer func() { loop.end() }()
	if caller.Err() != nil {
		return cancelled(), nil
	}
	for {
		sent := time.Now()
		reply, err := w.send(loop)
		switch {
		case err == nil && reply.Code != space.CodeWaiting:
			return reply, nil
		case w.r.closed.Load():
			return space.Reply{}, w.fail(rpc.ErrRouterClosed)
		case err == nil:
			// It waits. Usually a slice is over, or an entry is held for the repeat.
			loop.end()
			if loop = w.newRetryLoop(ctx); ctx.Err() == nil && (retryNow(&reply) || time.Since(sent) >= backoff.Max || backoff.Pause(ctx, backoff.Max)) {
				continue
			}
			return w.cancel(ctx)
		case !rpc.Repeatable(err) && !w.maybeApplied:
			return space.Reply{}, err
		case !rpc.Repeatable(err):
			return space.Reply{}, w.fail(err)
		}
		switch {
		case ctx.Err() == nil && loop.retry(err):
		case w.maybeApplied:
			return w.cancel(ctx)
		case caller.Err() == nil:
			return space.Reply{}, w.fail(err)
		default:
			return cancelled(), nil
		}
	}
}

// fail makes a reason why nobody answers an error that says what it proves.
func (w *blockingCall) fail(reason error) error {
	if w.maybeApplied {
		return rpc.Indeterminate(reason)
	}
	return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(reason))
}

// cancelled is the reply to a call that was given up before it was sent.
func cancelled() space.Reply {
	return space.Reply{Code: space.CodeAborted, Results: []space.Result{{Code: space.CodeCancelled}}}
}

func (w *blockingCall) newRetryLoop(ctx context.Context) *retryLoop {
	t := w.r.newRetryLoop(ctx, w.group)
	t.links = w.links
	return t
}

// send sends the command once, or gives it its identity first.
func (w *blockingCall) send(t *retryLoop) (space.Reply, error) {
	svc, err := t.service()
	if err != nil {
		return space.Reply{}, err
	}
	ctx := t.attemptCtx
	if w.body == nil {
		budget := w.op.Wait + WaitMargin + dedupMargin
		if w.id, err = w.r.identifyIn(ctx, w.group, svc, w.partition, w.s, budget); err != nil {
			return space.Reply{}, err
		}
		w.body = w.command(w.id, w.op)
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.WaitSlice+WaitMargin)
	defer cancel()
	reply, err := w.submit(ctx, svc, w.body)
	if err == nil && reply.Code == space.CodeWaiting || errors.Is(err, rpc.ErrIndeterminate) {
		w.maybeApplied = true
	}
	return reply, err
}

func (w *blockingCall) command(id commandIdentity, o space.Op) []byte {
	c := space.Command{
		History: id.history, Session: w.s.id, Sequence: id.sequence, Acked: id.acked, Deadline: id.deadline, Ops: []space.Op{o},
	}
	return c.Append(nil)
}

// submit sends an encoded command once. Replies about its identity become errors.
func (w *blockingCall) submit(ctx context.Context, svc rpc.Service, command []byte) (space.Reply, error) {
	reply, err := decoded(svc.Submit(ctx, w.group, []rpc.Submission{{Partition: w.partition, Command: command}})[0])
	if err != nil {
		return space.Reply{}, err
	}
	v, err := w.r.classifyReply(w.partition, reply.Code, w.maybeApplied)
	switch v {
	case answered:
		return reply, nil
	case outcomeLost:
		err = &lostError{reply.Code.Err()}
	case noEffect:
		w.s.release(w.id)
		w.body = nil
	}
	return space.Reply{}, err
}

// lostError says that the answer of a command is gone for good, so that no repeat
// can have it.
type lostError struct{ reason error }

// Error says what the partition answered instead.
func (e *lostError) Error() string { return e.reason.Error() }

// cancel ends the wait of a command whose caller has gone, and returns what became
// of the command.
func (w *blockingCall) cancel(ctx context.Context) (space.Reply, error) {
	cause := context.Cause(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTime)
	defer cancel()
	id, ok := w.s.after(w.id)
	if !ok {
		return space.Reply{}, w.fail(cause)
	}
	defer w.s.release(id)
	command := w.command(id, space.Op{Code: space.OpCancel, Target: w.id.sequence})
	loop := w.newRetryLoop(ctx)
	defer loop.end()
	for {
		svc, err := loop.service()
		var reply space.Reply
		if err == nil {
			reply, err = w.submit(loop.attemptCtx, svc, command)
		}
		switch {
		case err == nil && errors.Is(reply.Err(), space.ErrForgotten):
			return space.Reply{}, w.fail(cause)
		case err == nil:
			return reply, nil
		case !rpc.Repeatable(err), w.r.closed.Load(), !loop.retry(err):
			return space.Reply{}, w.fail(errors.Join(cause, err))
		}
	}
}
