package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// redialBase and redialMax bound the backoff after a failed dial, during which requests fail
	// immediately. Raft does its own retries. The backoff only avoids dialing a dead member for
	// every request, and is short so that a restarted member is found quickly.
	redialBase = 10 * time.Millisecond
	redialMax  = 500 * time.Millisecond

	// maxAppendBytes limits the entries in one AppendEntries request. The limit shrinks as far as
	// minAppendBytes when replies are late. A request always carries at least one entry.
	maxAppendBytes = 1 << 20
	minAppendBytes = 16 << 10
)

// peerLink is the outbound connection to one member for one purpose. It is dialed on demand,
// monitored with pings, and redialed after it breaks.
type peerLink struct {
	t       *Transport
	member  raft.ServerAddress
	purpose wire.Purpose

	// appendBytes is the adaptive size limit of an AppendEntries request, between minAppendBytes
	// and maxAppendBytes. It is halved after a late reply and doubled after a fast one, so that a
	// slow link only gets what it can carry within StaleAfter.
	appendBytes atomic.Int64
	reads       readIndexBatcher // of a control link

	mu struct {
		sync.Mutex
		conn      *wire.Conn    // nil when there is none
		dialling  chan struct{} // closed when the dial in progress has ended
		failures  int           // consecutive failed dials
		notBefore time.Time     // no dial until then
		err       error         // error of the last dial
		closed    bool
	}
}

func newPeerLink(t *Transport, member raft.ServerAddress, purpose wire.Purpose) *peerLink {
	l := &peerLink{t: t, member: member, purpose: purpose}
	l.appendBytes.Store(maxAppendBytes)
	l.reads.link = l
	return l
}

// get returns the connection, dialing and waiting for it if necessary. Errors wrap
// wire.ErrUnreachable, except for ErrTransportClosed.
func (l *peerLink) get(ctx context.Context) (*wire.Conn, error) {
	for {
		conn, dialling, err := l.current()
		if dialling == nil {
			return conn, err
		}
		select {
		case <-dialling:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", wire.ErrUnreachable, context.Cause(ctx))
		}
	}
}

// request sends one request and returns the body of its reply.
func (l *peerLink) request(ctx context.Context, kind uint8, encode func([]byte) []byte) ([]byte, error) {
	conn, err := l.get(ctx)
	if err != nil {
		return nil, err
	}
	pending, err := conn.Start(ctx, kind, encode)
	if err != nil {
		return nil, err
	}
	body, err := pending.Wait(ctx)
	if err != nil {
		return nil, decodeError(err)
	}
	return body, nil
}

// current returns the connection, a channel to wait on for the dial in progress, or an error.
func (l *peerLink) current() (*wire.Conn, <-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mu.closed:
		return nil, nil, ErrTransportClosed
	case l.mu.conn != nil && l.mu.conn.Err() == nil:
		return l.mu.conn, nil, nil
	case l.mu.dialling != nil:
		return nil, l.mu.dialling, nil
	case time.Now().Before(l.mu.notBefore):
		return nil, nil, l.mu.err
	}
	dialling := make(chan struct{})
	if !l.t.start(func() { l.run(dialling) }) {
		return nil, nil, ErrTransportClosed
	}
	l.mu.dialling = dialling
	return nil, dialling, nil
}

// run dials and then monitors the connection until it ends.
func (l *peerLink) run(dialling chan struct{}) {
	conn, err := l.dial()
	l.mu.Lock()
	l.mu.conn, l.mu.err, l.mu.dialling = conn, err, nil
	closed := l.mu.closed
	if err != nil {
		l.mu.failures++
		l.mu.notBefore = time.Now().Add(redialPause(l.mu.failures))
	} else {
		l.mu.failures = 0
	}
	l.mu.Unlock()
	close(dialling)
	switch {
	case wire.IsRefused(err):
		l.t.observe(l.member, LinkRefused, err)
	case err != nil:
		l.t.observe(l.member, LinkUnreachable, err)
	case closed:
		conn.Close()
	default:
		l.t.observe(l.member, LinkUp, nil)
		l.watch(conn)
	}
}

// dial opens a connection and sends the handshake that identifies this member.
func (l *peerLink) dial() (*wire.Conn, error) {
	addr, err := l.t.cfg.Resolve(l.member)
	if err != nil {
		return nil, fmt.Errorf("%w: resolve %s: %w", wire.ErrUnreachable, l.member, err)
	}
	ctx, cancel := context.WithTimeout(l.t.ctx, l.t.cfg.RPCTimeout)
	defer cancel()
	conn, err := wire.Connect(ctx, l.t.cfg.Dial, addr, l.purpose, l.t.cfg.MaxFrame)
	if err != nil {
		return nil, err
	}
	hello := func(dst []byte) []byte { return wire.AppendString(dst, string(l.t.cfg.Self)) }
	if _, err := conn.Start(ctx, kindHello, hello); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// watch blocks until the connection ends. It closes the connection if the member stops answering
// pings, because a stalled TCP stream takes far longer to recover than a new one takes to open. A
// bulk link gets a longer timeout, since its pings queue behind log entries.
func (l *peerLink) watch(conn *wire.Conn) {
	timeout := l.t.cfg.RPCTimeout
	if l.purpose == wire.PurposeBulk {
		timeout = l.t.cfg.TransferStall
	}
	cause := conn.Watch(l.t.ctx, timeout)
	conn.Close()
	l.mu.Lock()
	closed := l.mu.closed
	if l.mu.conn == conn {
		l.mu.conn = nil
	}
	l.mu.Unlock()
	if errors.Is(cause, wire.ErrSilent) {
		l.t.silent(l.member)
	}
	if !closed {
		l.t.observe(l.member, LinkBroken, cause)
		l.t.suspect(l.member)
	}
}

// dropSilent closes the connection if it has been silent for RPCTimeout, so that the next request
// redials instead of waiting for a stalled stream to recover.
func (l *peerLink) dropSilent() {
	l.mu.Lock()
	conn := l.mu.conn
	l.mu.Unlock()
	if conn != nil && conn.Quiet() >= l.t.cfg.RPCTimeout {
		conn.Close()
	}
}

// close closes the link permanently.
func (l *peerLink) close() {
	l.mu.Lock()
	l.mu.closed = true
	conn := l.mu.conn
	l.mu.Unlock()
	if conn != nil {
		conn.Close()
	}
}

// shrinkAppend and growAppend adapt appendBytes to the speed of the link.
func (l *peerLink) shrinkAppend() {
	l.appendBytes.Store(max(l.appendBytes.Load()/2, minAppendBytes))
}

func (l *peerLink) growAppend() {
	if size := l.appendBytes.Load(); size < maxAppendBytes {
		l.appendBytes.Store(min(size*2, maxAppendBytes))
	}
}

// redialPause returns the exponential backoff after a number of consecutive failures. It adds
// jitter so that members do not all dial a restarted member at once.
func redialPause(failures int) time.Duration {
	pause := min(redialBase<<min(failures-1, 10), redialMax)
	return pause/2 + rand.N(pause/2)
}

// Kinds of request between members.
const (
	kindHello uint8 = iota + 1
	kindAppendEntries
	kindRequestVote
	kindRequestPreVote
	kindTimeoutNow
	kindInstallSnapshot
	kindConfirm
	kindLossReport
	kindReadIndex // from release 0.5.0 on
)

// appendAddress appends the prefix of a request: the target group and server id.
func appendAddress(dst []byte, group uint32, target raft.ServerID) []byte {
	return wire.AppendString(binary.BigEndian.AppendUint32(dst, group), string(target))
}

func parseAddress(p *wire.Parser) (group uint32, target raft.ServerID) {
	return p.Uint32(), raft.ServerID(p.String(maxName))
}
