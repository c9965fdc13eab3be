package wire

import (
	"context"
	"errors"
	"fmt"
	"net"
)

const (
	// maxAdmitting bounds the connections that have yet to show who they are. One more ends
	// the oldest, so that slow handshakes cannot keep quick ones out.
	maxAdmitting = 1024

	// TLSRecord is the first byte that a TLS client sends.
	TLSRecord = 0x16

	// OnlyTLS is what a closed port answers to plain text.
	OnlyTLS = "SPGC"
	// noTLS is what an open port answers to TLS. It has the length of the header of a TLS record.
	noTLS = "SPGO\n"
)

// Peer is a connection whose other end has shown who it is.
type Peer struct {
	net.Conn
	// Member is the name in the certificate of the other end. Without one the connection is
	// a client's, and good for PurposeRequests and PurposeWorker alone.
	Member string
	// Client is who has logged in, for the handler.
	Client any
}

// MayBe reports whether the other end of a connection may call itself a member of that name.
// Where nobody shows a certificate, anybody may.
func MayBe(nc net.Conn, member string) bool {
	p, shown := nc.(*Peer)
	return !shown || p.Member == member
}

// ClosedListener is a listener whose connections a Mux serves only once they are admitted.
type ClosedListener struct {
	net.Listener
	// Admit runs before the preface and within its time. After an error the connection is closed.
	Admit func(context.Context, net.Conn) (*Peer, error)
}

// RejectedError is the error of a Dialer when one end does not accept the other. Dialing again
// does not help.
type RejectedError struct {
	Addr   string
	Reason error
}

func (e *RejectedError) Error() string { return e.Addr + ": " + e.Reason.Error() }
func (e *RejectedError) Unwrap() error { return e.Reason }

// ErrOnlyTLS is the reason why a closed grid rejects a client that speaks plain text.
var ErrOnlyTLS = errors.New("the grid is secured, and requires a login over TLS")

var errTLS = fmt.Errorf("%w: TLS at an open port", ErrProtocol)

// serveClosed serves a connection if it is admitted. Until then it takes no place of MaxConns.
func (m *Mux) serveClosed(l ClosedListener, nc net.Conn, slot *reserveSlot) {
	defer slot.leave()
	defer m.untrack(nc)
	peer, err := m.admit(l, nc)
	if err != nil {
		m.log.Debug("wire: connection not admitted", "remote", nc.RemoteAddr(), "err", err)
		return
	}
	if !m.track(nc) {
		m.refuse(peer)
		return
	}
	m.serve(peer, slot)
}

func (m *Mux) admit(l ClosedListener, nc net.Conn) (*Peer, error) {
	ctx, cancel := context.WithTimeout(m.ctx, prefaceTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { nc.Close() })()

	m.mu.Lock()
	if m.mu.admitting.Len() == maxAdmitting {
		m.mu.admitting.Remove(m.mu.admitting.Front()).(context.CancelFunc)()
	}
	place := m.mu.admitting.PushBack(cancel)
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mu.admitting.Remove(place)
	}()
	return l.Admit(ctx, nc)
}
