package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// RefusedFor is how long a command keeps trying while all that it hears is that nobody
// listens: a member that is being started does within that time.
const RefusedFor = 10 * time.Second

// refusedError says that nobody listens at any address.
type refusedError struct{ addrs []string }

func (e *refusedError) Error() string {
	return fmt.Sprintf("no member answers at %s: connection refused", strings.Join(e.addrs, ", "))
}

// Is makes the error a grid.ErrUnavailable.
func (e *refusedError) Is(target error) bool { return target == grid.ErrUnavailable }

// dialError says that no member was reached, as opposed to a request that a member could not serve.
type dialError struct{ error }

func (e *dialError) Unwrap() error { return e.error }

// DialMembers connects to a grid. It fails before ctx ends if every address has refused
// all connections for RefusedFor.
func DialMembers(ctx context.Context, dial wire.Dialer, addrs []string) (*grid.Grid, error) {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	var tries refusals
	g, err := grid.DialWith(ctx, func(tryCtx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(tryCtx, addr)
		if ctx.Err() == nil && tries.add(err, time.Now()) {
			giveUp()
		}
		return conn, err
	}, addrs...)
	switch {
	case err == nil:
		return g, nil
	case tries.only():
		return nil, &refusedError{addrs}
	}
	return nil, &dialError{fmt.Errorf("connect to %v: %w", addrs, err)}
}

// refusals tells whether connections were refused and nothing else. An address that
// does not answer at all, or a member that does, is worth waiting for.
type refusals struct {
	mu    sync.Mutex
	since time.Time // of the first one; zero: there was none
	other bool      // a try has ended otherwise
}

// add takes the outcome of a try into account and reports whether it is time to give up.
func (r *refusals) add(err error, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.other = r.other || !errors.Is(err, syscall.ECONNREFUSED)
	if r.since.IsZero() {
		r.since = now
	}
	return !r.other && now.Sub(r.since) >= RefusedFor
}

// only reports whether there were refusals and nothing else.
func (r *refusals) only() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.other && !r.since.IsZero()
}
