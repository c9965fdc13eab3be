package grid

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// Grid is a handle to a grid, either through a member embedded in this process or as a client of a
// remote cluster. It is safe for concurrent use.
type Grid struct {
	router    routes
	unguarded *cluster.Router // the router without its decorators
	gate      *access.Gate    // nil: the grid is open
	node      *cluster.Node   // nil: remote
	seal      *seal.Gate      // nil: remote
	remote    *handle.Remote  // nil on a member
	// handle runs the operations that package client has too.
	handle handle.Handle
	// handlers are those of the member; nil: remote.
	handlers  *handlerRegistry
	host      hosting.Host
	member    io.Closer // node with its store and sinks; nil: remote
	views     *view.Set
	snapshots *snapshot.Client
	keyQueues txqueue.Queues
	locks     lazyLocks
	waiters   lazyWaiters
	batches   sync.Pool        // of *Batch, for single operations
	wall      func() time.Time // nil: the system's
	log       *slog.Logger     // nil: remote

	sharingReaders atomic.Pointer[sharingReaders] // see sharing
	closed         atomic.Bool
}

// DefaultSpace is the space that every grid starts with. Redis clients see it as database 0.
const DefaultSpace = "default"

// Dial connects to a remote cluster, given the peer addresses (host:port) of some of its members.
// It blocks until one of them has answered and the cluster is formed, or until ctx ends. It fails
// with ErrUnavailable, immediately if every address speaks another protocol, such as HTTP or Redis.
//
// The handle survives cluster restarts. If the cluster is restored from a backup, or another
// cluster takes over its addresses, the handle keeps working as long as the partition count and the
// ids of the spaces it has seen are unchanged. Once it has used claims, transactions or versions,
// it does not switch to another cluster. When it cannot continue, every request fails with an error
// that matches [ErrClosed] and gives the reason: close the handle and dial again.
func Dial(ctx context.Context, addrs ...string) (*Grid, error) {
	dial, err := wire.TCPDialer("")
	if err != nil {
		return nil, fmt.Errorf("grid: %w", err)
	}
	return DialWith(ctx, dial, addrs...)
}

// DialWith is Dial with a custom dialer, which is called with the addresses that the members
// advertise. Pass [Login.Dial] to connect to a secured grid. DialWith fails immediately if every
// address rejects the login (ErrLogin) or presents a certificate that does not verify.
func DialWith(ctx context.Context, dial func(ctx context.Context, addr string) (net.Conn, error), addrs ...string) (*Grid, error) {
	remote, err := handle.Dial(ctx, dial, addrs)
	if err != nil {
		return nil, err
	}
	router := remote.Router
	g := &Grid{unguarded: router, remote: remote, views: cluster.NewViews(router), snapshots: cluster.NewSnapshots(router, nil)}
	g.router = handlerGuard{viewRoutes{remote, g.views}}
	g.host.SetDispatcher(cluster.NewDispatcher(router, dial, g.views))
	g.host.SetPubSub(cluster.NewPubSub(g.unguarded), nil)
	if remote.LoggedIn {
		g.gate = access.NewGate(access.Config{}) // a gateway on this handle must not lend its rights to its clients
	}
	g.initHandle()
	return g, nil
}

// Router returns the low-level router, for gateways and tools that address partitions and
// operations directly. On a member it checks no permissions, whichever user the context has.
//
// Deprecated: It is internal to the grid.
func (g *Grid) Router() *cluster.Router { return g.unguarded }

// Node returns the member in this process, nil for a remote handle.
func (g *Grid) Node() *cluster.Node { return g.node }

// Wall returns the wall-clock time of the embedded member; see [Config].
func (g *Grid) Wall() time.Time {
	if g.wall == nil {
		return time.Now()
	}
	return g.wall()
}

// Close closes the handle. The workers of processing units finish their jobs and calls first. An
// embedded member stops once all acknowledged writes are in its store. Close waits up to 5 seconds for
// pending writes to eventual spaces, and its error counts those that may be lost. It is safe to call
// Close twice.
func (g *Grid) Close() error {
	g.host.Stop(context.Background())
	g.host.Dispatcher().Close()
	if g.closed.Swap(true) {
		return nil
	}
	g.keyQueues.Close()
	g.lockClient().Close()
	if g.node == nil {
		g.host.PubSub().Close()
		unsynced := g.views.Close()
		return errors.Join(unsynced, g.remote.Close())
	}
	return g.member.Close()
}

// Partitions returns the number of partitions, which never changes. It returns 0 until the embedded
// member has learned that the grid is formed: see [Grid.Ready].
func (g *Grid) Partitions() int { return len(g.router.State().Table) }

// partitionOf returns the partition that holds a key of a space. The grid must be formed.
func (g *Grid) partitionOf(id space.ID, key []byte) space.PartitionID {
	return g.unguarded.State().PartitionOf(id, key)
}

// together reports whether a space keeps all its keys in one partition.
func (g *Grid) together(id space.ID) bool {
	_, ok := g.unguarded.State().Home(id)
	return ok
}

// Spaces returns the definitions of all spaces, sorted by name. It returns ErrUnavailable until the
// grid is formed.
func (g *Grid) Spaces(ctx context.Context) ([]space.Definition, error) {
	if g.closed.Load() {
		return nil, ErrClosed
	}
	if g.Partitions() == 0 {
		return nil, errUnformed
	}
	known := g.handle.KnownSpaces(ctx)
	defs := make([]space.Definition, 0, len(known))
	for i := range known {
		defs = append(defs, known[i].Clone())
	}
	slices.SortFunc(defs, func(a, b space.Definition) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	return defs, nil
}

// CreateSpace creates a space and blocks until the whole grid can use it. Creating it again with
// the same definition is not an error.
func (g *Grid) CreateSpace(ctx context.Context, def space.Definition) (space.Definition, error) {
	return g.handle.CreateSpace(ctx, def)
}

// DropSpace removes a space with all its entries. Writes that a sink lacks may then never reach it:
// [Grid.CheckDelivered] tells whether there are any.
func (g *Grid) DropSpace(ctx context.Context, name string) error {
	def, err := g.Describe(ctx, name)
	if err != nil {
		return err
	}
	_, err = g.router.Control(ctx, &cluster.DropSpace{Space: def.ID})
	return err
}

// Describe returns the definition of a space, or ErrNoSpace if it does not exist. If the handle
// does not know the name and cannot get the cluster's current state, it returns ErrUnavailable.
func (g *Grid) Describe(ctx context.Context, name string) (space.Definition, error) {
	return g.handle.Describe(ctx, name)
}
