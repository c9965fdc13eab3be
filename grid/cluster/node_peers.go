package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// aloneAddr is the address of a member without a listener, on a private in-memory network.
const aloneAddr = "alone:1"

// peerServer is the member's connection to the other members. It owns the listener, the outgoing
// connections and gossip, resolves member names to addresses, and sends requests. Incoming requests
// concern all parts of a Node, so localNode.memberCall dispatches them.
type peerServer struct {
	*nodeEnv

	identity *memberIdentity
	disk     *memberStorage
	state    func() *State

	addr    string // the advertised address
	mux     *wire.Mux
	dial    wire.Dialer
	links   rpc.Links                   // keyed by member name
	gossip  *Gossip                     // nil without a listener
	keys    gossip.Keyring              // of gossip; empty in an open grid
	peering wake.Notifier               // signals a change in gossip's view of the members
	twin    atomic.Pointer[logThrottle] // where and when another process last used this member's name

	draining   atomic.Bool // the member is handing over its leaderships in order to stop
	announcing sync.Mutex  // keeps an older description from replacing a newer one
}

func (ps *peerServer) listen(ctx context.Context, secure func(context.Context, net.Listener) (net.Listener, error)) error {
	listen, addr := ps.cfg.Network.Listen, ps.cfg.Listen
	ps.dial = ps.cfg.Network.Dial
	switch {
	case addr == "":
		// A private network lets a single member use the same code paths as a cluster.
		alone := wire.NewNetwork()
		listen, addr, ps.dial = alone.Listen, aloneAddr, alone.Dialer("alone")
	case listen == nil:
		listen = func(addr string) (net.Listener, error) {
			var lc net.ListenConfig
			return lc.Listen(ps.ctx, "tcp", addr)
		}
	}
	if ps.dial == nil {
		var err error
		if ps.dial, err = wire.TCPDialer(ps.cfg.Source); err != nil {
			return err
		}
	}
	l, err := listen(addr)
	if err != nil {
		return fmt.Errorf("cluster: listen for other members: %w", err)
	}
	ps.addr = cmp.Or(ps.cfg.Advertise, l.Addr().String())
	port, err := secure(ctx, tcp.Listener(l))
	if err != nil {
		return errors.Join(err, l.Close())
	}
	ps.links = rpc.NewLinks(ps.dialMember)
	// Without certificates, the relay flag is what lets a member connect to a port that clients
	// have filled.
	ps.links.Relays = func() bool { return ps.cfg.Security == nil }
	ps.mux = wire.NewMux(port, wire.MuxConfig{Log: ps.log})
	if at, ok := l.Addr().(*net.TCPAddr); ok && at.IP.IsUnspecified() && ps.cfg.Advertise == "" {
		return fmt.Errorf("cluster: this member listens on all addresses of its host at %s (say which one to advertise)", ps.addr)
	}
	return nil
}

func (ps *peerServer) openGossip() error {
	if ps.cfg.Listen == "" {
		return nil
	}
	// With the cluster's identity from the start, the member never merges with another cluster's gossip.
	meta, recalled := ps.describe(), ps.recalledPeers()
	meta.Cluster = recalled.Cluster
	var err error
	ps.gossip, err = StartGossip(ps.keys.Secure(GossipConfig{
		Meta: meta, Cluster: ps.cfg.ClusterName, Bind: ps.cfg.GossipAddr, Advertise: ps.cfg.GossipAdvertise,
		Seeds: ps.cfg.Seeds, Key: ps.cfg.GossipKey, Source: ps.cfg.Source, Transport: ps.cfg.Network.Gossip,
		Logger:   ps.cfg.Logger, // gossip adds the member's name itself
		OnChange: ps.peering.Notify,
		OnConflict: func(c *ConflictError) {
			ps.twin.Store(&logThrottle{c.Other.String(), time.Now()})
			ps.log.Error("another process uses this member's name", "err", c)
		},
	}))
	if order := ps.disk.recovery.Load(); order != nil {
		recalled.Gossip = append(recalled.Gossip, order.Gossip...)
	}
	if err == nil {
		gossip.Recall(ps.gossip, recalled.Gossip)
	}
	return err
}

// self returns the record with which this member asks to be admitted.
func (ps *peerServer) self() Member {
	return Member{
		ID: ps.identity.name, Incarnation: ps.identity.incarnation, Boot: ps.identity.boot, Peer: ps.addr,
		RESP: ps.cfg.RESP, HTTP: ps.cfg.HTTP, Zone: ps.cfg.Zone, State: Active,
	}
}

// describe returns the metadata that gossip publishes for this member.
func (ps *peerServer) describe() Meta {
	m := ps.self()
	meta := Meta{
		Member: m.ID, Incarnation: m.Incarnation, Boot: m.Boot, Peer: m.Peer,
		RESP: m.RESP, HTTP: m.HTTP, Zone: m.Zone, Version: ps.version(), Newest: ps.newest(),
	}
	s := ps.state()
	if s.Formed() {
		meta.Flags |= FlagAdmitted
	}
	if s.Level >= space.LevelManaged {
		meta.Cluster = s.Cluster
	}
	if ps.disk.storage != nil {
		meta.Flags |= FlagDisk
	}
	if ps.sameHost() {
		meta.Flags |= gossip.FlagSameHost
	}
	if ps.draining.Load() {
		meta.Flags |= FlagDraining
	} else if deploying(&ps.cfg) {
		meta.Flags |= FlagDraining | gossip.FlagDeploying
	}
	return meta
}

// announce has gossip publish the current description of this member.
func (ps *peerServer) announce() error {
	ps.announcing.Lock()
	defer ps.announcing.Unlock()
	return ps.gossip.UpdateMeta(ps.describe())
}

// known returns all members that gossip knows, including this one and those that are gone.
func (ps *peerServer) known() []Peer {
	if ps.gossip == nil {
		return []Peer{{Meta: ps.describe(), Status: Alive}}
	}
	return ps.gossip.Members()
}

// peers returns the members that gossip considers alive or suspect, including this one.
func (ps *peerServer) peers() []Peer {
	return slices.DeleteFunc(ps.known(), func(p Peer) bool { return p.Status != Alive && p.Status != Suspect })
}

func (ps *peerServer) gossipAddr() string {
	for _, p := range ps.peers() {
		if ps.gossip != nil && p.Member == ps.identity.name {
			return p.Gossip.String()
		}
	}
	return ""
}

// memberAddrs returns the peer addresses of all members, starting with this one.
func (ps *peerServer) memberAddrs() []string {
	addrs := []string{ps.addr}
	for _, m := range ps.state().Members {
		if m.ID != ps.identity.name {
			addrs = append(addrs, m.Peer)
		}
	}
	return addrs
}

// checkLevel fails for a member whose program does not support the cluster's level.
func (ps *peerServer) checkLevel(id MemberID) error {
	for _, p := range ps.peers() {
		if p.Member != id {
			continue
		}
		if err := ps.tooOld(&p); err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	return nil
}

// peerAddr resolves a member's name for the raft transport. It fails as checkLevel does.
func (ps *peerServer) peerAddr(id string) (string, error) {
	if err := ps.checkLevel(MemberID(id)); err != nil {
		return "", err
	}
	return ps.locate(MemberID(id))
}

// connect returns the pooled connection to a member. It fails as checkLevel does.
func (ps *peerServer) connect(ctx context.Context, to MemberID) (*wire.Conn, error) {
	if err := ps.checkLevel(to); err != nil {
		return nil, err
	}
	return ps.links.Connect(ctx, string(to))
}

// call sends a request to another member and waits for the response.
func (ps *peerServer) call(ctx context.Context, to MemberID, kind uint8, body []byte) ([]byte, error) {
	conn, err := ps.connect(ctx, to)
	if err != nil {
		return nil, err
	}
	b, err := conn.Call(ctx, kind, body)
	return b, rpc.FromWire(err)
}
