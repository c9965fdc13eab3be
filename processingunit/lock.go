package processingunit

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Locks are the locks that [Lock] has declared: one for each key, which may be empty. Use them in services, routes,
// jobs, schedules and watches. A method may run several times, so it can only check a lock, with grid.Tx.Holds.
type Locks struct {
	unit    *Unit
	prefix  string
	options grid.LockOptions
}

// Lock declares locks of the unit. The lock of a key has the name UNIT/NAME/KEY, at the ports too. Until the unit is
// deployed, the methods of the result fail with grid.ErrInvalid.
func Lock(u *Unit, name string, o grid.LockOptions) *Locks {
	return &Locks{u, u.declareNames("lock", access.LockSpace, name), o}
}

// Lock waits for the lock of a key, as grid.Grid.Lock does.
func (l *Locks) Lock(ctx context.Context, key string) (*grid.Lock, error) {
	return l.unit.Grid().Lock(ctx, l.prefix+key, l.options)
}

// TryLock returns grid.ErrLockHeld instead of waiting, as grid.Grid.TryLock does.
func (l *Locks) TryLock(ctx context.Context, key string) (*grid.Lock, error) {
	return l.unit.Grid().TryLock(ctx, l.prefix+key, l.options)
}

// Holders returns the value of each holder of a key's lock, oldest first.
func (l *Locks) Holders(ctx context.Context, key string) ([]string, error) {
	return l.unit.Grid().LockHolders(ctx, l.prefix+key)
}

// Limiter is a rate limit that [RateLimit] has declared, with a token bucket for each key. A method may run several
// times, so it cannot use one.
type Limiter struct {
	unit   *Unit
	prefix string
	rate   grid.Rate
}

// RateLimit declares a rate limit of the unit. The bucket of a key has the name UNIT/NAME/KEY, at the ports too. Until
// the unit is deployed, Allow fails with grid.ErrInvalid.
func RateLimit(u *Unit, name string, r grid.Rate) *Limiter {
	return &Limiter{u, u.declareNames("rate limit", access.RateSpace, name), r}
}

// Allow takes n tokens from the bucket of a key if it has that many, as grid.Grid.Allow does.
func (l *Limiter) Allow(ctx context.Context, key string, n int) (grid.Allowance, error) {
	return l.unit.Grid().Allow(ctx, l.prefix+key, l.rate, n)
}

// declareNames declares names in the internal space of locks or limits, and returns their prefix. One rule covers
// all of a unit's names, so a new version may add some.
func (u *Unit) declareNames(what, spaceName, name string) string {
	u.add(what, name, func() {
		u.mu.rules = append(u.mu.rules, access.Rule{Right: access.Write, Name: spaceName, Prefix: u.name + "/"})
	})
	return u.name + "/" + name + "/"
}
