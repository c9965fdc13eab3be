package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	defaultHeartbeatTimeout = 500 * time.Millisecond
	defaultTransferStall    = 5 * time.Second

	// maxMembers limits the members that one Transport keeps links to. Use Forget to drop members
	// that have left permanently.
	maxMembers = 1024
)

// ErrTransportClosed is returned by calls on a closed Transport or
// GroupTransport.
var ErrTransportClosed = errors.New("replica: transport closed")

// LinkEvent is a Transport's observation about its connections with another member. It is only a
// hint: the process may be alive despite a reset connection or a refused dial.
type LinkEvent uint8

// The observations reported to TransportConfig.OnLink.
const (
	// LinkUp: a connection to or from the member now works.
	LinkUp LinkEvent = iota + 1
	// LinkBroken: a connection to or from the member has ended, and not
	// because this side closed it.
	LinkBroken
	// LinkRefused: nothing listens at the member's address.
	LinkRefused
	// LinkUnreachable: dialling failed in another way, most often by timeout.
	LinkUnreachable
)

// String returns the name of the event.
func (e LinkEvent) String() string {
	switch e {
	case LinkUp:
		return "up"
	case LinkBroken:
		return "broken"
	case LinkRefused:
		return "refused"
	case LinkUnreachable:
		return "unreachable"
	}
	return fmt.Sprintf("LinkEvent(%d)", uint8(e))
}

// ConfirmHandler reports whether this member's replica of group is still at term. It is called from
// the goroutine that reads the peer's connection, so it must not block. The transport has already
// validated the group and the target.
type ConfirmHandler func(group uint32, term uint64) bool

// TransportConfig configures a Transport. Self, Mux, Dial and Resolve are
// required.
type TransportConfig struct {
	// Self is this member's id. The groups use it as their address.
	Self raft.ServerAddress
	// Mux is the shared listener. The Transport handles three of its purposes until it is closed.
	// The caller keeps ownership of the Mux.
	Mux *wire.Mux
	// Dial opens connections to other members, from a bound source address if necessary.
	Dial wire.Dialer
	// Resolve maps a member's id to an address for Dial. It is called before every dial, so a
	// member's address may change.
	Resolve func(raft.ServerAddress) (string, error)
	// Confirm answers other members' Confirm requests. If it is nil, the answer is false.
	Confirm ConfirmHandler
	// Receive wraps the reader from which a group receives a snapshot of size bytes, to count or
	// throttle them. Each read must take less than TransferStall. If Receive is nil, r is read
	// directly.
	Receive func(group uint32, size int64, r io.Reader) io.Reader
	// OnLink is notified of connections and dials. It is called from the transport's goroutines,
	// one call at a time per connection, and must not block. It may be nil.
	OnLink func(member raft.ServerAddress, event LinkEvent)

	// HeartbeatTimeout is the groups' heartbeat timeout, from which the defaults below are derived.
	// Default 500 ms.
	HeartbeatTimeout time.Duration
	// StaleAfter is the maximum age of a reply to AppendEntries, measured from when the request was
	// sent. An older reply is an error, because raft would count it as recent contact and keep
	// leading after a process pause. One log entry must be able to cross the slowest link and reach
	// the disk in this time. Default HeartbeatTimeout / 2.
	StaleAfter time.Duration
	// RPCTimeout is the timeout for a dial and for all other requests. A control link that gets no
	// reply for this long, not even to a ping, is closed. Default 2 × HeartbeatTimeout.
	RPCTimeout time.Duration
	// TransferStall is how long a data transfer may go without progress. After that, a bulk link
	// without replies is closed, and a snapshot transfer without traffic in either direction is
	// aborted. There is no timeout for a snapshot transfer as a whole. Default 5 s.
	TransferStall time.Duration
	// MaxFrame bounds a frame, in bytes. Default wire.DefaultMaxFrame.
	MaxFrame int
	// Log receives one line for each link event; nil discards them.
	Log *slog.Logger
}

// validate checks the configuration and fills in the defaults.
func (c *TransportConfig) validate() error {
	if c.Self == "" || c.Mux == nil || c.Dial == nil || c.Resolve == nil {
		return errors.New("replica: TransportConfig needs Self, Mux, Dial and Resolve")
	}
	if len(c.Self) > maxName {
		return fmt.Errorf("replica: member id of %d bytes, at most %d", len(c.Self), maxName)
	}
	setDefault(&c.HeartbeatTimeout, defaultHeartbeatTimeout)
	setDefault(&c.StaleAfter, c.HeartbeatTimeout/2)
	setDefault(&c.RPCTimeout, 2*c.HeartbeatTimeout)
	setDefault(&c.TransferStall, defaultTransferStall)
	setDefault(&c.MaxFrame, wire.DefaultMaxFrame)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return nil
}

// setDefault replaces a zero value.
func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Transport multiplexes the raft traffic of all groups of one member.
//
// A member keeps two outbound connections to each peer: a control link for votes, heartbeats and
// quorum checks, and a bulk link for log entries. Heartbeats therefore never queue behind data.
// Each snapshot transfer has a connection of its own.
//
// Every request names its target: the group and the server id, which includes the incarnation. A
// member that hosts a different incarnation replies with ErrWrongIncarnation and never delivers the
// request, so a replica that has lost its state cannot be mistaken for its predecessor.
//
// Heartbeats go through the group's queue like all other requests. Raft offers a fast path that
// handles them outside its main loop, but with it a deposed leader can adopt the new term while it
// is still appending entries, and its log then diverges permanently. The transport answers a
// heartbeat itself in one case only: while raft is blocked on the disk, it confirms that the
// replica still follows that same leader.
type Transport struct {
	cfg    TransportConfig
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // every goroutine and every handler run by the Mux

	mu struct {
		sync.Mutex
		closed  bool
		groups  map[uint32]*GroupTransport
		links   map[raft.ServerAddress]*memberLinks // at most maxMembers
		serving map[net.Conn]struct{}
		callers map[raft.ServerAddress]int  // inbound connections that have completed the handshake, by member
		probing map[raft.ServerAddress]bool // members with a probe in progress
	}
}

// memberLinks holds the two outbound links to one member.
type memberLinks struct{ control, bulk *peerLink }

// OpenTransport starts a Transport on cfg.Mux. The caller closes it.
func OpenTransport(cfg TransportConfig) (*Transport, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	t := &Transport{cfg: cfg}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.mu.groups = make(map[uint32]*GroupTransport)
	t.mu.links = make(map[raft.ServerAddress]*memberLinks)
	t.mu.serving = make(map[net.Conn]struct{})
	t.mu.callers = make(map[raft.ServerAddress]int)
	t.mu.probing = make(map[raft.ServerAddress]bool)
	cfg.Mux.Handle(wire.PurposeControl, t.tracked(t.serveLink))
	cfg.Mux.Handle(wire.PurposeBulk, t.tracked(t.serveLink))
	cfg.Mux.Handle(wire.PurposeSnapshot, t.tracked(t.serveSnapshot))
	return t, nil
}

// Forget closes the links to a member that will not come back. A later request
// to it opens new ones.
func (t *Transport) Forget(member raft.ServerAddress) {
	t.mu.Lock()
	p := t.mu.links[member]
	delete(t.mu.links, member)
	t.mu.Unlock()
	if p != nil {
		p.control.close()
		p.bulk.close()
	}
}

// Close closes every GroupTransport, link and connection, and waits for all
// goroutines. The Mux stays open. Closing twice is harmless.
func (t *Transport) Close() error {
	t.mu.Lock()
	first := !t.mu.closed
	t.mu.closed = true
	groups, conns := t.mu.groups, t.mu.serving
	t.mu.groups, t.mu.serving = nil, nil
	t.mu.Unlock()
	if first {
		for _, p := range []wire.Purpose{wire.PurposeControl, wire.PurposeBulk, wire.PurposeSnapshot} {
			t.cfg.Mux.Handle(p, nil)
		}
		t.cancel()
		for _, g := range groups {
			g.stop()
		}
		for nc := range conns {
			nc.Close()
		}
	}
	t.wg.Wait()
	return nil
}

// link returns the link to member for purpose, creating it if necessary.
func (t *Transport) link(member raft.ServerAddress, purpose wire.Purpose) (*peerLink, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return nil, ErrTransportClosed
	}
	p := t.mu.links[member]
	if p == nil {
		if len(t.mu.links) >= maxMembers {
			return nil, fmt.Errorf("replica: links to %d members are open; forget the ones that are gone", maxMembers)
		}
		p = &memberLinks{control: newPeerLink(t, member, wire.PurposeControl), bulk: newPeerLink(t, member, wire.PurposeBulk)}
		t.mu.links[member] = p
	}
	if purpose == wire.PurposeBulk {
		return p.bulk, nil
	}
	return p.control, nil
}

// silent is called when a ping to member has timed out. The bulk link has a longer timeout of its
// own, but is closed early if it is silent too.
func (t *Transport) silent(member raft.ServerAddress) {
	t.mu.Lock()
	p := t.mu.links[member]
	t.mu.Unlock()
	if p != nil {
		p.bulk.dropSilent()
	}
}

// start runs f on a goroutine that Close waits for, unless already closed.
func (t *Transport) start(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

// group returns the group registered under id, or nil.
func (t *Transport) group(id uint32) *GroupTransport {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.groups[id]
}

// observe reports a link event, except while closing.
func (t *Transport) observe(member raft.ServerAddress, event LinkEvent, err error) {
	if t.ctx.Err() != nil {
		return
	}
	t.cfg.Log.Debug("replica: link", "member", string(member), "event", event.String(), "err", err)
	if t.cfg.OnLink != nil {
		t.cfg.OnLink(member, event)
	}
}
