package dispatch

import (
	"context"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// DefaultWaiting limits a unit's queue unless an instance says otherwise.
	DefaultWaiting = 16384
	// maxLost is how many instances may fail under one idempotent call. The call itself may be the cause.
	maxLost = 3
	// goneFor is how long calls wait for a handler after its last instance has gone. After that it is unknown.
	goneFor = time.Minute
)

// admit checks and dispatches a call of a service that enters the grid at this member.
func (d *Dispatcher) admit(ctx context.Context, c *call) Reply {
	if who := access.From(ctx); who != nil {
		if err := who.Check(access.Need{Right: access.Call, Name: c.unit}); err != nil {
			return replyOf(err)
		}
		if !who.Pass().Rules.RunsUnitOf(c.id) {
			c.id = who.User() + "/" + c.id // or one user could get another's answer by guessing an id
		}
	}
	service, ok := strings.CutPrefix(c.handler, servicePrefix)
	if !ok {
		return failure(statusInvalid, "only services can be called")
	}
	u := d.knownUnit(c)
	if u == nil {
		method, expected := d.cfg.Self.Lookup(c.unit, service)
		if method {
			return failure(statusInvalid, "the call has no key, but %s of unit %s is a method: pass the key that selects its partition, or set its field in the request", service, c.unit)
		}
		var err error
		switch u, err = d.findAtPeers(ctx, c); {
		case u != nil:
		case expected || ctx.Err() != nil:
			return failure(statusDeclined, "unit %s is not deployed yet", c.unit)
		case err != nil:
			return failure(statusDeclined, "this member cannot tell which instances unit %s has, so the call was not run: %v", c.unit, err)
		default:
			return failure(statusUnknown, "no instance has a service %q of unit %q (a call of a method needs a key)", service, c.unit)
		}
	}
	return d.dispatch(ctx, u, c)
}

// findAtPeers is knownUnit after the other members have made their offers. A member that is starting or cut off may not
// know all of them, so it returns an error instead of nil unless its list of members is up to date.
func (d *Dispatcher) findAtPeers(ctx context.Context, c *call) (*unit, error) {
	d.awaitPeers(ctx)
	if u := d.knownUnit(c); u != nil {
		return u, nil
	}
	bounded, cancel := context.WithTimeout(ctx, silentAfter)
	defer cancel()
	if err := d.cfg.Agree(bounded); err != nil {
		return nil, err
	}
	d.awaitPeers(ctx)
	return d.knownUnit(c), nil
}

// knownUnit returns the unit of a call if some instance has its handler, or had it a moment ago.
func (d *Dispatcher) knownUnit(c *call) *unit {
	d.mu.Lock()
	defer d.mu.Unlock()
	if u := d.units[c.unit]; u != nil && (u.has(c.handler) || time.Since(u.gone[c.handler]) < goneFor) {
		return u
	}
	return nil
}

// dispatch runs a call on the best target, and retries it on others as long as that is safe.
//
// A call may wait for half of its time. If it could wait for all of it, an overloaded unit would begin
// each call just before its deadline, and finish none.
func (d *Dispatcher) dispatch(ctx context.Context, u *unit, c *call) Reply {
	patience := defaultTimeout / 2
	if deadline, ok := ctx.Deadline(); ok {
		patience = time.Until(deadline) / 2
	}
	c.trace = d.traceCall(ctx, c)
	defer c.trace.End()
	queueUntil, lost := d.now()+patience, 0
	for retried := false; ; retried = true {
		t, r := d.acquire(ctx, u, c, queueUntil, retried)
		switch {
		case t == nil && lost > 0:
			return failure(Indeterminate, "an instance of unit %s failed during the call, and no other had room", u.name)
		case t == nil:
			return r
		case t.link == nil:
			return t.hosted.run(ctx, c)
		}
		c.trace.Dequeue()
		r = t.link.send(ctx, c)
		d.mu.Lock()
		idempotent := t.handlers[c.handler] || c.exchange != nil && c.exchange.Idempotent()
		d.release(u, t, r.Status == statusDeclined)
		d.mu.Unlock()
		switch {
		case r.Status == statusDeclined:
		case r.Status != statusLost || c.forwarded:
			return r
		case !idempotent || c.emitted || lost+1 == maxLost:
			return failure(Indeterminate, "an instance of unit %s failed during the call: %s", u.name, r.Body)
		default:
			lost++
		}
	}
}

// acquire returns a target with a slot for the call, or nil and the reason. It queues the call if need be.
func (d *Dispatcher) acquire(ctx context.Context, u *unit, c *call, until time.Duration, retried bool) (*target, Reply) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ctx.Err() != nil || ctx.Err() != nil {
		return nil, failure(statusDeclined, "the call was cancelled before it began")
	}
	t := u.acquire(&c.demand)
	if !c.forwarded && !c.pinned && (t == nil || t.tier == tierPeer) {
		d.pollPeers()
	}
	m := u.meterOf(c)
	switch {
	case t != nil:
		d.active++
		return t, Reply{}
	case c.forwarded:
		d.declinedAt = time.Now()
		d.announce()
		return nil, failure(statusDeclined, "no room")
	case !retried && u.queue.Len() >= u.waiting:
		m.advance(d.now()).rejected++
		return nil, failure(Unavailable, "unit %s is overloaded: %d calls are waiting already, so this one was not run", u.name, u.queue.Len())
	}
	d.active++
	now := d.now()
	m.advance(now)
	m.waiting++
	c.trace.Enqueue()
	w, timer := u.enqueue(&c.demand, retried), time.NewTimer(until-now)
	defer timer.Stop()

	d.mu.Unlock()
	select {
	case t = <-w.granted:
	case <-timer.C:
	case <-ctx.Done():
	case <-d.ctx.Done():
	}
	d.mu.Lock()

	bucket := m.advance(d.now())
	m.waiting--
	if t == nil && !u.dequeue(w) {
		t = <-w.granted
	}
	if t != nil {
		return t, Reply{}
	}
	bucket.rejected++
	d.active--
	d.settled.Notify()
	if d.ctx.Err() != nil {
		return nil, failure(statusDeclined, "the process is stopping, so the call was not run")
	}
	return nil, failure(Unavailable, "no instance of unit %s was ready and had room in time, so the call was not run", u.name)
}

// release frees the slot that acquire has returned. The caller holds d.mu.
func (d *Dispatcher) release(u *unit, t *target, declined bool) {
	u.release(t, declined)
	d.active--
	d.settled.Notify()
}

// removeTarget drops a target, and forgets handlers and units that have been gone for long. The caller
// holds d.mu.
func (d *Dispatcher) removeTarget(u *unit, t *target) {
	u.remove(t)
	for handler := range t.handlers {
		u.gone[handler] = time.Now()
	}
	for name, u := range d.units {
		for handler, at := range u.gone {
			if time.Since(at) >= goneFor {
				delete(u.gone, handler)
			}
		}
		if len(u.targets)+len(u.gone)+u.queue.Len() == 0 && u.hosted == nil {
			delete(d.units, name)
		}
	}
}
