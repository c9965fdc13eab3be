package client

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/checked"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// Grid is a connection to a grid. It is safe for concurrent use.
type Grid struct {
	remote     *handle.Remote
	handle     handle.Handle
	dispatcher *dispatch.Dispatcher
	closed     atomic.Bool
}

// Dial connects to a grid, given the peer addresses (host:port) of some of its members. It blocks until
// one of them has answered and the cluster is formed, or until ctx ends, and fails with ErrUnavailable.
// The connection survives the loss of members and restarts of the cluster.
func Dial(ctx context.Context, addrs ...string) (*Grid, error) {
	dial, err := wire.TCPDialer("")
	if err != nil {
		return nil, fmt.Errorf("grid: %w", err)
	}
	return DialWith(ctx, dial, addrs...)
}

// DialWith is Dial with a custom dialer. Pass the Dial method of a [Login] to connect to a secured grid.
// It fails immediately if every address rejects the login (ErrLogin) or presents a certificate that does
// not verify.
func DialWith(ctx context.Context, dial func(ctx context.Context, addr string) (net.Conn, error), addrs ...string) (*Grid, error) {
	remote, err := handle.Dial(ctx, dial, addrs)
	if err != nil {
		return nil, err
	}
	g := &Grid{remote: remote, dispatcher: dispatch.New(router.DispatchConfig(remote.Router, dial, nil))}
	g.handle = handle.Handle{
		Router: remote, Closed: &g.closed, Host: new(hosting.Host), Secured: remote.LoggedIn,
		Snapshots: &snapshot.Client{Cluster: router.RemoteSnapshots(remote.Router), Unavailable: ErrUnavailable},
	}
	return g, nil
}

// Close closes the connections. Later requests fail with ErrClosed. It is safe to call Close twice.
func (g *Grid) Close() error {
	g.dispatcher.Close()
	if g.closed.Swap(true) {
		return nil
	}
	return g.remote.Close()
}

// Watch creates a watcher for a space; iterate over its Events to start it. It delivers a snapshot and
// then every change, also across the loss of members. Decode the value of an event's entry with
// [Unmarshal]. Watch fails with ErrInvalid if the cursor belongs to another space or grid.
func (g *Grid) Watch(ctx context.Context, spaceName string, o WatchOptions) (*Watcher, error) {
	return g.handle.Watch(ctx, spaceName, o)
}

// current returns the current definition of a space, or nil if it was dropped.
func (g *Grid) current(id space.ID) *space.Definition {
	g.remote.KeepCurrent()
	def, _ := g.remote.State().SpaceByID(id)
	return def
}

// do executes one operation on a key.
func (g *Grid) do(ctx context.Context, op space.Op, options []WriteOption) (space.Result, error) {
	for _, o := range options {
		o(&op)
	}
	results, err := g.run(ctx, op)
	if err != nil {
		return space.Result{}, err
	}
	return results[0], nil
}

// run executes operations on one key as an atomic command. Only the first may write fields.
func (g *Grid) run(ctx context.Context, ops ...space.Op) ([]space.Result, error) {
	if ops[0].Kind == space.KindFields {
		if err := g.remote.Conform(&ops[0]); err != nil {
			return nil, err
		}
	}
	for i := range ops {
		ops[i].Key = g.handle.StoredKey(ops[i].Space, ops[i].Key)
	}
	c := &router.Call{
		Partition: g.handle.PartitionOf(ops[0].Space, ops[0].Key), Ops: ops,
		Independent: len(ops) == 1, Isolated: len(ops) > 1 && g.remote.State().Level >= space.LevelAtomic,
	}
	if checked.Do(ctx, g.remote, &g.handle, []*router.Call{c}); c.Err != nil {
		return nil, c.Err
	}
	for i := range min(len(ops), len(c.Reply.Results)) {
		switch r := &c.Reply.Results[i]; r.Code {
		case space.OK, space.CodeAborted: // by the failure of another operation
		case space.CodeReadOnly:
			return nil, g.handle.ReadOnlyError(&c.Ops[i])
		default:
			return nil, declared.Explain(&c.Ops[i], r.Err())
		}
	}
	return c.Reply.Results, c.Reply.Code.Err()
}

// change executes a change. With renews, the same command restarts the lease and then reads the result.
func (g *Grid) change(ctx context.Context, op space.Op, lease time.Duration, renews bool) (space.Result, error) {
	if !renews {
		return g.do(ctx, op, nil)
	}
	op.Flags &^= space.FlagReturn
	results, err := g.run(ctx, op,
		space.Op{Code: space.OpRenew, Space: op.Space, Key: op.Key, Lease: lease}, space.Op{Code: space.OpRead, Space: op.Space, Key: op.Key})
	if err != nil {
		return space.Result{}, err
	}
	r := results[0]
	r.Entries = results[2].Entries
	r.Entries[0].Key, r.Entries[0].Version = op.Key, r.Version
	return r, nil
}

// get reads the entry under a key.
func (g *Grid) get(ctx context.Context, id space.ID, key []byte) (space.Entry, error) {
	if len(key) > space.MaxKeyBytes {
		return space.Entry{}, handle.LongKey(key)
	}
	key = g.handle.StoredKey(id, key)
	l := &router.Lookup{Get: rpc.Get{Partition: g.handle.PartitionOf(id, key), Space: id, Key: key}}
	g.remote.Read(ctx, rpc.Linearizable, []*router.Lookup{l})
	l.Found.Entry.Key = key
	return l.Found.Entry, cmp.Or(l.Err, l.Found.Code.Err())
}
