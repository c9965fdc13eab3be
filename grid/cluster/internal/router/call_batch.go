package router

import (
	"context"
	"errors"
	"hash/maphash"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Calls of handlers for a key that many want at once go to a leader elsewhere in parties: see rpc.Party.
// Whoever comes while one is put together is in it. Nobody waits for a party that is under way, and only
// a call's first sending is in one: what has to be sent again goes by itself.

const (
	// minCallsToBatch is how many calls for one key have to be under way for the next to join a party.
	minCallsToBatch = 16
	// callBatchPause is how long calls for a key go by themselves after one has found no line.
	callBatchPause = 250 * time.Millisecond
	// keyLoadBuckets is how many demands are counted apart.
	keyLoadBuckets = 256
)

// keyLoadTable count the calls that are under way, by the hash of their key. Keys that share a count
// lose no more than a way to the member now and then.
type keyLoadTable struct {
	seed  maphash.Seed
	began time.Time
	all   [keyLoadBuckets]keyLoad
}

type keyLoad struct {
	calls  atomic.Int32
	paused atomic.Int64 // until when, in nanoseconds since began
}

func (ds *keyLoadTable) of(key []byte) *keyLoad {
	return &ds.all[maphash.Bytes(ds.seed, key)%keyLoadBuckets]
}

// callBatcher are those of one partition.
type callBatcher struct {
	// slots has a place for each call that is in one: as many as a connection has for requests, so that
	// a client has no more in a line than it had without them. The others wait here, in order.
	slots chan struct{}

	mu   sync.Mutex
	open *callBatch // that is being put together
}

// enter takes a place in the room; false if ctx ends first.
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

// callBatch is the calls of one request.
type callBatch struct {
	request rpc.Party
	answers []chan rpc.Outcome // by place; one slot each
	member  control.MemberID   // who was asked; valid with an error

	// The request is given up when nobody is interested in it any more.
	refs   atomic.Int32
	cancel context.CancelFunc
}

func (x *callBatch) leave() {
	if x.refs.Add(-1) == 0 {
		x.cancel()
	}
}

// answerSlots are empty channels of one slot, to which nobody will send.
var answerSlots = sync.Pool{New: func() any { return make(chan rpc.Outcome, 1) }}

// invokeBatched sends a call in a party if it is one of many. It returns ErrNoLine if it is not, or
// has to go by itself all the same; and with another error the member that was asked.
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
	answer := answerSlots.Get().(chan rpc.Outcome)
	batch := r.joinCallBatch(&s.callBatcher, x, answer)
	defer batch.leave()
	select {
	case out := <-answer:
		answerSlots.Put(answer)
		if errors.Is(out.Err, rpc.ErrNoLine) {
			d.paused.Store(int64(time.Since(r.keyLoads.began) + callBatchPause))
		}
		return out, batch.member
	case <-ctx.Done():
		return rpc.Outcome{Err: rpc.Indeterminate(context.Cause(ctx))}, ""
	}
}

// leadsHere reports whether the member in this process is thought to lead a group.
func (r *Router) leadsHere(id control.GroupID) bool {
	g, ok := r.State().Group(id)
	return r.cfg.Local != nil && ok && len(g.Replicas) > 0 && r.presumedLeader(id, g, 0) == r.cfg.Self
}

// joinCallBatch adds a call to the party that is being put together, or begins one.
func (r *Router) joinCallBatch(ps *callBatcher, x *pendingInvocation, answer chan rpc.Outcome) *callBatch {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.open == nil || len(ps.open.answers) == rpc.MaxParty || ps.open.request.Size() > maxBatchedCallBytes {
		ctx, cancel := context.WithCancel(context.Background())
		ps.open = &callBatch{cancel: cancel}
		ps.open.refs.Store(1) // until nobody can join
		loop := r.newRetryLoop(ctx, x.group)
		loop.links = r.linksFor(x.Partition)
		go ps.send(loop, ps.open)
	}
	ps.open.request.Add(x.group, &x.Invocation)
	ps.open.answers = append(ps.open.answers, answer)
	ps.open.refs.Add(1)
	return ps.open
}

// send sends a party once, and tells each of its callers what came of that.
func (ps *callBatcher) send(loop *retryLoop, x *callBatch) {
	defer loop.end()
	runtime.Gosched() // those who have just been answered are about to come again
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
		err = rpc.ErrNoLine // this member has come to lead
	}
	for _, answer := range x.answers {
		if answer != nil {
			answer <- rpc.Outcome{Err: err}
		}
	}
}
