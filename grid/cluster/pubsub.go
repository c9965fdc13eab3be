package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

func (n *localNode) PubSub() (*pubsub.Bus, pubsub.Keyspace) { return n.bus, memberKeyspace{n} }

// NewPubSub returns the channels of a client that uses r. It is exported for package grid.
func NewPubSub(r *Router) *pubsub.Client {
	return pubsub.NewClient(pubsubEnv(r, ""), func(ctx context.Context, member string) (pubsub.Remote, error) {
		return router.ConnectSite(ctx, r, MemberID(member), rpc.ChannelsOf)
	})
}

func pubsubEnv(r *Router, self MemberID) pubsub.Env {
	usable := func() bool { return r.State().Level >= space.LevelStructures }
	return pubsub.Env{
		Ready: func(ctx context.Context) error {
			if usable() {
				return nil
			}
			if err := r.Agree(ctx); err != nil || usable() {
				return err
			}
			return &space.Error{
				Code: space.CodeInvalid, Detail: fmt.Sprintf("pub/sub and keyspace events need a grid at level %d", space.LevelStructures),
				Hint: "upgrade all members, then run spacegrid upgrade finish",
			}
		},
		Members: func() (names []string) {
			members := r.State().Members
			for i := range members {
				if m := &members[i]; m.State != Lost && m.ID != self {
					names = append(names, string(m.ID))
				}
			}
			return names
		},
		Unavailable: ErrUnavailable, Indeterminate: ErrIndeterminate, Closed: ErrRouterClosed,
	}
}

func newMemberBus(n *localNode) *pubsub.Bus {
	relay := &relayLinks{peers: n.Member, links: rpc.NewLinks(n.DialMember), boots: map[string]uint64{}}
	relay.links.Relays, relay.links.NoPings = n.Links.Relays, true
	return pubsub.New(pubsub.Config{
		Admit: func(ctx context.Context) error { return router.AwaitUnsealed(ctx, &n.monitor.Seal, seal.Settle) },
		Env:   pubsubEnv(n.router, n.ID), Self: string(n.ID), Refresh: n.router.Agree,
		Call: relay.call, CloseLinks: func() { _ = relay.links.Close() }, // it never fails
		AwaitAlive: func(ctx context.Context, member string) {
			gossiped, decided := n.Peering.Changed(), n.States.Changed()
			if n.SeemsAlive(MemberID(member)) {
				return
			}
			select {
			case <-gossiped:
			case <-decided: // a member that restarts is admitted again, perhaps before gossip tells of it
			case <-ctx.Done():
			}
		},
	})
}

// relayLinks are the connections of a member's Bus. They are apart from the others, so that messages do not
// delay the cluster's own requests, and have no pings, so that an idle Bus wakes nobody. A host that vanishes
// sends no reset, so a connection is closed when a request times out, or when its member has restarted.
type relayLinks struct {
	peers *membership.Member
	links rpc.Links

	mu    sync.Mutex
	boots map[string]uint64 // of each member, at its last request
}

func (r *relayLinks) call(ctx context.Context, member string, request []byte) ([]byte, error) {
	if err := r.peers.CheckLevel(MemberID(member)); err != nil {
		return nil, err
	}
	conn, err := r.links.Connect(ctx, member)
	if r.restarted(member) && err == nil {
		_ = conn.Close()
		conn, err = r.links.Connect(ctx, member)
	}
	if err != nil {
		return nil, err
	}
	answer, err := conn.Call(ctx, rpc.CallRelay, request)
	if errors.Is(err, context.DeadlineExceeded) {
		_ = conn.Close()
	}
	return answer, rpc.FromWire(err)
}

// restarted reports whether a member has started again since the last call.
func (r *relayLinks) restarted(member string) bool {
	m, ok := r.peers.Cluster.State().Member(MemberID(member))
	if !ok {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.boots[member]
	r.boots[member] = m.Incarnation<<32 ^ m.Boot
	return known && last != r.boots[member]
}

// userChannels names the caller to the member's channels, which check the rights.
type userChannels struct {
	who   *access.Who
	inner rpc.Channels
}

func (c userChannels) Call(ctx context.Context, request []byte) ([]byte, error) {
	return c.inner.Call(access.With(ctx, c.who), request)
}

func (c userChannels) Stream(ctx context.Context, request []byte, each func([]byte) error) error {
	return c.inner.Stream(access.With(ctx, c.who), request, each)
}

// memberKeyspace implements pubsub.Keyspace.
type memberKeyspace struct{ n *localNode }

func (k memberKeyspace) Events() string { return control.KeyEvents(k.n.Cluster.State()) }

func (k memberKeyspace) Changed() <-chan struct{} { return k.n.States.Changed() }

func (k memberKeyspace) SetEvents(ctx context.Context, flags string) error {
	if flags == "" && k.n.Cluster.State().Level < space.LevelStructures {
		return nil
	}
	if err := k.n.bus.Ready(ctx); err != nil {
		return err
	}
	if _, err := k.n.router.Control(ctx, &control.SetKeyEvents{Flags: flags}); err != nil {
		return err
	}
	_ = k.n.bus.Refresh(ctx) // the setting is committed, and reaches a slow member a moment later
	return nil
}
