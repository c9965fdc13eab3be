package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/access"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/wake"
)

const (
	// slowRequestTimeout is how long an answer may take before the other replicas are asked
	// whether one of them leads by now. Who does says so when it serves, and only
	// then is the first one given up; a leader that is merely slow is left in peace.
	// It is far longer than an answer usually takes, and short beside an election.
	slowRequestTimeout = 100 * time.Millisecond
	// maxEarlyRetries bounds how often one request goes on without a pause because a
	// member says that it leads. One that says so and refuses all the same is not
	// asked in a tight loop.
	maxEarlyRetries = 4
)

// errLeaderChanged ends an attempt at a member when another one leads.
var errLeaderChanged = errors.New("cluster: another member leads by now")

// retryLoop is the search for a group's leader on behalf of one request. Whoever has
// one ends it.
type retryLoop struct {
	r      *Router
	ctx    context.Context
	group  control.GroupID
	links  *rpc.Links
	member control.MemberID
	tried  int
	wait   time.Duration
	reason error // why the last attempt came to nothing

	// attemptCtx is the context of the attempt that service has begun: it ends with ctx,
	// or when another member is known to lead.
	attemptCtx context.Context

	// onSlow is called when an attempt takes long, if it is set. It must not block.
	onSlow func()

	mu            sync.Mutex
	leaderFound   chan struct{} // rung when a leader is known; one slot; nil until it is listened for
	ended         bool
	attempt       uint64
	earlyRetries  int                     // pauses that were cut short
	cancelAttempt context.CancelCauseFunc // of now; nil between attempts
	timer         *time.Timer             // of doubt; nil between attempts
	search        searchKey
	stop          func() // listening to search; nil: not listening
}

func (r *Router) newRetryLoop(ctx context.Context, g control.GroupID) *retryLoop {
	return &retryLoop{r: r, ctx: ctx, attemptCtx: ctx, group: g, links: &r.links, wait: backoff.Min}
}

// service returns the service of the member to try, to be used under now. Once the
// request's time is up there is none: what is sent then is carried out for nobody.
func (t *retryLoop) service() (rpc.Service, error) {
	switch {
	case t.ctx.Err() != nil:
		return nil, fmt.Errorf("%w: %w", rpc.ErrUnavailable, context.Cause(t.ctx))
	case t.r.closed.Load():
		return nil, rpc.ErrAfterClose
	}
	g, ok := t.r.State().Group(t.group)
	if !ok {
		g, ok = t.r.State().Group(1) // it was retired, and any member passes the request on
	}
	if !ok || len(g.Replicas) == 0 {
		return nil, fmt.Errorf("%w: group %d has no replicas", rpc.ErrUnavailable, t.group)
	}
	t.member = t.r.presumedLeader(t.group, g, t.tried)
	t.begin()
	return t.r.memberOver(t.attemptCtx, t.links, t.member)
}

// presumedLeader returns who leads a group as last heard, or else whose turn it is after so many tries.
func (r *Router) presumedLeader(id control.GroupID, g *control.Group, tried int) control.MemberID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.mu.leaders[id], g.Replicas[tried%len(g.Replicas)].Member)
}

// begin begins an attempt at t.member.
func (t *retryLoop) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finishLocked()
	// A member that is cut off reaches nobody else either.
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

// end ends the turn. Ending it twice is harmless.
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

// listenLocked waits for a leader to make itself known, another one than except.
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

// onLeaderFound is told that a member leads, once for each listening.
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

// retry learns from a failed attempt and waits for the next one, until somebody
// says that it leads or a while has passed; false when the request's time is up, or the
// router is closed.
func (t *retryLoop) retry(err error) bool {
	t.reason = err
	if errors.Is(err, rpc.ErrRouterClosed) || access.Refused(err) {
		return false
	}
	t.tried++
	hint, except := control.MemberID(""), t.member
	notLeader, isNotLeader := errors.AsType[*rpc.NotLeaderError](err)
	switch {
	case isNotLeader:
		// It says so itself, and so it will if it comes to lead.
		hint, except = notLeader.Leader, ""
	case errors.Is(err, rpc.ErrOverloaded):
		hint = t.member
	}
	t.r.mu.Lock()
	if at := t.r.mu.leaders[t.group]; at == t.member || at == "" {
		t.r.mu.leaders[t.group] = hint
	} else {
		hint = at // another request has found it meanwhile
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
		return t.ctx.Err() == nil // somebody knows better: no need to wait
	}
	if !t.pause(leaderFound) {
		return false
	}
	t.wait = min(2*t.wait, backoff.Max)
	if t.tried%8 == 0 {
		// The state itself may be out of date; what cannot be learnt now will
		// be asked for again.
		if err := t.r.cfg.Topology.Refresh(t.ctx); err != nil {
			t.reason = errors.Join(t.reason, err)
		}
	}
	return true
}

// pause waits for about t.wait, or until told that a leader is known; false if ctx
// ended first.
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
