package router

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// minCallsToSpread is the number of calls in progress from which a router uses followers. Below it the leader has
	// time, and a follower would only add a round trip.
	minCallsToSpread = 4
	// A follower gets no calls of a handler for followerPause after it has declined more than maxDeclined of
	// declineWindow calls.
	followerPause              = time.Second
	maxDeclined, declineWindow = 8, 64
	// handlerBuckets is the number of those counts for each follower. Handlers that share one are paused together.
	handlerBuckets = 32
	// followerProbeTimeout is how long a follower may take to say who leads, before its calls go to the leader.
	followerProbeTimeout = 250 * time.Millisecond
)

// followerCalls spreads the calls of handlers over the replicas of a grid that has one group, so that its leader does
// not run all application code. The routing key chooses the replica, except that a follower keeps the calls that begin
// in its own process. A follower declines a call that meets contention. Declined calls, retries and calls
// for a hot key go to the leader, which has the queues.
type followerCalls struct {
	inProgress atomic.Int32 // all calls of the router
	members    sync.Map     // control.MemberID to *followerState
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

// invokeOnFollower makes the first attempt of a call on a follower, if it should. It reports whether the call has
// ended.
func (r *Router) invokeOnFollower(ctx context.Context, x *pendingInvocation, load *keyLoad) (ended bool) {
	member, ok := r.followerFor(x, load)
	if !ok {
		return false
	}
	found, known := r.followers.members.Load(member)
	if !known {
		found, _ = r.followers.members.LoadOrStore(member, new(followerState))
	}
	f := found.(*followerState)
	bucket := int((maphash.String(r.keyLoads.seed, x.Unit) + maphash.String(r.keyLoads.seed, x.Handler)) % handlerBuckets)
	if paused, silent := f.status(bucket); paused || silent && !r.probeFollower(ctx, x.group, member, f, followerPause) {
		return false
	}
	now := time.Now()
	end, _ := ctx.Deadline()
	if ctx.Err() != nil || !x.begin(r.session(x.Partition).begin(now, budget(end.Sub(now)))) {
		return false
	}
	out := r.askFollower(ctx, x, member, f)
	f.count(bucket, out.Err)
	if r.handleInvokeOutcome(x, out) == nil {
		return true
	}
	if !x.call.maybeApplied { // with the same identity, the leader would first get the follower's aborted attempt
		r.release(&x.call)
		x.call.begun = false
	}
	return false
}

// followerFor returns the follower that should run a call, and false if the leader should.
func (r *Router) followerFor(x *pendingInvocation, load *keyLoad) (control.MemberID, bool) {
	s, calls := r.State(), r.followers.inProgress.Load()
	// The counter of a key also has the calls of other keys, about calls/keyLoadBuckets of them.
	hot := load.calls.Load() > 2+4*calls/keyLoadBuckets
	if calls < minCallsToSpread || hot || len(s.Groups) != 1 || !control.PrefersOneGroup(s) || x.Unit == access.PortUnit {
		return "", false
	}
	g := &s.Groups[0]
	if len(g.Replicas) < 2 {
		return "", false
	}
	leader := r.presumedLeader(g.ID, g, 0)
	chosen := g.Replicas[int(space.Slot(x.Key))%len(g.Replicas)]
	if own, ok := g.Replica(r.cfg.Self); ok && r.cfg.Local != nil && own.Member != leader {
		chosen = own
	}
	return chosen.Member, chosen.Member != leader && chosen.Role == control.Voter
}

// askFollower sends a call to a follower. The time that a handler may take is unknown, so a slow call is given up
// only if its follower fails a probe.
func (r *Router) askFollower(ctx context.Context, x *pendingInvocation, member control.MemberID, f *followerState) (out rpc.Outcome) {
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
	svc, err := r.member(probe, member)
	if err == nil {
		_, err = svc.Hello(probe, Own(r.State(), g))
	}
	hint, follows := errors.AsType[*rpc.NotLeaderError](err)
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() == nil {
		f.silent = err != nil && (!follows || hint.Leader == "")
	}
	return !f.silent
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

// SubmitFor sends a command that has another client's identity to the leader of a group, and resends it until its
// outcome is known or ctx ends. It shares a request with r's own commits.
func SubmitFor(ctx context.Context, r *Router, g control.GroupID, sub rpc.Submission) rpc.Outcome {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	loop := r.newRetryLoop(ctx, g)
	defer loop.end()
	out, doubt := rpc.Outcome{Err: rpc.ErrUnavailable}, false
	sent := len(sub.Command) <= maxBatchedCallBytes
	if sent {
		w, x := &r.writeBatchers[g], r.newWaiter()
		x.end, _ = ctx.Deadline()
		x.subs, x.size = append(x.subs, sub), len(sub.Command)
		if w.submit(ctx, x, func() { r.flushWrites(ctx, w, g, x.end) }) != waiterDone {
			return rpc.Outcome{Err: rpc.Indeterminate(context.Cause(ctx))}
		}
		out, loop.member = x.outs[0], x.member
		out.Reply = slices.Clone(out.Reply) // it would pin the response of the whole batch
		r.recycle(x)
	}
	for ; out.Err != nil && rpc.Repeatable(out.Err); sent = true {
		if doubt = doubt || errors.Is(out.Err, rpc.ErrIndeterminate); sent && !loop.retry(out.Err) {
			break
		}
		svc, err := loop.service()
		if out = (rpc.Outcome{Err: err}); err == nil {
			out = svc.Submit(loop.attemptCtx, g, []rpc.Submission{sub})[0]
		}
	}
	// Only a reply that the partition has kept says what became of an earlier attempt.
	if reply, err := decoded(out); doubt && (err != nil || len(reply.Results) == 0) {
		return rpc.Outcome{Err: rpc.Indeterminate(errors.Join(err, reply.Err()))}
	}
	return out
}
