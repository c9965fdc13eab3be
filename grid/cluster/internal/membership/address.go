package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// An address is a hint, and never an identity: a member may restart at any address, including one that
// another member had. So a member's connection pools are keyed by name, DialMember verifies every new
// connection, and raft requests name their target.

// metaPeers is the key of the metadata record that holds a peerRecord.
const metaPeers = "peers"

// peerRecord is what a member remembers of its cluster, to find it again before its control state is open.
type peerRecord struct {
	Cluster [len(control.ClusterID{})]byte `json:"cluster"`
	Seeds   []string                       `json:"seeds"` // as configured when Gossip was recorded
	Gossip  []netip.AddrPort               `json:"gossip"`
}

// recalledPeers returns the record of the previous run, or an empty one. If the seeds have changed, as for
// a clone of the directory in another environment, it omits the addresses.
func (ps *PeerServer) recalledPeers() (r peerRecord) {
	if ps.disk.Logs == nil {
		return r
	}
	if b, err := ps.disk.meta(metaPeers); err != nil || json.Unmarshal(b, &r) != nil {
		return peerRecord{}
	}
	if len(r.Seeds) == 0 || !slices.Equal(r.Seeds, ps.cfg.Seeds) {
		r.Gossip = nil
	}
	return r
}

// sameHost reports whether the advertised address for members is on the IP address that gossip advertises.
// Loopback gossip says nothing about a listener that is bound to a particular address.
func (ps *PeerServer) sameHost() bool {
	at, err := netip.ParseAddrPort(ps.cfg.GossipAdvertise)
	bound, _ := netip.ParseAddrPort(ps.cfg.Listen)
	return err == nil && ps.cfg.Advertise != "" && (!at.Addr().IsLoopback() || bound.Addr().IsUnspecified())
}

// directAddr returns a peer's address for members. A host name is replaced by the IP address from gossip,
// because DNS caches keep the old one for a while after a restart.
func directAddr(p *gossip.Peer) string {
	if _, port, err := net.SplitHostPort(p.Peer); err == nil && p.Flags&gossip.FlagSameHost != 0 {
		return net.JoinHostPort(p.Gossip.Addr().String(), port)
	}
	return p.Peer
}

// locate returns the most likely address of a member: that of a live process according to gossip, or else
// the one in the control state.
func (ps *PeerServer) locate(id control.MemberID) (string, error) {
	agreed := ""
	if m, ok := ps.state().Member(id); ok {
		agreed = m.Peer
	}
	for _, p := range ps.known() {
		if p.Member == id && p.Peer != "" && (p.Status == gossip.Alive || p.Status == gossip.Suspect || p.Peer == agreed) {
			return directAddr(&p), nil
		}
	}
	if agreed == "" {
		return "", fmt.Errorf("%w: member %s has no address", rpc.ErrUnavailable, id)
	}
	return agreed, nil
}

// DialMember is a wire.Dialer that takes a member's name instead of an address. It fails if another member
// answers there.
//
// The check is a probe on a second connection, which members of every release answer. It is made after the
// first connection is open: if the address changed hands in between, that one has died with its process.
func (ps *PeerServer) DialMember(ctx context.Context, name string) (net.Conn, error) {
	addr, err := ps.locate(control.MemberID(name))
	if err != nil {
		return nil, err
	}
	nc, err := ps.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if err := ps.checkIdentity(ctx, addr, control.MemberID(name)); err != nil {
		_ = nc.Close() // nothing was sent
		return nil, err
	}
	return nc, nil
}

// checkIdentity returns nil if the process at addr is the wanted member, and not of another cluster.
func (ps *PeerServer) checkIdentity(ctx context.Context, addr string, want control.MemberID) error {
	conn, err := wire.Connect(ctx, ps.Dial, addr, wire.PurposeRequests, rpc.MaxRequestBytes)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.MarkRelay() // for a port that clients have filled; the call reports a broken connection
	b, err := conn.Call(ctx, rpc.CallProbe, new(probeRequest).encode())
	if err != nil {
		// The cause is not wrapped, so that the caller's own request does not look like one in flight.
		return errors.New("it does not identify itself: " + err.Error())
	}
	found, err := decodeProbed(b)
	switch own := ps.state().Cluster; {
	case err != nil:
		return err
	case found.Member.ID != want:
		return fmt.Errorf("its address %s now belongs to member %s", addr, found.Member.ID)
	case !own.IsZero() && !found.Cluster.IsZero() && found.Cluster != own:
		return fmt.Errorf("the process at %s belongs to cluster %s", addr, found.Cluster)
	}
	return nil
}

// followPeers reacts to changed addresses until the member closes. It closes the raft links to a member that
// has moved, which may lead to the address's next owner, and keeps the peerRecord up to date.
func (n *Member) followPeers() {
	addrs, recorded := map[control.MemberID]string{}, ""
	for n.Gossip != nil && n.Ctx.Err() == nil {
		states, peering := n.States.Changed(), n.Peering.Changed()
		s := n.Cluster.State()
		before := addrs
		addrs = make(map[control.MemberID]string, len(s.Members))
		for _, m := range s.Members {
			addrs[m.ID], _ = n.locate(m.ID) // a member without an address has no links
			if was, known := before[m.ID]; known && was != addrs[m.ID] {
				callWith(n.Transport.Forget, string(m.ID))
			}
		}
		if s.Formed() && n.Logs != nil {
			recorded = n.recordPeers(s, recorded)
		}
		select {
		case <-states:
		case <-peering:
		case <-n.Ctx.Done():
		}
	}
}

// recordPeers writes the peerRecord unless it equals the previous one, and returns its encoding.
func (ps *PeerServer) recordPeers(s *control.State, previous string) string {
	r := peerRecord{Cluster: ps.describe().Cluster, Seeds: ps.cfg.Seeds}
	for _, p := range ps.known() {
		if _, member := s.Member(p.Member); member && p.Member != ps.identity.ID {
			r.Gossip = append(r.Gossip, p.Gossip)
		}
	}
	if len(r.Gossip) == 0 && len(s.Members) > 1 {
		return previous // keep the addresses of the previous run until a peer is found
	}
	b, err := json.Marshal(r)
	if err == nil && string(b) != previous {
		err = ps.disk.Logs.SetMeta(metaPeers, b)
	}
	if err != nil {
		ps.Log.Warn("the addresses of the other members are not saved", "err", err)
	}
	return string(b)
}

// callWith calls a function whose parameter type belongs to the raft library: see assign.
func callWith[T ~string](f func(T), value string) { f(T(value)) }

// assign and resolveBy set fields whose types belong to the raft library, which only package
// replica may import.
func assign[T ~string](field *T, value string) { *field = T(value) }

func resolveBy[T ~string](field *func(T) (string, error), resolve func(string) (string, error)) {
	*field = func(id T) (string, error) { return resolve(string(id)) }
}
