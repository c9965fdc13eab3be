package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/wire"
)

// dialTimeout bounds the opening of one connection to a member.
const dialTimeout = 2 * time.Second

// pingTimeout is how long a member may take to answer a ping before its connection
// is given up and what waits for an answer on it is repeated elsewhere: a host
// that has vanished sends no reset. What another leader can answer does not wait
// for it.
const pingTimeout = time.Second

// Links keeps one connection to each member that a router talks to, and an eye on
// each of them.
type Links struct {
	// Relays reports whether the connections are to be marked as a member's, see wire.Relayed.
	// It is set before their first use; nil is never.
	Relays func() bool
	// Binding verifies every connection before its first use. It is set before that; nil trusts all.
	Binding ClusterBinding

	dial wire.Dialer

	mu *linksState
}

type linksState struct {
	sync.Mutex
	byAddr map[string]*memberLink
	closed bool

	watching context.Context // ends with close
	stop     context.CancelFunc
	watchers sync.WaitGroup
}

// memberLink is the connection to one address. Who has the turn may look at it,
// and dials if there is none: the others wait, no longer than they want.
type memberLink struct {
	lock   chan struct{}
	conn   *wire.Conn
	marked *wire.Conn // the last one that was marked as a member's

	verified   *wire.Conn // the last one that passed Links.Binding
	generation uint64     // in which it passed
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
	return &Remote{conn: conn, binding: l.Binding}, nil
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
	if !closed {
		// It closes a connection that has fallen silent; whoever uses it sees that.
		l.mu.watchers.Go(func() { _ = conn.Watch(l.mu.watching, pingTimeout) })
	}
	l.mu.Unlock()
	if closed {
		return nil, errors.Join(ErrAfterClose, conn.Close())
	}
	k.conn = conn
	return l.prepare(ctx, k)
}

// prepare makes a link's open connection fit for requests. The caller has the turn.
func (l *Links) prepare(ctx context.Context, k *memberLink) (*wire.Conn, error) {
	l.mark(k)
	if err := l.verify(ctx, k); err != nil {
		return nil, err
	}
	return k.conn, nil
}

// mark marks a link's connection if that is due. The caller has the turn.
func (l *Links) mark(k *memberLink) {
	if l.Relays != nil && k.marked != k.conn && l.Relays() && k.conn.MarkRelay() == nil {
		k.marked = k.conn
	}
}

// Close closes all connections; those asked for later are refused. The zero value has none.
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
