package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// silentAfter is how long a poll may take before its link gets no more calls.
	silentAfter = time.Second
	// deadAfter is how long either end of a worker's connection may be silent before the other closes it.
	deadAfter = 3 * time.Second
	// pollPeersFor is how long a member keeps polling the others after a call last needed one.
	pollPeersFor = 10 * time.Second
	// maxLinkCalls limits the calls in flight on a link. A connection carries 1,024 requests, polls included.
	maxLinkCalls = 1000
	// maxLinkUnits limits the units that are taken from one answer to a poll.
	maxLinkUnits = 256
	// workerKind is the kind of all requests on a worker's connection.
	workerKind = 1
)

// link is a member's connection to one of its workers or to a peer, with what that end has offered.
type link struct {
	d    *Dispatcher
	tier tier
	conn *wire.Conn
	kind uint8
	who  *access.Who // a worker's user; nil for a peer, and in an open grid
	// traces is what the last offers have said.
	traces atomic.Bool

	// Guarded by d.mu.
	targets map[string]*target  // by unit
	samples map[string]Instance // of a worker, by unit
	leaving bool
	// responsive ends when the other end falls silent, and is replaced when it answers again.
	responsive context.Context
	fallSilent context.CancelFunc
}

// ServeWorker serves the connection of a worker that attaches to this member, until it ends. who is the
// worker's user, or nil in an open grid.
func (d *Dispatcher) ServeWorker(nc net.Conn, who *access.Who) {
	if who.Check(access.Need{Right: access.Run, Some: true}) != nil {
		return
	}
	l := &link{d: d, tier: tierWorker, conn: wire.NewConn(nc, maxFrame), kind: workerKind, who: who, targets: map[string]*target{}}
	var watching sync.WaitGroup
	defer watching.Wait()
	defer l.conn.Close()
	watching.Go(func() { _ = l.conn.Watch(d.ctx, deadAfter) }) // the calls in flight get its error
	d.mu.Lock()
	d.workers[l] = struct{}{}
	d.mu.Unlock()
	l.poll(func() bool {
		// A worker that leaves waits for the member to hang up, so that no call is in transit by then.
		for _, t := range l.targets {
			if t.inflight > 0 {
				return true
			}
		}
		return !l.leaving && who.Ended() == nil
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.workers, l)
}

// pollPeers makes sure that the other members are being polled. The caller holds d.mu.
func (d *Dispatcher) pollPeers() {
	if d.cfg.Self == nil {
		return
	}
	d.spilled = time.Now()
	for _, m := range d.cfg.Members() {
		if _, polled := d.peers[m.Name]; !polled && m.Name != d.identity.Name && d.start(func() { d.pollPeer(m) }) {
			d.peers[m.Name] = false
		}
	}
}

// pollPeer polls one member until it is no longer needed. It reconnects after a failure.
func (d *Dispatcher) pollPeer(m Address) {
	needed := func() bool { // called with d.mu held, after each answer or failure
		if !d.peers[m.Name] {
			d.peers[m.Name] = true
			d.settled.Notify()
		}
		return (time.Since(d.spilled) < pollPeersFor || d.queued()) && slices.Contains(d.cfg.Members(), m)
	}
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		if conn, err := d.cfg.Pool.Connect(d.ctx, m.Addr); err == nil {
			(&link{d: d, tier: tierPeer, conn: conn, kind: d.cfg.Kind, targets: map[string]*target{}}).poll(needed)
		}
		d.mu.Lock()
		again := needed() && d.ctx.Err() == nil
		if !again {
			delete(d.peers, m.Name)
		}
		d.mu.Unlock()
		if !again || !backoff.Pause(d.ctx, wait) {
			return
		}
	}
}

func (d *Dispatcher) queued() bool {
	for _, u := range d.units {
		if u.queue.Len() > 0 {
			return true
		}
	}
	return false
}

// awaitPeers blocks until every other member has made its offers or has failed to.
func (d *Dispatcher) awaitPeers(ctx context.Context) {
	d.mu.Lock()
	d.pollPeers()
	d.mu.Unlock()
	d.await(ctx, silentAfter, func() bool {
		for _, answered := range d.peers {
			if !answered {
				return false
			}
		}
		return true
	})
}

// poll keeps the link's targets up to date until the connection fails, or again returns false. again is
// called with d.mu held. The targets are removed at the end.
func (l *link) poll(again func() bool) {
	d := l.d
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		l.update(&offers{})
		l.fallSilent()
	}()
	q := pollRequest{Sender: d.cfg.Self.Name()}
	for more := true; more; {
		ctx, cancel := context.WithTimeout(d.ctx, silentAfter)
		r := roundTrip(ctx, l.conn, l.kind, encodeJSON(kindPoll, q))
		silent := errors.Is(ctx.Err(), context.DeadlineExceeded)
		cancel()
		var got offers
		answered := r.Status == OK && json.Unmarshal(r.Body, &got) == nil && len(got.Units) <= maxLinkUnits
		if !answered && !silent {
			return
		}
		d.mu.Lock()
		if q.Generation = got.Generation; answered {
			l.update(&got)
		} else {
			l.silence()
		}
		more = again()
		d.mu.Unlock()
	}
}

// update applies the answer to a poll. The caller holds d.mu.
func (l *link) update(got *offers) {
	d, changed := l.d, false
	l.traces.Store(got.Traces)
	if l.responsive == nil || l.responsive.Err() != nil {
		l.responsive, l.fallSilent = context.WithCancel(d.ctx)
	}
	l.leaving, l.samples = got.Leaving, map[string]Instance{}
	for name := range got.Units {
		if !l.mayRun(name) {
			delete(got.Units, name)
		}
	}
	for name, t := range l.targets {
		if _, offered := got.Units[name]; offered {
			continue
		}
		if t.limit = 0; t.inflight == 0 || got.Units == nil { // a worker is not hung up on while it has calls
			d.removeTarget(d.unitOf(name), t)
			delete(l.targets, name)
			changed = true
		}
	}
	for name, o := range got.Units {
		u, t := d.unitOf(name), l.targets[name]
		if t == nil {
			t = &target{tier: l.tier, link: l}
			l.targets[name], u.targets = t, append(u.targets, t)
		}
		changed = changed || t.runs != o.Runs || t.handlers == nil
		t.handlers, t.runs, t.limit = o.Handlers, o.Runs, min(o.Limit, maxLinkCalls/len(got.Units))
		if u.hosted == nil {
			u.waiting = o.Waiting
		}
		if o.Instance != nil {
			l.samples[name], t.saturated = *o.Instance, o.Instance.CPU >= saturated
		}
		u.grant(t)
	}
	if changed && l.tier == tierWorker {
		d.announce()
	}
}

// silence stops the calls to a link that has not answered in time. The caller holds d.mu.
func (l *link) silence() {
	if l.fallSilent != nil {
		l.fallSilent()
	}
	for _, t := range l.targets {
		t.limit = 0
	}
	for name, s := range l.samples {
		s.State, s.Why, s.Rates, s.CPU, s.JobRate = Silent, "it has not answered its member for a second", Rates{}, 0, 0
		l.samples[name] = s
	}
}

func (l *link) mayRun(unit string) bool {
	return l.who.May(access.Need{Right: access.Run, Name: unit}) == nil
}

// send forwards a call and waits for its outcome.
func (l *link) send(ctx context.Context, c *call) Reply {
	if !l.mayRun(c.unit) {
		return failure(statusDeclined, "the worker has lost its right")
	}
	request := c.encode(ctx, kindForward, l.d.cfg.Self.Name(), l.traces.Load())
	if c.emit == nil {
		return roundTrip(ctx, l.conn, l.kind, request)
	}
	s, err := l.conn.Stream(ctx, l.kind, request)
	if err != nil {
		return transportFailure(ctx, err)
	}
	defer func() { _ = s.Close() }() // it cannot fail
	for {
		b, err := s.Recv(ctx)
		if err != nil {
			return transportFailure(ctx, err)
		}
		r := parseReply(b)
		if r.Status != statusPart {
			return r
		}
		c.emitted = true
		if err := c.emit(r.Body); err != nil {
			return failure(Indeterminate, "the response could not be passed on: %v", err)
		}
	}
}

// roundTrip sends one request and waits for its reply.
func roundTrip(ctx context.Context, conn *wire.Conn, kind uint8, request []byte) Reply {
	b, err := conn.Call(ctx, kind, request)
	if err != nil {
		return transportFailure(ctx, err)
	}
	return parseReply(b)
}

// transportFailure classifies the error of a connection by whether the request may have arrived.
func transportFailure(ctx context.Context, err error) Reply {
	switch {
	case errors.Is(err, wire.ErrUnreachable), errors.Is(err, wire.ErrBusy):
		return failure(statusDeclined, "%v", err)
	case ctx.Err() != nil:
		return failure(Indeterminate, "there was no reply in time")
	}
	return failure(statusLost, "%v", err)
}
