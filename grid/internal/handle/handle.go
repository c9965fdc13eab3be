// Package handle implements the operations of a grid handle that need only a router: dialing, definitions,
// searches and takes across partitions, snapshots, watches and calls of handlers.
//
// Packages grid and grid/client share it, and publish some of its types as aliases. It must not import
// grid/cluster, which links raft and Pebble.
package handle

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// ErrUnformed is returned by calls that need the partition count before the member knows it.
var ErrUnformed = fmt.Errorf("%w: this member is in no formed cluster yet", rpc.ErrUnavailable)

// Entry is an untyped entry.
type Entry = typed.Entry

// Version is an entry's version.
type Version = typed.Version

// Router is the interface to the partitions: a [Remote], or a member's router with its decorators.
//
//nolint:interfacebloat // all that this package asks of a router
type Router interface {
	State() *control.State
	Groups() [][]space.PartitionID
	Agree(context.Context) error

	Do(context.Context, []*router.Call)
	Wait(context.Context, *router.Call)
	WaitAny(context.Context, space.Op) (space.Reply, error)
	Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error)
	InvokeOnce(ctx context.Context, id, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error)

	Read(context.Context, rpc.Level, []*router.Lookup)
	Match(context.Context, rpc.Level, rpc.Match) (rpc.Matched, error)
	Browse(context.Context, rpc.Level, rpc.Browse) (rpc.Browsed, error)
	Aggregate(context.Context, rpc.Level, rpc.Aggregate) (*aggregate.Partial, error)
	Follow(context.Context, rpc.FollowRequest, func(rpc.FollowItem) error) error

	Control(context.Context, control.Command) (control.Reply, error)
	Member(context.Context, control.MemberID) (rpc.Service, error)
}

// Handle runs operations through a router. Its owner sets the exported fields before the first use, and
// closes what they refer to. It is safe for concurrent use.
type Handle struct {
	Router    Router
	Snapshots *snapshot.Client
	Closed    *atomic.Bool
	Host      *hosting.Host
	Log       *slog.Logger // nil: remote
	Secured   bool         // the rights of a context's user are checked
	Embedded  bool         // the member is in this process, so entries alias its memory
	Seal      *seal.Gate   // nil: remote

	hints partitionHints
	ids   idCache
}

// Partitions returns the number of partitions, or 0 until the grid is formed.
func (h *Handle) Partitions() int { return len(h.Router.State().Table) }

// PartitionOf returns the partition that holds a key of a space. The grid must be formed.
func (h *Handle) PartitionOf(id space.ID, key []byte) space.PartitionID {
	return h.Router.State().PartitionOf(id, key)
}

// CopiesFor reports whether results must be copied for this caller. A remote handle has read them
// from a connection, and the grid's own ports never modify them.
func (h *Handle) CopiesFor(ctx context.Context) bool {
	return h.Embedded && !hosting.OptionsOf(ctx).ZeroCopy
}
