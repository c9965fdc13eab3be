package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// slowRequestTimeout is how long an attempt may take before the other replicas are asked whether
	// one of them has become the leader. The attempt is cancelled only when another replica confirms
	// that it serves as the leader, so a leader that is merely slow is not disturbed. The value is
	// far above the normal latency, and short compared with an election.
	slowRequestTimeout = 100 * time.Millisecond
	// maxEarlyRetries limits how often one request skips its backoff because a member claims to be
	// the leader. It prevents a tight loop against a member that makes the claim and still rejects
	// the request.
	maxEarlyRetries = 4
)

// errLeaderChanged cancels an attempt when another member has become the leader.
var errLeaderChanged = errors.New("cluster: another member leads by now")

// retryLoop holds the retry state of one request to a group's leader. It picks the member for each
// attempt, follows leader hints, and backs off exponentially between attempts. A leader search cuts
// the backoff short, and cancels an attempt that is stuck at a former leader.
//
// Call service before each attempt, retry after a failed one, and end when done.
type retryLoop struct {
	r      *Router
	ctx    context.Context
	group  control.GroupID
	links  *rpc.Links
	member control.MemberID
	tried  int
	wait   time.Duration
	reason error // why the last attempt failed

	// attemptCtx is the context of the attempt that service started. It ends with ctx, or when
	// another member is known to be the leader.
	attemptCtx context.Context

	// onSlow, if set, is called when an attempt exceeds slowRequestTimeout. It must not block.
	onSlow func()

	mu            sync.Mutex
	leaderFound   chan struct{} // signalled when a leader is found; capacity 1; nil before the first search
	ended         bool
	attempt       uint64
	earlyRetries  int                     // backoffs that were cut short
	cancelAttempt context.CancelCauseFunc // cancels attemptCtx; nil between attempts
	timer         *time.Timer             // for slowRequestTimeout; nil between attempts
	search        searchKey
	stop          func() // stops listening to search; nil if not listening
}

func (r *Router) newRetryLoop(ctx context.Context, g control.GroupID) *retryLoop {
	return &retryLoop{r: r, ctx: ctx, attemptCtx: ctx, group: g, links: &r.links, wait: backoff.Min}
}

// service starts an attempt and returns the service of the member to try, which must be called with
// attemptCtx. It fails once the request's context has ended, so that no work is sent for a caller
// that has given up.
func (t *retryLoop) service() (rpc.Service, error) {
	switch {
	case t.ctx.Err() != nil:
		return nil, fmt.Errorf("%w: %w", rpc.ErrUnavailable, context.Cause(t.ctx))
	case t.r.closed.Load():
		return nil, rpc.ErrAfterClose
	}
	g, ok := t.r.State().Group(t.group)
	if !ok {
		g, ok = t.r.State().Group(1) // the group was retired; any member forwards the request
	}
	if !ok || len(g.Replicas) == 0 {
		return nil, fmt.Errorf("%w: group %d has no replicas", rpc.ErrUnavailable, t.group)
	}
	t.member = t.r.presumedLeader(t.group, g, t.tried)
	t.begin()
	return t.r.memberOver(t.attemptCtx, t.links, t.member)
}

// presumedLeader returns a group's last known leader. If there is none, it picks a replica
// round-robin by the number of tries.
func (r *Router) presumedLeader(id control.GroupID, g *control.Group, tried int) control.MemberID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.mu.leaders[id], g.Replicas[tried%len(g.Replicas)].Member)
}

// begin starts an attempt at t.member.
func (t *retryLoop) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finishLocked()
	// An attempt at the local member needs no search: if that member is cut off, so is this router.
	here := t.r.cfg.Local != nil && t.member == t.r.cfg.Self
	if t.attemptCtx = t.ctx; !here {
		t.attemptCtx, t.cancelAttempt = context.WithCancelCause(t.ctx)
	}
	if here && t.onSlow == nil {
		return
	}
	attempt, member := t.attempt, t.member
	t.timer = time.AfterFunc(slowRequestTimeout, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.attempt != attempt {
			return
		}
		if !here {
			t.listenLocked(member)
		}
		if t.onSlow != nil {
			t.onSlow()
		}
	})
}

// finishLocked ends an attempt.
func (t *retryLoop) finishLocked() {
	t.attempt++
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
	if t.cancelAttempt != nil {
		t.cancelAttempt(nil)
		t.cancelAttempt = nil
	}
}

// end releases the loop's timer and search. It is idempotent.
func (t *retryLoop) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	t.finishLocked()
	if t.stop != nil {
		t.stop()
		t.stop = nil
	}
}

// listenLocked joins the search for a leader other than except.
func (t *retryLoop) listenLocked(except control.MemberID) {
	key := searchKey{t.group, except}
	if t.ended || t.stop != nil && t.search == key {
		return
	}
	if t.stop != nil {
		t.stop()
	}
	if t.leaderFound == nil {
		t.leaderFound = make(chan struct{}, 1)
	}
	t.search, t.stop = key, t.r.searches.listen(t.r, key, t.onLeaderFound)
}

// onLeaderFound is the search's callback. It is called once for each registration.
func (t *retryLoop) onLeaderFound(leader control.MemberID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stop = nil
	if t.earlyRetries < maxEarlyRetries {
		t.earlyRetries++
		wake.Signal(t.leaderFound)
	}
	if t.cancelAttempt != nil && leader != t.member {
		t.cancelAttempt(errLeaderChanged)
	}
}

// noteFailure records why an attempt failed. One that the deadline cut short without effect says less than the
// refusal of a sealed site before it, which is kept.
func (t *retryLoop) noteFailure(err error) {
	cutShort := t.ctx.Err() != nil && errors.Is(err, rpc.ErrUnavailable) && !errors.Is(err, rpc.ErrIndeterminate)
	if !cutShort || !errors.Is(t.reason, seal.ErrSealed) {
		t.reason = err
	}
}

// retry updates the cached leader from a failed attempt, and then waits until a leader is found or
// the backoff has passed. It returns false if the request's context has ended, the router is
// closed, access was refused, this member's site has given up its role, or the member has shed a request
// that may be shed and the budget for retries is used up.
func (t *retryLoop) retry(err error) bool {
	t.noteFailure(err)
	if errors.Is(err, rpc.ErrRouterClosed) || access.Refused(err) || !t.r.afterSeal(t.ctx, err) {
		return false
	}
	if errors.Is(err, admission.ErrRefused) && admission.MayShed(t.ctx) && !t.r.shedRetries.take() {
		return false
	}
	t.tried++
	hint, except := control.MemberID(""), t.member
	notLeader, isNotLeader := errors.AsType[*rpc.NotLeaderError](err)
	switch {
	case isNotLeader:
		// The member is responsive, so include it in the search: it may become the leader.
		hint, except = notLeader.Leader, ""
	case errors.Is(err, rpc.ErrOverloaded):
		hint = t.member
	}
	t.r.mu.Lock()
	if at := t.r.mu.leaders[t.group]; at == t.member || at == "" {
		t.r.mu.leaders[t.group] = hint
	} else {
		hint = at // another request has found the leader meanwhile
	}
	t.r.mu.Unlock()
	t.mu.Lock()
	t.finishLocked()
	if !errors.Is(err, rpc.ErrOverloaded) && t.earlyRetries < maxEarlyRetries {
		t.listenLocked(except)
	}
	leaderFound := t.leaderFound
	t.mu.Unlock()
	if hint != "" && hint != t.member && t.tried == 1 {
		return t.ctx.Err() == nil // follow the first hint without backoff
	}
	if !t.pause(leaderFound) {
		return false
	}
	t.wait = min(2*t.wait, backoff.Max)
	if t.tried%8 == 0 {
		// The topology itself may be stale. A failed refresh is tried again later.
		if err := t.r.cfg.Topology.Refresh(t.ctx); err != nil {
			t.reason = errors.Join(t.reason, err)
		}
	}
	return true
}

// pause sleeps for t.wait with jitter, or until a leader is found. It returns false if ctx ends
// first.
func (t *retryLoop) pause(leaderFound <-chan struct{}) bool {
	timer := time.NewTimer(backoff.Jittered(t.wait))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-leaderFound:
		return true
	case <-t.ctx.Done():
		return false
	}
}
