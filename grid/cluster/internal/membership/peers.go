package membership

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
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// aloneAddr is the address of a member without a listener, on a private in-memory network.
const aloneAddr = "alone:1"

// PeerServer is the member's connection to the other members. It owns the listener, the outgoing
// connections and gossip, resolves member names to addresses, and sends requests. Incoming requests
// concern all parts of a member, so its node dispatches them.
type PeerServer struct {
	*Env

	identity *Identity
	disk     *Storage
	state    func() *control.State

	Advertised string // the advertised address
	Mux        *wire.Mux
	Dial       wire.Dialer
	Links      rpc.Links                   // keyed by member name
	Gossip     *gossip.Gossip              // nil without a listener
	GossipKeys gossip.Keyring              // of gossip; empty in an open grid
	Peering    wake.Notifier               // signals a change in gossip's view of the members
	twin       atomic.Pointer[logThrottle] // where and when another process last used this member's name

	Draining   atomic.Bool // the member is handing over its leaderships in order to stop
	announcing sync.Mutex  // keeps an older description from replacing a newer one
}

func (ps *PeerServer) listen(ctx context.Context, secure func(context.Context, net.Listener) (net.Listener, error)) error {
	listen, addr := ps.cfg.Network.Listen, ps.cfg.Listen
	ps.Dial = ps.cfg.Network.Dial
	switch {
	case addr == "":
		// A private network lets a single member use the same code paths as a cluster.
		alone := wire.NewNetwork()
		listen, addr, ps.Dial = alone.Listen, aloneAddr, alone.Dialer("alone")
	case listen == nil:
		listen = func(addr string) (net.Listener, error) {
			var lc net.ListenConfig
			return lc.Listen(ps.Ctx, "tcp", addr)
		}
	}
	if ps.Dial == nil {
		var err error
		if ps.Dial, err = wire.TCPDialer(ps.cfg.Source); err != nil {
			return err
		}
	}
	l, err := listen(addr)
	if err != nil {
		return fmt.Errorf("cluster: listen for other members: %w", err)
	}
	ps.Advertised = cmp.Or(ps.cfg.Advertise, l.Addr().String())
	port, err := secure(ctx, tcp.Listener(l))
	if err != nil {
		return errors.Join(err, l.Close())
	}
	ps.Links = rpc.NewLinks(ps.DialMember)
	// Without certificates, the relay flag is what lets a member connect to a port that clients
	// have filled.
	ps.Links.Relays = func() bool { return !ps.cfg.Secured }
	ps.Mux = wire.NewMux(port, wire.MuxConfig{Log: ps.Log})
	if at, ok := l.Addr().(*net.TCPAddr); ok && at.IP.IsUnspecified() && ps.cfg.Advertise == "" {
		return fmt.Errorf("cluster: this member listens on all addresses of its host at %s (say which one to advertise)", ps.Advertised)
	}
	return nil
}

func (ps *PeerServer) openGossip() error {
	if ps.cfg.Listen == "" {
		return nil
	}
	// With the cluster's identity from the start, the member never merges with another cluster's gossip.
	meta, recalled := ps.describe(), ps.recalledPeers()
	meta.Cluster = recalled.Cluster
	var err error
	ps.Gossip, err = gossip.StartGossip(ps.GossipKeys.Secure(gossip.GossipConfig{
		Meta: meta, Cluster: ps.cfg.ClusterName, Bind: ps.cfg.GossipAddr, Advertise: ps.cfg.GossipAdvertise,
		Seeds: ps.cfg.Seeds, Key: ps.cfg.GossipKey, Source: ps.cfg.Source, Transport: ps.cfg.Network.Gossip,
		Logger:   ps.cfg.Logger, // gossip adds the member's name itself
		OnChange: ps.Peering.Notify,
		OnConflict: func(c *gossip.ConflictError) {
			ps.twin.Store(&logThrottle{c.Other.String(), time.Now()})
			ps.Log.Error("another process uses this member's name", "err", c)
		},
	}))
	if order := ps.disk.recovery.Load(); order != nil {
		recalled.Gossip = append(recalled.Gossip, order.Gossip...)
	}
	if err == nil {
		gossip.Recall(ps.Gossip, recalled.Gossip)
	}
	return err
}

// Record returns the record with which this member asks to be admitted.
func (ps *PeerServer) Record() control.Member {
	return control.Member{
		ID: ps.identity.ID, Incarnation: ps.identity.Incarnation, Boot: ps.identity.Boot, Peer: ps.Advertised,
		RESP: ps.cfg.RESP, HTTP: ps.cfg.HTTP, Zone: ps.cfg.Zone, State: control.Active,
	}
}

// describe returns the metadata that gossip publishes for this member.
func (ps *PeerServer) describe() gossip.Meta {
	m := ps.Record()
	meta := gossip.Meta{
		Member: m.ID, Incarnation: m.Incarnation, Boot: m.Boot, Peer: m.Peer,
		RESP: m.RESP, HTTP: m.HTTP, Zone: m.Zone, Version: ps.version(), Newest: ps.newest(),
	}
	s := ps.state()
	if s.Formed() {
		meta.Flags |= gossip.FlagAdmitted
	}
	if s.Level >= space.LevelManaged {
		meta.Cluster = s.Cluster
	}
	if ps.disk.Logs != nil {
		meta.Flags |= gossip.FlagDisk
	}
	if ps.sameHost() {
		meta.Flags |= gossip.FlagSameHost
	}
	if ps.Draining.Load() {
		meta.Flags |= gossip.FlagDraining
	} else if ps.cfg.Node.Deploying() {
		meta.Flags |= gossip.FlagDraining | gossip.FlagDeploying
	}
	return meta
}

// Announce has gossip publish the current description of this member.
func (ps *PeerServer) Announce() error {
	ps.announcing.Lock()
	defer ps.announcing.Unlock()
	return ps.Gossip.UpdateMeta(ps.describe())
}

// known returns all members that gossip knows, including this one and those that are gone.
func (ps *PeerServer) known() []gossip.Peer {
	if ps.Gossip == nil {
		return []gossip.Peer{{Meta: ps.describe(), Status: gossip.Alive}}
	}
	return ps.Gossip.Members()
}

// Peers returns the members that gossip considers alive or suspect, including this one.
func (ps *PeerServer) Peers() []gossip.Peer {
	return slices.DeleteFunc(ps.known(), func(p gossip.Peer) bool { return p.Status != gossip.Alive && p.Status != gossip.Suspect })
}

// GossipAddr returns the address that others can use as a seed, or "" if there is no listener.
func (ps *PeerServer) GossipAddr() string {
	for _, p := range ps.Peers() {
		if ps.Gossip != nil && p.Member == ps.identity.ID {
			return p.Gossip.String()
		}
	}
	return ""
}

// MemberAddrs returns the peer addresses of all members, starting with this one.
func (ps *PeerServer) MemberAddrs() []string {
	addrs := []string{ps.Advertised}
	for _, m := range ps.state().Members {
		if m.ID != ps.identity.ID {
			addrs = append(addrs, m.Peer)
		}
	}
	return addrs
}

// CheckLevel fails for a member whose program does not support the cluster's level.
func (ps *PeerServer) CheckLevel(id control.MemberID) error {
	for _, p := range ps.Peers() {
		if p.Member != id {
			continue
		}
		if err := ps.tooOld(&p); err != nil {
			return fmt.Errorf("%w: %w", rpc.ErrUnavailable, err)
		}
	}
	return nil
}

// peerAddr resolves a member's name for the raft transport. It fails as checkLevel does.
func (ps *PeerServer) peerAddr(id string) (string, error) {
	if err := ps.CheckLevel(control.MemberID(id)); err != nil {
		return "", err
	}
	return ps.locate(control.MemberID(id))
}

// connect returns the pooled connection to a member. It fails as checkLevel does.
func (ps *PeerServer) connect(ctx context.Context, to control.MemberID) (*wire.Conn, error) {
	if err := ps.CheckLevel(to); err != nil {
		return nil, err
	}
	return ps.Links.Connect(ctx, string(to))
}

// Call sends a request to another member and waits for the response.
func (ps *PeerServer) Call(ctx context.Context, to control.MemberID, kind uint8, body []byte) ([]byte, error) {
	conn, err := ps.connect(ctx, to)
	if err != nil {
		return nil, err
	}
	b, err := conn.Call(ctx, kind, body)
	return b, rpc.FromWire(err)
}

// CallTime is the timeout for requests that a member answers from memory.
const CallTime = 2 * time.Second

// SeemsAlive reports whether gossip has not declared a member dead.
func (n *Member) SeemsAlive(m control.MemberID) bool {
	return slices.ContainsFunc(n.Peers(), func(p gossip.Peer) bool { return p.Member == m })
}

// Staying reports whether gossip sees a member as alive and neither draining nor leaving.
func (n *Member) Staying(m control.MemberID) bool {
	for _, p := range n.Peers() {
		if p.Member == m {
			return p.Status == gossip.Alive && p.Flags&gossip.FlagLeaving == 0 && p.Flags&(gossip.FlagDraining|gossip.FlagDeploying) != gossip.FlagDraining
		}
	}
	return false
}

// SeemsDeploying reports whether a member has said by gossip that its units are not deployed yet.
func (n *Member) SeemsDeploying(m control.MemberID) bool {
	return slices.ContainsFunc(n.Peers(), func(p gossip.Peer) bool { return p.Member == m && p.Flags&gossip.FlagDeploying != 0 })
}

// TwinAddr returns the address of another process that has lately used this member's name, or "".
func (ps *PeerServer) TwinAddr() string {
	if own := ps.twin.Load(); own != nil && time.Since(own.at) < gossip.TwinTime {
		return own.text
	}
	return ""
}
