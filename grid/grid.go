package grid

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
	"github.com/spacegrid/spacegrid/internal/declared"
	"github.com/spacegrid/spacegrid/internal/hosting"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// Grid is a handle to a grid: of the member in this process, or of a remote
// cluster. All methods may be called concurrently.
type Grid struct {
	router    routes
	unguarded *cluster.Router // behind router, or the same
	gate      *access.Gate    // nil: the grid is open
	node      *cluster.Node   // nil: remote
	// topology is where a remote handle learns of the cluster; nil: from node.
	topology *cluster.RemoteTopology
	// handlers are those of the member; nil: remote.
	handlers  *handlerRegistry
	host      hosting.Host
	member    *assembly.Member // node with its store and sinks; nil: remote
	hints     partitionHints
	keyQueues txKeyQueues
	batches   sync.Pool        // of *Batch, for single operations
	wall      func() time.Time // nil: the system's
	log       *slog.Logger     // nil: remote

	refresher definitionRefresher // of a remote handle
	closed    atomic.Bool
}

// DefaultSpace is the space that every grid has from the start: database 0 of
// Redis clients.
const DefaultSpace = "default"

// Dial returns a handle to a remote cluster, given the peer addresses
// (host:port) of some of its members. It blocks until one of them has answered
// and the cluster is formed, or ctx ends. It fails with ErrUnavailable, and does so
// at once if every address speaks another protocol, such as HTTP or that of Redis.
//
// The handle outlasts restarts of the cluster. If the cluster is restored, or another one takes
// its addresses, the handle goes on as long as the partition count and the numbers of the spaces
// that it has seen stay the same. It does not go on with another cluster once it has used claims,
// transactions or versions. When it cannot go on, every request fails with an error that matches
// [ErrClosed] and says why: close the handle and dial again.
func Dial(ctx context.Context, addrs ...string) (*Grid, error) {
	dial, err := wire.TCPDialer("")
	if err != nil {
		return nil, fmt.Errorf("grid: %w", err)
	}
	return DialWith(ctx, dial, addrs...)
}

// DialWith is Dial over connections that dial opens, given an address that a
// member has told of itself. With [Login.Dial] it reaches a closed grid. It fails
// at once if every address refuses the login, with ErrLogin, or has a certificate
// that does not verify.
func DialWith(ctx context.Context, dial func(ctx context.Context, addr string) (net.Conn, error), addrs ...string) (*Grid, error) {
	if len(addrs) == 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "no address to dial", Hint: "give the peer address of a member, such as 127.0.0.1:7381"}
	}
	var loggedIn atomic.Bool
	topology := cluster.NewRemoteTopology(func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := dial(ctx, addr)
		if _, shown := nc.(*wire.Peer); shown {
			loggedIn.Store(true)
		}
		return nc, err
	}, addrs)
	router := cluster.NewRouter(cluster.RouterConfig{Topology: topology, Dial: dial})
	if err := awaitMembers(ctx, router.Ready, dial, addrs); err != nil {
		return nil, errors.Join(err, router.Close(), topology.Close())
	}
	g := &Grid{router: handlerGuard{remoteRoutes{router, topology}}, unguarded: router, topology: topology}
	if loggedIn.Load() {
		g.gate = access.NewGate(access.Config{}) // a door before this handle must not lend its rights to anybody
	}
	return g, nil
}

// Router returns the way to the partitions, for doors and tools that speak of
// partitions and operations themselves.
func (g *Grid) Router() *cluster.Router { return g.unguarded }

// Node returns the member in this process, nil for a remote handle.
func (g *Grid) Node() *cluster.Node { return g.node }

// Wall returns the time of day as the member in this process has it; see
// [Config].
func (g *Grid) Wall() time.Time {
	if g.wall == nil {
		return time.Now()
	}
	return g.wall()
}

// Close ends the handle; an embedded member stops after what it has
// acknowledged is in its store. The workers of units finish their jobs first. It is safe to
// call twice.
func (g *Grid) Close() error {
	g.host.Stop(context.Background())
	if g.closed.Swap(true) {
		return nil
	}
	g.keyQueues.close()
	if g.node == nil {
		g.refresher.close()
		return errors.Join(g.unguarded.Close(), g.topology.Close())
	}
	return g.member.Close()
}

// Partitions returns the number of partitions, which never changes. It is 0 until the member in this
// process has heard that the grid is formed: see [Grid.Ready].
func (g *Grid) Partitions() int { return len(g.router.State().Table) }

// Spaces returns the definitions of all spaces, by name; ErrUnavailable before the grid is formed.
func (g *Grid) Spaces(ctx context.Context) ([]space.Definition, error) {
	if g.closed.Load() {
		return nil, ErrClosed
	}
	if g.Partitions() == 0 {
		return nil, errUnformed
	}
	known := g.knownSpaces(ctx)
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

// CreateSpace defines a space and returns when every part of the grid can use
// it. Creating a space again with the same definition is not an error.
func (g *Grid) CreateSpace(ctx context.Context, def space.Definition) (space.Definition, error) {
	if err := def.Validate(); err != nil {
		return space.Definition{}, err
	}
	if err := g.checkMemoryLimit(def.Name, def.MemoryLimit); err != nil {
		return space.Definition{}, err
	}
	if err := def.CheckIndexes(); err != nil {
		return space.Definition{}, err
	}
	reply, err := g.router.Control(ctx, &cluster.CreateSpace{Definition: def})
	if err != nil {
		return space.Definition{}, asRefusal(err)
	}
	made, ok := g.router.State().SpaceByID(reply.Space)
	if !ok {
		return space.Definition{}, noSpace(def.Name) // dropped at once by somebody else
	}
	if warning := declared.Scattered(made, g.Partitions()); warning != "" && g.log != nil {
		g.log.Warn("groups hold within each partition only", "space", made.Name, "hint", warning)
	}
	return made.Clone(), nil
}

// DropSpace removes a space with all its entries.
func (g *Grid) DropSpace(ctx context.Context, name string) error {
	def, err := g.Describe(ctx, name)
	if err != nil {
		return err
	}
	_, err = g.router.Control(ctx, &cluster.DropSpace{Space: def.ID})
	return err
}

// Describe returns the definition of a space, or ErrNoSpace if the cluster has agreed
// on none of that name. It fails with ErrUnavailable if it does not know the name and
// cannot find out what the cluster has agreed on.
func (g *Grid) Describe(ctx context.Context, name string) (space.Definition, error) {
	if g.gate != nil {
		if err := access.From(ctx).Knows(name); err != nil {
			return space.Definition{}, err
		}
	}
	if def, ok := g.router.State().Space(name); ok {
		return def.Clone(), nil
	}
	// It may have been created elsewhere since this member last heard of the others.
	if err := g.router.Agree(ctx); err != nil {
		return space.Definition{}, err
	}
	if def, ok := g.router.State().Space(name); ok {
		return def.Clone(), nil
	}
	if g.gate != nil && g.node == nil {
		return space.Definition{}, &space.Error{
			Code: space.CodeNoSpace, Detail: fmt.Sprintf("space %q does not exist, or the user has no rule for it", name), Hint: "spacegrid user whoami shows the rules",
		}
	}
	return space.Definition{}, noSpace(name)
}

func noSpace(name string) error {
	return &space.Error{Code: space.CodeNoSpace, Detail: fmt.Sprintf("space %q does not exist", name), Hint: "create it first; spacegrid spaces lists those there are"}
}
