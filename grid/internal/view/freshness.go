package view

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// probeEvery is how often a view asks how far its space has come.
	probeEvery = 250 * time.Millisecond
	// probeTimeout bounds one question to the leaders.
	probeTimeout = time.Second
	// maxProbes bounds the answers that a lagging view keeps until it has reached them.
	maxProbes = 32
	// stallTime is how long a stream may be silent although it is behind. After that the view
	// tries another source.
	stallTime = 2 * time.Second
	// unconfirmedLoad is how long the view of an eventual space waits for its first proof of
	// freshness. It is served without one after that, because its side of a split may have no quorum.
	unconfirmedLoad = 2 * time.Second

	never = math.MinInt64
)

// progress is the answer to a probe: the positions of all partitions, as they were some time before
// the question arrived.
type progress struct {
	positions []Position // nil if the member cannot tell
	age       time.Duration
}

// probe is an answer that the view has not reached yet.
type probe struct {
	number    uint64 // 0 unless the answer was obtained after the question was asked
	asOf      time.Duration
	positions []Position
}

// freshness is the proof of how current a view is. Only the goroutine of [View.probe] changes it,
// except for wanted.
//
// Probes are numbered, because clock readings cannot order a write and a question that are close
// together. A probe with a number above the one that was current when a write was acknowledged has
// seen that write.
type freshness struct {
	asOf    atomic.Int64  // the view has all writes acknowledged before this time on the process clock
	started atomic.Uint64 // the last probe that was begun
	synced  atomic.Uint64 // the last numbered probe that the view has reached
	wanted  atomic.Uint64 // the highest that somebody waits for
	kick    chan struct{} // capacity 1

	waiting []probe
	reached atomic.Pointer[probe] // the last one, with the view's own positions, for clients
}

func (f *freshness) init() {
	f.asOf.Store(never)
	f.kick = make(chan struct{}, 1)
}

func (f *freshness) age(now time.Duration) time.Duration {
	asOf := f.asOf.Load()
	if asOf == never {
		return math.MaxInt64
	}
	return max(0, now-time.Duration(asOf))
}

func (f *freshness) nextProbe() uint64 { return f.started.Load() + 1 }

// request asks for a numbered probe at once.
func (f *freshness) request(number uint64) {
	raise(&f.wanted, number)
	wake.Signal(f.kick)
}

// Age returns how old the view may be: it has every write that was acknowledged longer ago. It is
// the longest Duration if that has never been confirmed.
func (v *View) Age() time.Duration { return v.fresh.age(v.set.clock.elapsed()) }

// Sync blocks until the view has every write that was acknowledged before the call, to anybody.
func (v *View) Sync(ctx context.Context) error {
	ctx, cancel := bounded(ctx)
	defer cancel()
	number := v.fresh.nextProbe()
	v.fresh.request(number)
	return v.await(ctx, "has not caught up", func() bool { return v.fresh.synced.Load() >= number })
}

// probe asks for the positions of the partitions regularly and on request, until the view ends.
func (v *View) probe() {
	f, clock := &v.fresh, &v.set.clock
	timer := time.NewTimer(0)
	defer timer.Stop()
	var numbered uint64 // the last numbered probe that was answered
	for v.ctx.Err() == nil {
		// The stream has a new definition only with a partition's next write.
		if def, err := v.set.cfg.Cluster.Space(v.def.ID); err == nil && v.noteDefinition(def) != nil {
			return
		}
		flush := f.wanted.Load() > f.synced.Load()
		number, asked := f.started.Add(1), clock.elapsed()
		if answer, err := v.ask(flush); v.retryable(err) && err == nil && answer.positions != nil {
			p := probe{asOf: asked - answer.age, positions: answer.positions}
			if flush {
				p.number, numbered = number, number
			}
			v.addProbe(p, asked)
		}
		timer.Reset(wake.OnBeat(probeEvery))
		for due := false; !due; {
			advanced := v.advanced.Changed()
			if v.settle(); len(f.waiting) == 0 {
				advanced = nil
			}
			select {
			case <-advanced:
			case <-f.kick:
				due = f.wanted.Load() > numbered
			case <-timer.C:
				due = true
			case <-v.ctx.Done():
				due = true
			}
		}
		if len(f.waiting) > 0 && clock.elapsed()-f.waiting[0].asOf > stallTime {
			v.follower.restartIfStalled(f.waiting[0].positions)
		}
	}
}

func (v *View) ask(flush bool) (progress, error) {
	if v.uplink != nil {
		return v.uplink.ask(flush)
	}
	if _, err := v.set.cfg.Cluster.Space(v.def.ID); err != nil {
		return progress{}, err
	}
	return v.set.leaders.ask(v.ctx, &v.set.clock, flush)
}

func (v *View) addProbe(p probe, asked time.Duration) {
	f := &v.fresh
	for i := range v.parts {
		v.parts[i].clock.Store(int64(p.positions[i].Clock) - int64(asked))
	}
	if len(f.waiting) == maxProbes {
		f.waiting = f.waiting[:maxProbes-1]
	}
	f.waiting = append(f.waiting, p)
}

// settle finds the newest probe that the view has reached, and publishes it.
func (v *View) settle() {
	f := &v.fresh
	for i, p := range slices.Backward(f.waiting) {
		if !v.hasReached(p.positions) {
			continue
		}
		p.positions = v.advanceTo(p.positions)
		f.reached.Store(&p)
		f.asOf.Store(max(f.asOf.Load(), int64(p.asOf)))
		raise(&f.synced, p.number)
		// An earlier probe that is not reached with it belongs to a history that has ended.
		for _, earlier := range f.waiting[:i] {
			if earlier.asOf < p.asOf || v.hasReached(earlier.positions) {
				raise(&f.synced, earlier.number)
			}
		}
		f.waiting = slices.Delete(f.waiting, 0, i+1)
		v.loaded.Store(true)
		v.advanced.Notify()
		return
	}
	if since := v.follower.complete.Load(); v.eventual != nil && since != nil && time.Since(*since) > unconfirmedLoad && !v.loaded.Swap(true) {
		v.advanced.Notify()
	}
}

func (v *View) hasReached(positions []Position) bool {
	for i := range v.parts { // without locks, for the common case that it has not
		if v.parts[i].seq.Load() < uint64(positions[i].LastChange) {
			return false
		}
	}
	for i := range v.parts {
		if !v.parts[i].hasReached(&positions[i]) {
			return false
		}
	}
	return true
}

func (p *partition) hasReached(at *Position) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.mirror != nil && p.at.History == at.History && p.at.Seq >= at.LastChange
}

// advanceTo moves the partitions past changes of other spaces, which a relay does not report, and
// returns the view's own positions.
func (v *View) advanceTo(reached []Position) []Position {
	own := make([]Position, len(reached))
	for i := range v.parts {
		p := &v.parts[i]
		p.mu.Lock()
		if p.at.History == reached[i].History && p.at.Seq >= reached[i].LastChange {
			p.moveTo(reached[i].Position)
		}
		own[i] = Position{Position: p.at, LastChange: p.lastChange}
		p.mu.Unlock()
	}
	return own
}

// progress answers a client's probe from this view. It costs the leaders nothing unless flush is set.
func (v *View) progress(ctx context.Context, flush bool) (progress, error) {
	received := v.set.clock.elapsed()
	if flush {
		if err := v.Sync(ctx); err != nil {
			return progress{}, err
		}
	}
	p := v.fresh.reached.Load()
	if p == nil || v.fresh.asOf.Load() == never {
		return progress{age: math.MaxInt64}, nil
	}
	answer := progress{positions: slices.Clone(p.positions), age: max(0, received-p.asOf)}
	for i := range answer.positions {
		answer.positions[i].Clock = v.parts[i].now(received)
	}
	return answer, nil
}

// leaderProbe shares the questions to the leaders among all views of a member and its clients. One
// question is in flight at a time.
type leaderProbe struct {
	member  Member
	started atomic.Uint64
	turn    chan struct{} // a cancellable lock for the fields below

	last    probe  // the last answer
	flushed uint64 // the number of the last answered question with flush
}

// ask returns a recent answer. With flush, it is the answer to a question begun after the call.
func (l *leaderProbe) ask(ctx context.Context, clock *processClock, flush bool) (progress, error) {
	received, next := clock.elapsed(), l.started.Load()+1
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return progress{}, context.Cause(ctx)
	}
	if l.last.positions == nil || received-l.last.asOf > probeEvery/2 || flush && l.flushed < next {
		number, asked := l.started.Add(1), clock.elapsed()
		positions, err := l.member.Positions(ctx, flush)
		if err != nil {
			return progress{}, err
		}
		if l.last = (probe{asOf: asked, positions: positions}); flush {
			l.flushed = number
		}
	}
	answer := progress{positions: slices.Clone(l.last.positions), age: max(0, received-l.last.asOf)}
	for i := range answer.positions {
		answer.positions[i].Clock = answer.positions[i].Clock.Add(received - l.last.asOf)
	}
	return answer, nil
}
