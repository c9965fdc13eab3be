package handle

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// If no member has answered after identifyAfter, the addresses are probed for other protocols. The
	// probe is repeated every identifyEvery.
	identifyAfter = 200 * time.Millisecond
	identifyEvery = time.Second

	whichPort = "use the address of --listen, by default port 7381"
)

// Dial connects to a cluster: see grid.DialWith.
func Dial(ctx context.Context, dial wire.Dialer, addrs []string) (*Remote, error) {
	if len(addrs) == 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "no address to dial", Hint: "give the peer address of a member, such as 127.0.0.1:7381"}
	}
	var loggedIn atomic.Bool
	topology := router.NewRemoteTopology(func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := dial(ctx, addr)
		if _, shown := nc.(*wire.Peer); shown {
			loggedIn.Store(true)
		}
		return nc, err
	}, addrs)
	r := &Remote{Router: router.NewRouter(router.RouterConfig{Topology: topology, Dial: dial}), topology: topology}
	r.refusals.turn = make(chan struct{}, 1)
	if err := awaitMembers(ctx, r.Ready, dial, addrs); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	r.LoggedIn = loggedIn.Load()
	return r, nil
}

// awaitMembers waits for ready, but fails early if no address turns out to be a member's peer port.
func awaitMembers(ctx context.Context, ready func(context.Context) error, dial wire.Dialer, addrs []string) error {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	var wrong error
	var asking sync.WaitGroup
	asking.Go(func() {
		defer stop()
		for pause := identifyAfter; wrong == nil && backoff.Pause(waiting, pause); pause = identifyEvery {
			wrong = wrongPorts(waiting, dial, addrs)
		}
	})
	err := ready(waiting)
	stop()
	asking.Wait()
	switch {
	case err == nil:
		return nil
	case errors.Is(wrong, wire.ErrOnlyTLS):
		return fmt.Errorf("%w: %w", access.ErrLogin, wrong)
	case errors.As(wrong, new(*wire.RejectedError)):
		return fmt.Errorf("grid: %w", wrong)
	case wrong != nil:
		return &dialError{fmt.Errorf("grid: %w (%s)", wrong, whichPort)}
	case errors.Is(err, rpc.ErrIndeterminate) && ctx.Err() != nil: // a read has no outcome that could be unknown
		return &dialError{fmt.Errorf("grid: something listens at %s, but no member of a formed cluster has answered (%s): %w",
			strings.Join(addrs, " or "), whichPort, ctx.Err())}
	}
	return err
}

// wrongPorts returns an error that describes what answers at each address, or nil if one of them
// may be a member.
func wrongPorts(ctx context.Context, dial wire.Dialer, addrs []string) (all error) {
	for _, addr := range addrs {
		wrong := wire.Identify(ctx, dial, addr)
		if wrong == nil {
			return nil
		}
		all = errors.Join(all, wrong)
	}
	return all
}

// dialError is an ErrUnavailable without that error's advice to try again.
type dialError struct{ error }

func (e *dialError) Unwrap() []error { return []error{e.error, rpc.ErrUnavailable} }
