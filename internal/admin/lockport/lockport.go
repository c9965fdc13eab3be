// Package lockport adapts the locks of package grid to ports whose clients hold no handle: they
// renew their locks themselves, and observe an election by long polling.
package lockport

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

var errWaitOver = errors.New("lockport: the wait is over")

// Acquire acquires a manual lock. A wait of 0 does not block. ctx must end when the client
// disconnects: a lock that is granted at that moment is released, since nobody would renew it.
func Acquire(ctx context.Context, g *grid.Grid, name string, o grid.LockOptions) (*grid.Lock, error) {
	acquire := g.Lock
	if o.Manual = true; o.Wait == 0 {
		acquire = g.TryLock
	}
	l, err := acquire(ctx, name, o)
	if err == nil && ctx.Err() != nil {
		_ = l.Unlock(ctx) // otherwise it expires
		return nil, context.Cause(ctx)
	}
	return l, err
}

// AwaitLeader returns the leader of an election as soon as it differs from known, and known after
// wait. "" means that there is none.
func AwaitLeader(ctx context.Context, g *grid.Grid, name, known string, wait time.Duration) (string, error) {
	if leader, err := g.Leader(ctx, name); err != nil || leader != known || wait == 0 {
		return leader, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, wait, errWaitOver)
	defer cancel()
	for leader, err := range g.ObserveLeader(ctx, name) {
		if err != nil && errors.Is(context.Cause(ctx), errWaitOver) {
			break
		}
		if err != nil || leader != known {
			return leader, err
		}
	}
	return known, nil
}

// CeilMillis returns d in milliseconds, rounded up, so that a client that waits so long is not early.
func CeilMillis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }
