package wire

import (
	"bytes"
	"errors"
	"io"
	"net"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

const (
	// portFull is what a Mux answers when it has no room for a connection. It is shorter than
	// a frame header, so that older releases take it for a connection that broke.
	portFull = "SPGF"

	// relayMarkWait is how long a connection in the reserve has to show that it is a member's.
	relayMarkWait = 500 * time.Millisecond
)

// ErrPortFull is why a connection ended that the other side had no room for. None of its
// requests was carried out.
var ErrPortFull = errors.New("wire: the member has as many connections as it takes; " +
	"use another member, close idle connections, or raise its limit of open files")

// reserveQuotas divides the reserved file descriptors that a Mux may use: see package fdlimit.
type reserveQuotas struct {
	unidentified, members, clients *fdlimit.Quota
}

func newReserveQuotas() reserveQuotas {
	return reserveQuotas{
		unidentified: fdlimit.NewQuota(fdlimit.Unidentified.Size()),
		members:      fdlimit.NewQuota(fdlimit.Members.Size()),
		clients:      fdlimit.NewQuota(fdlimit.Operators.Size()),
	}
}

// reserveSlot is one connection's use of the reserve. It belongs to that connection's goroutine.
type reserveSlot struct {
	quotas  *reserveQuotas // nil: its descriptor is not in the reserve
	release func()
}

// enter counts a new connection as unidentified, evicting the oldest such one if need be.
func (q *reserveQuotas) enter(nc net.Conn) *reserveSlot {
	if !fdlimit.Reserved(nc) {
		return &reserveSlot{release: func() {}}
	}
	return &reserveSlot{quotas: q, release: q.unidentified.Acquire(func() { nc.Close() })}
}

// leave frees the slot.
func (s *reserveSlot) leave() { s.release() }

// identify moves a connection to the quota of members or of clients, and returns the
// connection to serve; false if that quota is full.
func (s *reserveSlot) identify(nc net.Conn, p Purpose) (net.Conn, bool) {
	if s.quotas == nil {
		return nc, true
	}
	member := !p.forClients()
	if peer, secured := nc.(*Peer); secured {
		member = peer.Member != ""
	} else if p == PurposeRequests {
		nc, member = peekRelayMark(nc)
	}
	quota := s.quotas.clients
	if member {
		quota = s.quotas.members
	}
	release, ok := quota.TryAcquire()
	if ok {
		s.release()
		s.release = release
	}
	return nc, ok
}

// peekRelayMark reports whether the first frame is that of MarkRelay, the only sign by which an
// open grid tells a member's requests from a client's. The result still has all input.
func peekRelayMark(nc net.Conn) (net.Conn, bool) {
	header := make([]byte, frameHeader)
	// An error here comes again with the handler's first read.
	_ = nc.SetReadDeadline(time.Now().Add(relayMarkWait))
	n, _ := io.ReadFull(nc, header)
	_ = nc.SetReadDeadline(time.Time{})
	peeked := &peekedConn{Conn: nc, input: io.MultiReader(bytes.NewReader(header[:n]), nc)}
	return peeked, bytes.Equal(header[:n], AppendFrame(nil, KindCancel, relayID, nil))
}

// peekedConn replays the bytes that were read ahead.
type peekedConn struct {
	net.Conn
	input io.Reader
}

func (c *peekedConn) Read(b []byte) (int, error) { return c.input.Read(b) }

// refuse tells the other end that there is no room, unless the reason is that the Mux is
// closing. The send buffer is empty, so it does not block.
func (m *Mux) refuse(nc net.Conn) {
	m.mu.Lock()
	closing := m.mu.closed
	m.mu.Unlock()
	if !closing && nc.SetWriteDeadline(time.Now().Add(acceptPause)) == nil {
		_, _ = io.WriteString(nc, portFull) // a courtesy
	}
}
