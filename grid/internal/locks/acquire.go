package locks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// renewalsPerLease leaves two thirds of a lease for a renewal to get through a failover.
	renewalsPerLease = 3
	// A holder gives up 1/leaseMargin of its lease early. That covers the drift between its clock and
	// the leader's, and gives it time to stop.
	leaseMargin = 10
	// minWaitLease and DefaultLease bound the lease of a waiting ticket, so that a waiter neither
	// loses its place to a short pause, nor blocks the queue for long once it is dead.
	minWaitLease = time.Second
	// cleanupTimeout limits the removal of a ticket after the caller's context has ended.
	cleanupTimeout = 5 * time.Second
)

var (
	errReleased = errors.New("grid: the lock was released")
	errManual   = errors.New("grid: a lock with LockOptions.Manual has no context")
)

// Options configure an acquisition: see grid.LockOptions.
type Options struct {
	Lease   time.Duration
	Permits int
	Value   string
	Wait    time.Duration
	Manual  bool
}

// validate checks the options and fills in their defaults.
func (o *Options) validate() (err error) {
	switch o.Permits = cmp.Or(o.Permits, 1); {
	case o.Permits < 1 || o.Permits > MaxPermits:
		return invalid(fmt.Sprintf("a semaphore with %d permits", o.Permits), fmt.Sprintf("give 1 to %d", MaxPermits))
	case len(o.Value) > MaxValueBytes:
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a lock value of %d bytes", len(o.Value)), Hint: fmt.Sprintf("at most %d", MaxValueBytes)}
	case o.Wait < 0 && o.Wait != space.Forever:
		return invalid(fmt.Sprintf("a wait of %v", o.Wait), "give a positive one, or 0 to wait until the context ends")
	}
	o.Lease, err = leaseOf(o.Lease)
	return err
}

// Hold is an acquired lock.
type Hold struct {
	ID    string
	Token uint64
	// Context ends before the lease does.
	Context context.Context

	c      *Client
	name   string
	cancel context.CancelCauseFunc
}

// Release ends the hold's context and then releases the lock, even if ctx has ended.
func (h *Hold) Release(ctx context.Context) error {
	if h.cancel(errReleased); ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
	}
	return h.c.Release(ctx, h.name, h.ID)
}

// contender is the owner of one ticket. One goroutine uses it at a time: the caller of Acquire
// until the lock is held, and then the one that renews it.
type contender struct {
	c   *Client
	ref lockRef
	ticket
	token uint64
	// The ticket lasts at least for lease from renewed, which is when the request was sent.
	lease   time.Duration
	renewed time.Time
}

// Acquire returns once the caller holds the lock. It returns ErrHeld after o.Wait, or at once if
// try is set. On any error it removes its ticket, or leaves it to expire.
func (c *Client) Acquire(ctx context.Context, name string, o Options, try bool) (*Hold, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	defer c.waiters.Add(-1)
	if c.waiters.Add(1) > maxWaiters {
		return nil, fmt.Errorf("%w: %d calls of this handle already wait for locks; nothing was locked", space.ErrFull, maxWaiters)
	}
	ref, err := c.resolve(ctx, name)
	if err != nil {
		return nil, err
	}
	var timeout <-chan time.Time
	switch {
	case try:
		// Read before queueing. Otherwise the tickets of failing attempts could keep each other failing.
		if held, err := c.readHolders(ctx, ref, o.Permits); err != nil || !admits(held, o.Permits) {
			return nil, cmp.Or(err, ErrHeld)
		}
	case o.Wait > 0:
		timer := time.NewTimer(o.Wait)
		defer timer.Stop()
		timeout = timer.C
	}
	for {
		x := &contender{c: c, ref: ref, ticket: ticket{id: newID(), permits: o.Permits, value: o.Value}}
		err := x.contend(ctx, o, try, timeout)
		switch {
		case err == nil:
			return x.hold(ctx, o.Manual), nil
		case errors.Is(err, space.ErrFenced):
			continue // the ticket expired in the queue, during an outage or a pause of this process
		case x.token != 0 || errors.Is(err, cluster.ErrIndeterminate):
			x.withdraw(ctx)
		}
		if ctx.Err() != nil {
			err = fmt.Errorf("grid: gave up waiting for lock %q: %w", name, context.Cause(ctx))
		}
		return nil, err
	}
}

// admits reports whether a new ticket for so many permits could hold the lock beside its holders.
func admits(held []ticket, permits int) bool {
	return len(holders(append(slices.Clip(held), ticket{permits: permits}))) > len(held)
}

// contend writes the ticket, and returns nil once it holds the lock with the lease of o.
func (x *contender) contend(ctx context.Context, o Options, try bool, timeout <-chan time.Time) error {
	write := space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Kind: space.KindFields, Value: x.encode(x.ref.name)}
	version, err := x.grantLease(ctx, write, min(max(o.Lease, minWaitLease), DefaultLease))
	if err != nil {
		return err
	}
	x.token = uint64(version)
	held, err := x.check(ctx)
	switch {
	case err != nil:
		return err
	case !held && try:
		return ErrHeld
	case !held:
		if err := x.await(ctx, timeout); err != nil {
			return err
		}
	}
	// The caller of a manual lock counts its lease from the grant.
	if x.lease != o.Lease || x.untilRenewal() <= 0 || o.Manual && !held {
		return x.renew(ctx, o.Lease)
	}
	return nil
}

// grantLease runs an operation that gives the ticket a lease, and records when that began.
func (x *contender) grantLease(ctx context.Context, op space.Op, lease time.Duration) (space.Seq, error) {
	sent := time.Now()
	op.Lease = lease
	version, err := x.c.apply(ctx, x.ref, x.id, op)
	if err == nil {
		x.lease, x.renewed = lease, sent
	}
	return version, err
}

func (x *contender) renew(ctx context.Context, lease time.Duration) error {
	_, err := x.grantLease(ctx, space.Op{Code: space.OpRenew}, lease)
	return err
}

func (x *contender) untilRenewal() time.Duration {
	return time.Until(x.renewed.Add(x.lease / renewalsPerLease))
}

func (x *contender) untilExpiry() time.Duration {
	return time.Until(x.renewed.Add(x.lease - x.lease/leaseMargin))
}

// check asks the leader whether the ticket holds the lock.
func (x *contender) check(ctx context.Context) (bool, error) {
	held, err := x.c.readHolders(ctx, x.ref, x.permits)
	return x.among(held), err
}

func (x *contender) among(held []ticket) bool {
	return slices.ContainsFunc(held, func(t ticket) bool { return t.id == x.id })
}

// await keeps the ticket alive until it holds the lock. The feed wakes it. Each renewal also asks
// the leader, in case the feed has stalled on a replica that is cut off.
func (x *contender) await(ctx context.Context, timeout <-chan time.Time) error {
	renewal := time.NewTimer(x.untilRenewal())
	defer renewal.Stop()
	for {
		held, changed := x.c.peek(x.ref)
		if x.among(held) {
			return nil
		}
		select {
		case <-changed:
			continue
		case <-timeout:
			return ErrHeld
		case <-ctx.Done():
			return ctx.Err()
		case <-x.c.ctx.Done():
			return cluster.ErrRouterClosed
		case <-renewal.C:
		}
		if granted, err := x.refresh(ctx); granted || err != nil && !transient(err) {
			return err
		}
		renewal.Reset(max(x.untilRenewal(), backoff.Max))
	}
}

// refresh renews a waiting ticket and checks it. It returns in time for the next renewal.
func (x *contender) refresh(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, x.lease/renewalsPerLease)
	defer cancel()
	if err := x.renew(ctx, x.lease); err != nil {
		return false, err
	}
	return x.check(ctx)
}

// withdraw removes the ticket of a failed acquisition. If that fails too, the ticket expires.
func (x *contender) withdraw(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_, _ = x.c.apply(ctx, x.ref, x.id, space.Op{Code: space.OpTake})
}

// hold returns the Hold of a granted ticket, and starts its renewals unless it is manual. They run
// with the values of ctx, and so with the rights of its user.
func (x *contender) hold(ctx context.Context, manual bool) *Hold {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	h := &Hold{ID: x.id, Token: x.token, Context: ctx, c: x.c, name: x.ref.name, cancel: cancel}
	if manual {
		cancel(errManual)
		return h
	}
	x.c.mu.Lock()
	defer x.c.mu.Unlock()
	if !x.c.startLocked(func() { x.keepAlive(ctx, cancel) }) {
		cancel(cluster.ErrRouterClosed)
	}
	return h
}

// keepAlive renews a held lock until ctx ends, and ends ctx before the lease does. A timer does
// that, so that a renewal which hangs cannot delay it.
func (x *contender) keepAlive(ctx context.Context, end context.CancelCauseFunc) {
	stop := context.AfterFunc(x.c.ctx, func() { end(cluster.ErrRouterClosed) })
	defer stop()
	expiry := time.AfterFunc(x.untilExpiry(), func() {
		end(&space.Error{
			Code: space.CodeFenced, Detail: fmt.Sprintf("lock %q could not be renewed in time", x.ref.name),
			Hint: "another process may soon hold it: abandon the work",
		})
	})
	defer expiry.Stop()
	renewal := time.NewTimer(x.untilRenewal())
	defer renewal.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-renewal.C:
		}
		switch err := x.renew(ctx, x.lease); {
		case err == nil:
			expiry.Reset(x.untilExpiry())
			renewal.Reset(x.untilRenewal())
		case transient(err):
			renewal.Reset(backoff.Max)
		case errors.Is(err, space.ErrFenced):
			end(err)
		default:
			end(fmt.Errorf("%w: %w", Lost(x.ref.name), err))
		}
	}
}
