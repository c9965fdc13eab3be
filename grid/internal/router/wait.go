package router

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// linkWaits is the number of blocking calls that share one connection to a member. A connection
	// carries 1024 concurrent requests, and ordinary requests use a separate one.
	linkWaits = 512
	// maxWaits limits the blocking calls of one router.
	maxWaits = 16 * linkWaits
	// maxIdleSessions limits the pooled sessions for blocking calls in one partition. Extra sessions
	// are dropped, and the partition forgets them after their last deadline.
	maxIdleSessions = 64
	// WaitMargin is how long the reply to a wait can be fetched after the wait has ended.
	WaitMargin = DefaultTimeout
	// MaxRound limits the wait of one blocking command, so that partitions accept its deadline even
	// if the estimate of their clock is far off.
	MaxRound = maxBudget
	// cancelTime is the timeout for cancelling a wait after its caller has given up.
	cancelTime = 5 * time.Second
)

// waitPool holds the sessions and connections of blocking calls. Each call gets its own session, so
// that a long wait does not keep the deduplication records of other commands from being freed. The
// calls are spread over enough connections to stay within the request limit of each.
type waitPool struct {
	links []rpc.Links // linkWaits calls each

	mu *waitPoolState
}

type waitPoolState struct {
	sync.Mutex
	// ends tracks the background cancellations of waits whose callers have returned. They run under
	// ctx, which ends when the pool is closed.
	ends         sync.WaitGroup
	ctx          context.Context
	cancel       context.CancelFunc
	callsPerLink [maxWaits / linkWaits]int // indexed like links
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

// acquireLink reserves capacity for one blocking call, and returns the index of the links to use.
// It returns false if the pool is full or closed.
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

// take returns a session for one blocking command in a partition.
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
	// Skip the sequence number after the wait's: a member uses it to cancel the wait if the user's
	// permission is revoked.
	if spare, ok := s.begin(time.Time{}, 0); ok {
		s.release(spare)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.idle[id]) < maxIdleSessions {
		p.mu.idle[id] = append(p.mu.idle[id], s)
	}
}

// Wait runs a call with a single blocking operation, and returns when it has the reply. The wait
// starts when the partition first sees the command, and lasts as long as the operation specifies.
// ctx can end it sooner, and needs no deadline. The call keeps its position in the wait queue
// across leader changes.
//
// From space.LevelAtomic on, an entry that becomes available later is only reserved until this call
// confirms it by resending its command, so nothing is taken for a dead process.
//
// When ctx ends, the wait is cancelled. Anything granted before the cancellation is still returned
// in Reply, and is never lost. If nothing was granted, Reply has space.CodeCancelled. If the
// outcome cannot be determined, Err is ErrIndeterminate. A wait that times out gets
// space.CodeNotFound. If no leader could be reached, Err is ErrUnavailable.
//
// One command waits for at most ten minutes. A longer wait is reissued as often as needed, and
// moves to the back of the queue each time.
//
// Wait is a long poll: it keeps a request open at the leader. That costs one goroutine on a remote
// member, and otherwise only table entries. A router allows 8192 such calls, and further ones fail
// with ErrOverloaded.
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

// withConfirm enables the two-phase hand-out on a blocking operation, if the grid's level supports
// it.
func (r *Router) withConfirm(o space.Op) space.Op {
	if r.State().Level >= space.LevelAtomic {
		o.Flags |= space.FlagConfirm
	}
	return o
}

// retryNow reports whether a partition asks for a blocking command to be resent without a pause,
// usually because it has reserved an entry for it.
func retryNow(reply *space.Reply) bool {
	return reply.Code == space.CodeWaiting && len(reply.Results) > 0
}

// blockingCall is the state of one call of Router.Wait.
type blockingCall struct {
	r         *Router
	group     control.GroupID
	partition space.PartitionID
	op        space.Op
	s         *session
	links     *rpc.Links

	id           commandIdentity
	body         []byte // the encoded command; nil until it has an identity
	maybeApplied bool   // the command may have been applied
}

// round resends the command until its reply is final, ctx ends, or the wait has been over for
// WaitMargin.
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
			// Still waiting. Usually rpc.WaitSlice has passed, or an entry is reserved for the resend.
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

// fail wraps the reason for a missing reply in ErrIndeterminate if the command may have been
// applied, and in ErrUnavailable otherwise.
func (w *blockingCall) fail(reason error) error {
	if w.maybeApplied {
		return rpc.Indeterminate(reason)
	}
	return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(reason))
}

// cancelled is the reply to a call that was cancelled before it could take effect.
func cancelled() space.Reply {
	return space.Reply{Code: space.CodeAborted, Results: []space.Result{{Code: space.CodeCancelled}}}
}

func (w *blockingCall) newRetryLoop(ctx context.Context) *retryLoop {
	t := w.r.newRetryLoop(ctx, w.group)
	t.links = w.links
	return t
}

// send sends the command once, after assigning it an identity if it has none.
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

// submit sends an encoded command once. A reply that rejects its identity becomes an error.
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

// lostError reports that a command's reply is permanently lost, so a retry cannot recover it.
type lostError struct{ reason error }

// Error says what the partition answered instead.
func (e *lostError) Error() string { return e.reason.Error() }

// cancel cancels the wait after its caller has given up, and returns the command's outcome.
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
