package router

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// maxUnderWay is how many shared requests of one client and group are under way at
	// once. With one the next has the most calls: a second one made a write of 64 callers
	// a quarter dearer.
	maxUnderWay = 1
	// maxUnderWayFar is how many there are to a member that takes at least farAfter for
	// every request. There the way costs more than the work, and with one request a caller
	// would wait for half of another's way on average.
	maxUnderWayFar = 4
	farAfter       = 5 * time.Millisecond
	// maxSharedBytes bounds the commands with which a caller joins others. More go
	// alone: the others would wait until they are sent, carried out and answered.
	maxSharedBytes = 64 << 10
	// usualStep is by how much the next request may take longer than the ones before
	// it and still count as usual.
	usualStep = 10 * time.Millisecond
)

// gathering makes the concurrent calls of one client to one group share requests:
// one frame, one answer and one goroutine on the member in place of one for each.
//
// Who comes while a request is under way waits in line. When it is back, the first
// in line carries the next one: it sends what all of them have, as far as it fits,
// and hands out the answers. So there is no goroutine, requests grow with the load,
// and who is alone goes at once. Those of many callers keep step with the requests to
// other groups: see wave.
//
// Callers share the way there and back, and in a throng the commands of their plain
// writes: see merged. Otherwise each gives its commands their identity, makes their
// bytes and reads their answers itself. What has to be sent again it sends by itself.
// A caller may leave at any time. If it was the one who carries, the others send
// theirs again, which is harmless.
//
// A request that is in doubt, see doubtAfter, does not count as under way any more,
// so that it holds up nobody who comes later. If it was much slower than others are,
// that is for one of its partitions, whose changelog is full for example. So all of
// them are noted as slow, and calls for a slow partition go alone until one of them
// was not. Calls for spaces with a memory limit always do: members look into their
// stores for them, or let them wait for room.
type gathering struct {
	// crowded says that the last request was shared.
	crowded atomic.Bool
	// thronged says that one of the last two was shared by mergeFrom calls.
	thronged atomic.Bool
	merger   merger
	wave     *wave // nil for reads, whose rounds cost too little to wait for
	// usual is how long shared requests take at present, in nanoseconds.
	usual atomic.Int64

	mu struct {
		sync.Mutex
		line     []*rider // in the order in which they came
		underWay int      // with those that are about to be sent
		calls    int      // of the last request, if it was shared
		// fastest is how long the fastest request took to the member that was asked last.
		fastest time.Duration
		asked   control.MemberID
		took    time.Duration // the last one
		riders  int           // in it
	}
}

// rider is a caller whose calls are to share a request.
type rider struct {
	subs   []rpc.Submission
	writes []*Call       // in place of subs, to be merged
	seats  []seat        // of writes; they belong to the lock of the merger
	end    time.Time     // of the caller's time
	gets   []rpc.Get     // in place of subs, in a gathering of reads
	keys   []byte        // of gets
	size   int           // bytes of their commands or keys
	told   chan struct{} // rung when stage is carries or back; one slot

	stage rideStage // belongs to the lock of the gathering
	trip
}

type rideStage uint8

const (
	inLine  rideStage = iota
	carries           // the next request is this rider's to send
	aboard            // its commands are in a request that somebody else carries
	back              // the trip is complete
)

// trip is what came of the request that a rider was in.
type trip struct {
	outs   []rpc.Outcome
	found  []rpc.Found      // the answers to the first gets
	member control.MemberID // who was asked
	alone  bool             // there was no other command in it
	// company says that there were commands of others in it.
	company bool
	// dropped says that whoever carried it has given up, which says nothing about
	// the member.
	dropped bool
}

// gathered carries out calls of one group in a request with those of other callers,
// and goes on with what has to be sent again.
func (r *Router) gathered(ctx context.Context, g control.GroupID, calls []*Call) {
	start := time.Now()
	end, ok := ctx.Deadline()
	if !ok {
		end = start.Add(DefaultTimeout)
	}
	w, x := &r.gatherings[g], r.rider()
	x.end = end
	if ctx.Err() != nil || !r.board(w, x, calls, start) {
		r.recycle(x)
		r.submitAlone(ctx, g, calls, end)
		return
	}
	if stage := w.ride(ctx, x, func() { r.carry(ctx, g, end) }); stage != back {
		w.merger.Lock()
		r.unseat(x)
		w.merger.Unlock()
		for _, c := range calls {
			c.maybe = c.maybe || stage == aboard
			c.body = nil // the request may still be reading it
			c.fail(context.Cause(ctx))
			r.release(c)
		}
		return
	}
	var again []*Call
	var reason error
	if x.writes != nil {
		again, reason = r.hearMerged(ctx, g, x)
	} else if again, reason = r.hear(calls, x.outs, x.alone); x.company {
		keepOwn(calls)
	}
	r.goOn(ctx, g, x, again, reason)
	r.recycle(x)
}

// board gives calls to a rider, and reports whether they may be in one request with those of others.
func (r *Router) board(w *gathering, x *rider, calls []*Call, now time.Time) bool {
	if w.thronged.Load() {
		if size, ok := r.mayMerge(calls); ok {
			x.writes, x.size = calls, size
			return true
		}
	}
	if !r.mayShare(calls, now, x.end) {
		return false
	}
	for _, c := range calls {
		x.subs = append(x.subs, rpc.Submission{Partition: c.Partition, Command: c.body})
		x.size += len(c.body)
	}
	return true
}

// goOn sends calls in requests of their own, after the trip of a rider has failed them for a reason.
func (r *Router) goOn(ctx context.Context, g control.GroupID, x *rider, calls []*Call, reason error) {
	if len(calls) == 0 {
		return
	}
	if x.dropped {
		reason = nil
	}
	ctx, cancel := until(ctx, x.end)
	defer cancel()
	turn := r.turn(ctx, g)
	defer turn.end()
	turn.member = x.member
	r.repeat(turn, calls, reason)
}

// rider returns an empty rider.
func (r *Router) rider() *rider {
	if x, ok := r.riders.Get().(*rider); ok {
		return x
	}
	return &rider{told: make(chan struct{}, 1)}
}

// recycle keeps a rider that is back for the next caller.
func (r *Router) recycle(x *rider) {
	clear(x.subs)
	clear(x.seats)
	*x = rider{subs: x.subs[:0], seats: x.seats[:0], gets: x.gets[:0], keys: x.keys[:0], told: x.told}
	r.riders.Put(x)
}

// keepOwn copies the entries in the replies of calls: who keeps one would keep the answers
// of all who shared the request.
func keepOwn(calls []*Call) {
	for _, c := range calls {
		for i := range c.Reply.Results {
			for j := range c.Reply.Results[i].Entries {
				e := &c.Reply.Results[i].Entries[j]
				e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
			}
		}
	}
}

// mayShare makes the commands of calls, and reports whether they may be in one request
// with those of others. Those that it does not get to are made later.
func (r *Router) mayShare(calls []*Call, now, end time.Time) bool {
	if len(calls) > rpc.MaxSubmissions {
		return false
	}
	size, state := 0, r.State()
	for _, c := range calls {
		s := r.session(c.Partition)
		if s.slow.Load() || !c.prompt(state) {
			return false
		}
		if c.id, c.begun = s.begin(now, budget(end.Sub(now))); !c.begun {
			return false // somebody has to say hello first
		}
		c.encode(r.mu.session)
		if size += len(c.body); size > maxSharedBytes {
			return false
		}
	}
	return true
}

// prompt reports whether a member can carry the call out without looking into a store,
// as far as is known here.
func (c *Call) prompt(state *control.State) bool {
	last := space.ID(0)
	for i := range c.Ops {
		if id := c.Ops[i].Space; id != last {
			if def, ok := state.SpaceByID(id); !ok || def.MemoryLimit != 0 {
				return false
			}
			last = id
		}
	}
	return true
}

// submitAlone carries out calls in requests of their own. If that takes no longer than
// usual, their partitions are not slow any more.
func (r *Router) submitAlone(ctx context.Context, g control.GroupID, calls []*Call, end time.Time) {
	ctx, cancel := until(ctx, end)
	defer cancel()
	start := time.Now()
	r.submit(ctx, g, calls)
	if r.gatherings[g].unusual(time.Since(start)) {
		return
	}
	for _, c := range calls {
		r.session(c.Partition).slow.Store(false)
	}
}

// unusual reports whether a request has taken so long that the load does not explain it.
func (w *gathering) unusual(took time.Duration) bool {
	return took >= doubtAfter+2*time.Duration(w.usual.Load())
}

// ride takes a rider through the line and a request, and returns back; or the stage in
// which it left because its context had ended. carry takes a lot, sends it and sees it home.
func (w *gathering) ride(ctx context.Context, x *rider, carry func()) rideStage {
	if !w.join(x) {
		select {
		case <-x.told:
			if x.stage == back {
				return back
			}
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return w.leave(x)
		}
	}
	if took, ok := w.keepsStep(); ok {
		if w.wave.await(ctx, took); ctx.Err() != nil {
			return w.leave(x)
		}
		defer w.wave.arrive(w.wave.depart())
	}
	if w.crowded.Load() {
		// Those who were in the last request are about to come again: they have just
		// been told, and would miss this one by a moment.
		runtime.Gosched()
	}
	carry()
	return back
}

// keepsStep reports whether the next request belongs into a wave, and how long the last one took.
// Where the way is long, several are under way at once instead.
func (w *gathering) keepsStep() (took time.Duration, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.took, w.wave != nil && w.mu.riders >= waveFrom && w.mu.fastest < farAfter
}

// join puts a rider in line and reports whether it is the one who carries the next
// request.
func (w *gathering) join(x *rider) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.line = append(w.mu.line, x)
	if len(w.mu.line) > 1 || w.fullLocked() {
		return false
	}
	w.mu.underWay++
	x.stage = carries
	return true
}

// leave takes a rider out of the line whose context has ended, and returns inLine. If it is
// not in line any more, it returns the stage in which it is.
func (w *gathering) leave(x *rider) rideStage {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch x.stage {
	case aboard:
		return aboard
	case back:
		<-x.told // it is about to be told
		return back
	case carries:
		w.mu.underWay--
	}
	w.mu.line = slices.DeleteFunc(w.mu.line, func(y *rider) bool { return x == y })
	w.nextLocked()
	return inLine
}

// fullLocked reports whether there are as many requests under way as may be.
func (w *gathering) fullLocked() bool {
	most := maxUnderWay
	if w.mu.fastest >= farAfter {
		most = maxUnderWayFar
	}
	return w.mu.underWay >= most
}

// nextLocked lets the first in line carry a request, if there may be another one.
func (w *gathering) nextLocked() {
	if len(w.mu.line) == 0 || w.fullLocked() || w.mu.line[0].stage == carries {
		return
	}
	w.mu.underWay++
	w.mu.line[0].stage = carries
	w.mu.line[0].told <- struct{}{}
}

// take takes from the line what fits into one request. The first is who carries it.
func (w *gathering) take() []*rider {
	w.mu.Lock()
	defer w.mu.Unlock()
	n, commands, size := 0, 0, 0
	for _, x := range w.mu.line {
		commands, size = commands+len(x.subs)+len(x.writes)+len(x.gets), size+x.size
		if n > 0 && (commands > rpc.MaxSubmissions || size > rpc.MaxSubmitBytes) {
			break
		}
		x.stage = aboard
		n++
	}
	lot := slices.Clone(w.mu.line[:n])
	w.mu.line = slices.Delete(w.mu.line, 0, n)
	w.crowded.Store(n > 1)
	if n == 1 {
		commands = 0
	}
	w.thronged.Store(max(commands, w.mu.calls) >= mergeFrom)
	w.mu.calls, w.mu.riders = commands, n
	w.nextLocked()
	return lot
}

// arrived lets the next request begin.
func (w *gathering) arrived() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.underWay--
	w.nextLocked()
}

// answered notes how long a member took for a request.
func (w *gathering) answered(m control.MemberID, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m != w.mu.asked || took < w.mu.fastest {
		w.mu.asked, w.mu.fastest = m, took
	}
	w.mu.took = took
}

// carry sends the commands of a lot once, in one request, and tells their riders.
func (r *Router) carry(ctx context.Context, g control.GroupID, end time.Time) {
	w := &r.gatherings[g]
	w.merger.Lock()
	lot := w.take()
	commands := w.merger.mergeLocked(r, lot)
	w.merger.Unlock()
	subs := lot[0].subs
	start := time.Now()
	if len(lot) > 1 {
		if most := start.Add(DefaultTimeout); end.After(most) {
			end = most // others may have less time
		}
		subs = nil
		for _, x := range lot {
			subs = append(subs, x.subs...)
		}
	}
	for _, m := range commands {
		subs = append(subs, rpc.Submission{Partition: m.partition, Command: m.body})
	}
	if len(subs) == 0 {
		w.arrived()
		w.home(lot[1:])
		return
	}
	ctx, cancel := until(ctx, end)
	defer cancel()
	turn := r.turn(ctx, g)
	turn.doubted = sync.OnceFunc(w.arrived)
	svc, err := turn.service()
	var outs []rpc.Outcome
	if err == nil {
		outs = svc.Submit(turn.now, g, subs)
	} else {
		outs = slices.Repeat([]rpc.Outcome{{Err: err}}, len(subs))
	}
	turn.end()
	turn.doubted()
	took := time.Since(start)
	if outs[0].Err == nil {
		w.answered(turn.member, took)
	}
	if len(lot) > 1 {
		if w.unusual(took) {
			for i := range subs {
				r.session(subs[i].Partition).slow.Store(true)
			}
		}
		w.usual.Store(min(int64(took), w.usual.Load()+int64(usualStep)))
	}
	for i, x := range lot {
		n := len(x.subs)
		x.trip = trip{outs: outs[:n:n], member: turn.member, alone: len(subs) == 1, company: len(lot) > 1, dropped: i > 0 && ctx.Err() != nil}
		outs = outs[n:]
	}
	for i, m := range commands {
		m.reply, m.err = decoded(outs[i])
	}
	w.home(lot[1:])
}

// home tells riders that their trip is complete.
func (w *gathering) home(lot []*rider) {
	w.mu.Lock()
	for _, x := range lot {
		x.stage = back
	}
	w.mu.Unlock()
	for _, x := range lot {
		x.told <- struct{}{}
	}
}
