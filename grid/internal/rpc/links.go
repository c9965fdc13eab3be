package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// dialTimeout bounds the opening of one connection to a member.
const dialTimeout = 2 * time.Second

// pingTimeout is how long a member may take to answer a ping. After that its connection is closed
// and the pending requests are retried elsewhere. Pings are needed because a host that has vanished
// sends no TCP reset. Requests that a new leader can answer do not wait for this timeout.
const pingTimeout = time.Second

// Links is a connection pool. It keeps one connection to each member that a router talks to, and
// checks its health with pings.
type Links struct {
	// Relays reports whether to mark the connections as coming from a member; see wire.Relayed. Set
	// it before the first use. If it is nil, they are never marked.
	Relays func() bool
	// Binding verifies every connection before its first use. It is set before that; nil trusts all.
	Binding ClusterBinding
	// Notices gets the commit notices in the replies to commands. It is set before the first use, and may be nil.
	Notices CommitNotices
	// NoPings leaves it to the user to close a connection whose other end is silent.
	NoPings bool

	dial wire.Dialer

	mu *linksState
}

type linksState struct {
	sync.Mutex
	byAddr map[string]*memberLink
	closed bool

	watching context.Context // ends on Close
	stop     context.CancelFunc
	watchers sync.WaitGroup
}

// memberLink is the connection to one address. The holder of lock may access the fields, and dials
// if there is no live connection. The lock is a channel so that waiting can be cancelled.
type memberLink struct {
	lock   chan struct{}
	conn   *wire.Conn
	marked *wire.Conn // the last connection that was marked as a relay

	verified   *wire.Conn // the last connection that passed Links.Binding
	generation uint64     // the generation in which it passed
}

// NewLinks returns links that are dialed at their first use. Close them afterwards.
func NewLinks(dial wire.Dialer) Links {
	s := &linksState{byAddr: map[string]*memberLink{}}
	s.watching, s.stop = context.WithCancel(context.Background())
	return Links{dial: dial, mu: s}
}

// Service returns the Service at an address. Errors wrap ErrUnavailable: nothing
// was sent.
func (l *Links) Service(ctx context.Context, addr string) (Service, error) {
	conn, err := l.Connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &Remote{conn: conn, binding: l.Binding, notices: l.Notices}, nil
}

// Connect returns the connection to an address, which was alive a moment ago.
// Errors wrap ErrUnavailable: nothing was sent.
func (l *Links) Connect(ctx context.Context, addr string) (*wire.Conn, error) {
	if l.Binding != nil {
		if _, err := l.Binding.Generation(); err != nil {
			return nil, err
		}
	}
	l.mu.Lock()
	if l.mu.closed || l.dial == nil {
		l.mu.Unlock()
		return nil, ErrAfterClose
	}
	k := l.mu.byAddr[addr]
	if k == nil {
		k = &memberLink{lock: make(chan struct{}, 1)}
		l.mu.byAddr[addr] = k
	}
	l.mu.Unlock()

	select {
	case k.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
	defer func() { <-k.lock }()
	if k.conn != nil && k.conn.Err() == nil {
		return l.prepare(ctx, k)
	}
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	// Closing does not wait for a dial.
	defer context.AfterFunc(l.mu.watching, cancel)()
	conn, err := wire.Connect(dialCtx, l.dial, addr, wire.PurposeRequests, MaxRequestBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	l.mu.Lock()
	closed := l.mu.closed
	if !closed && !l.NoPings {
		// Watch closes the connection if pings time out. Its users see the error.
		l.mu.watchers.Go(func() { _ = conn.Watch(l.mu.watching, pingTimeout) })
	}
	l.mu.Unlock()
	if closed {
		return nil, errors.Join(ErrAfterClose, conn.Close())
	}
	k.conn = conn
	return l.prepare(ctx, k)
}

// prepare marks and verifies a link's open connection. The caller holds k.lock.
func (l *Links) prepare(ctx context.Context, k *memberLink) (*wire.Conn, error) {
	l.mark(k)
	if err := l.verify(ctx, k); err != nil {
		return nil, err
	}
	return k.conn, nil
}

// mark marks a link's connection as a relay if needed. The caller holds k.lock.
func (l *Links) mark(k *memberLink) {
	if l.Relays != nil && k.marked != k.conn && l.Relays() && k.conn.MarkRelay() == nil {
		k.marked = k.conn
	}
}

// Close closes all connections, and makes later calls of Connect fail. It does nothing on the zero
// value.
func (l *Links) Close() error {
	if l.mu == nil {
		return nil
	}
	l.mu.Lock()
	l.mu.closed = true
	all := l.mu.byAddr
	l.mu.byAddr = map[string]*memberLink{}
	l.mu.Unlock()
	l.mu.stop()
	for _, k := range all {
		k.lock <- struct{}{}
		if k.conn != nil {
			// The other end sees the end of the stream whatever Close returns.
			_ = k.conn.Close()
		}
		<-k.lock
	}
	l.mu.watchers.Wait()
	return nil
}
