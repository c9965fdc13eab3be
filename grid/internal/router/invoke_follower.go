package router

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// A follower gets no calls of a handler for followerPause after it has declined more than maxDeclined of
	// declineWindow calls.
	followerPause              = time.Second
	maxDeclined, declineWindow = 8, 64
	// followerProbeTimeout is how long a follower may take to say who leads, before its calls go to the leader.
	followerProbeTimeout = 250 * time.Millisecond
)

// followerCalls spreads the calls of handlers over the members, so that the leaders do not run all application code. A
// follower is here any member that does not lead the call's group: see runnerOf for the choice. It declines a call that
// meets contention. Declined calls, retries and calls for a hot key go to the leader, which has the queues.
type followerCalls struct {
	members sync.Map // control.MemberID to *followerState
	spares  atomic.Pointer[spareMembers]
}

// followerState is a circuit breaker for one follower.
type followerState struct {
	mu       sync.Mutex
	probed   time.Time
	silent   bool // it has failed a call or the last probe
	handlers [handlerBuckets]declineCount
}

type declineCount struct {
	calls, declined int
	pausedUntil     time.Time
}

// invokeOnFollower makes the first attempt of a call on a follower, if there is one for it. It reports whether the call has
// ended.
func (r *Router) invokeOnFollower(ctx context.Context, x *pendingInvocation, route callroute.Route) (ended bool) {
	choice, ok := r.chooseFollower(ctx, x, route)
	if !ok {
		return false
	}
	now := time.Now()
	end, _ := ctx.Deadline()
	if ctx.Err() != nil || !x.begin(r.session(x.Partition).begin(now, budget(end.Sub(now)))) {
		return false
	}
	if r.handleInvokeOutcome(x, r.askFollower(ctx, x, choice)) == nil {
		return true
	}
	if !x.call.maybeApplied { // with the same identity, the leader would first get the follower's aborted attempt
		r.release(&x.call)
		x.call.begun = false
	}
	return false
}

// PassOn is for the leader of g, and a call whose caller does not spread its calls. It runs the call on another member if
// a router would have sent it there. Otherwise it returns rpc.ErrLeaderOnly, as it does if that member declines. It counts the
// call as in progress until the leader calls done.
func PassOn(ctx context.Context, r *Router, g control.GroupID, call *rpc.Invocation) (reply []byte, done func(), err error) {
	load := r.calls.enter(call.Key)
	done = func() { r.calls.leave(load) }
	x := pendingInvocation{Invocation: *call, group: g}
	facts := r.factsOf(&x, load)
	route := callroute.Choose(&facts)
	if route&callroute.ToOther == 0 {
		return nil, done, rpc.ErrLeaderOnly
	}
	choice, ok := r.chooseFollower(ctx, &x, route)
	if !ok || choice.member == r.cfg.Self {
		return nil, done, rpc.ErrLeaderOnly
	}

	out := r.askFollower(ctx, &x, choice)
	if out.Err != nil && rpc.Repeatable(out.Err) && !errors.Is(out.Err, rpc.ErrIndeterminate) {
		return nil, done, rpc.ErrLeaderOnly
	}
	return out.Reply, done, out.Err
}

// followerChoice is the follower that gets a call, with the circuit breaker of its handler.
type followerChoice struct {
	member control.MemberID
	state  *followerState
	bucket int
}

// chooseFollower returns the follower that should run a call, and false if the leader should.
func (r *Router) chooseFollower(ctx context.Context, x *pendingInvocation, route callroute.Route) (followerChoice, bool) {
	member, ok := r.followerFor(x, route)
	if !ok {
		return followerChoice{}, false
	}
	found, known := r.followers.members.Load(member)
	if !known {
		found, _ = r.followers.members.LoadOrStore(member, new(followerState))
	}
	f := found.(*followerState)
	paused, silent := f.status(x.bucket)
	return followerChoice{member, f, x.bucket}, !paused && (!silent || r.probeFollower(ctx, x.group, member, f, followerPause))
}

// askFollower sends a call to a follower. The time that a handler may take is unknown, so a slow call is given up
// only if its follower fails a probe.
func (r *Router) askFollower(ctx context.Context, x *pendingInvocation, to followerChoice) (out rpc.Outcome) {
	member, f := to.member, to.state
	if member != r.cfg.Self || r.cfg.Local == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		g := x.group
		defer time.AfterFunc(slowRequestTimeout, func() {
			for ctx.Err() == nil && r.probeFollower(ctx, g, member, f, slowRequestTimeout) {
				backoff.Pause(ctx, slowRequestTimeout)
			}
			cancel()
		}).Stop()
	}
	svc, err := r.memberOver(ctx, r.linksFor(x.Partition), member)
	if out.Err = err; err == nil {
		out.Reply, out.Err = svc.Invoke(ctx, x.group|rpc.OnFollower, x.Invocation)
	}
	f.count(to.bucket, out.Err)
	return out
}

// probeFollower reports whether a member answers and has a leader. Callers share a probe that began within maxAge, and
// get the result before it while it runs.
func (r *Router) probeFollower(ctx context.Context, g control.GroupID, member control.MemberID, f *followerState, maxAge time.Duration) bool {
	f.mu.Lock()
	due, silent := time.Since(f.probed) >= maxAge, f.silent
	if due {
		f.probed = time.Now()
	}
	f.mu.Unlock()
	if !due {
		return !silent
	}
	probe, cancel := context.WithTimeout(ctx, followerProbeTimeout)
	defer cancel()
	err := r.askForLeader(probe, g, member)
	hint, follows := errors.AsType[*rpc.NotLeaderError](err)
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() == nil {
		f.silent = err != nil && (!follows || hint.Leader == "")
	}
	return !f.silent
}

// askForLeader asks a member who leads a group. One without a replica cannot know, so it tries to reach the leader.
func (r *Router) askForLeader(ctx context.Context, g control.GroupID, member control.MemberID) error {
	s := r.State()
	asked := Own(s, g)
	if slices.Contains(r.spareMembers(s), member) {
		if asked |= rpc.OnFollower; member == r.cfg.Self && r.cfg.Local != nil {
			_, err := r.handshake(ctx, g)
			return err
		}
	}
	svc, err := r.member(ctx, member)
	if err == nil {
		_, err = svc.Hello(ctx, asked)
	}
	return err
}

func (f *followerState) status(bucket int) (paused, silent bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Until(f.handlers[bucket].pausedUntil) > 0, f.silent
}

// count records the error of a call.
func (f *followerState) count(bucket int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := &f.handlers[bucket]
	c.calls++
	if err != nil && rpc.Repeatable(err) {
		c.declined++
		if !errors.Is(err, rpc.ErrOverloaded) { // as ErrLeaderOnly is
			f.silent, f.probed = true, time.Now()
		}
	}
	switch {
	case c.declined > maxDeclined:
		*c = declineCount{pausedUntil: time.Now().Add(followerPause)}
	case c.calls >= declineWindow:
		c.calls, c.declined = 0, 0
	}
}
