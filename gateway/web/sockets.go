package web

import (
	"bufio"
	"context"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
)

// Clients disconnected by a drain wait a random time in this range, in milliseconds, so that they
// do not all reconnect at once.
const (
	retryMinMS = 500
	retryMaxMS = 3000
)

// socketVersion is the version of RFC 6455. A rejected handshake names it, so that a client can
// try again with it.
const socketVersion = "13"

// sockets tracks the open WebSocket connections of a server.
type sockets struct {
	poller  tcp.Poller // watches parked connections
	writers workerPool // runs the connections' writers

	mu     sync.Mutex
	taken  int // slots in use, at most SocketLimits.Connections
	open   map[*socket]struct{}
	closed bool
	empty  chan struct{} // closed when the last slot is released; nil if wait is not pending
}

// websocket upgrades the request to a grid.v1 connection.
func (s *Server) websocket(w http.ResponseWriter, r *http.Request) error {
	// The list may come in several header lines, and the upgrader reads only the first.
	r = r.Clone(r.Context())
	r.Header.Set("Sec-WebSocket-Protocol", headerList(r, "Sec-WebSocket-Protocol"))
	switch {
	case !s.guard.allowsOrigin(r):
		return problem(codeForeignPage, "a page of "+r.Header.Get("Origin")+" may not subscribe")
	case !websocket.IsWebSocketUpgrade(r), !slices.Contains(websocket.Subprotocols(r), subprotocol):
		w.Header().Set("Upgrade", "websocket")
		w.Header().Add("Connection", "Upgrade")
		w.Header().Set("Sec-WebSocket-Version", socketVersion)
		return problem(codeUpgrade, "")
	case s.draining.Load():
		return problem(codeDraining, "")
	}
	if !s.sockets.reserve(s.limits.Sockets.Connections) {
		return problem(codeTooMany, "")
	}
	hijacked := &hijacker{ResponseWriter: w}
	upgrader := websocket.Upgrader{
		HandshakeTimeout: s.limits.Sockets.Write,
		Subprotocols:     []string{subprotocol},
		CheckOrigin:      func(*http.Request) bool { return true }, // decided above
		Error:            func(http.ResponseWriter, *http.Request, int, error) {},
	}
	// gorilla/websocket does only the handshake, because its reader cannot be parked between
	// frames.
	if _, err := upgrader.Upgrade(hijacked, r, nil); err != nil {
		s.sockets.release(nil)
		if hijacked.nc != nil {
			return errAnswered
		}
		w.Header().Set("Sec-WebSocket-Version", socketVersion)
		return invalid("the WebSocket handshake failed: "+err.Error(), "")
	}
	c := newSocket(s, hijacked.nc)
	c.in.user, c.in.secret = credentialsOf(r)
	if !s.sockets.register(c) {
		c.finish(closeErrorf(closeDrain, "drain"))
	}
	go c.read()
	return nil
}

// hijacker records the connection that is hijacked from a response.
type hijacker struct {
	http.ResponseWriter
	nc net.Conn
}

// Hijack implements http.Hijacker.
func (w *hijacker) Hijack() (_ net.Conn, rw *bufio.ReadWriter, err error) {
	w.nc, rw, err = http.NewResponseController(w.ResponseWriter).Hijack()
	return w.nc, rw, err
}

// reserve takes a slot for a connection that is about to be upgraded.
func (x *sockets) reserve(most int) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed || x.taken >= most {
		return false
	}
	x.taken++
	return true
}

// register adds a connection. It returns false if bye has been called in the meantime.
func (x *sockets) register(c *socket) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return false
	}
	x.open[c] = struct{}{}
	return true
}

// release frees a slot and removes the connection, if c is not nil.
func (x *sockets) release(c *socket) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.open, c)
	if x.taken--; x.taken == 0 && x.empty != nil {
		close(x.empty)
		x.empty = nil
	}
}

// all returns the open connections.
func (x *sockets) all() []*socket {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Keys(x.open))
}

// bye sends every client the addresses of other members and disconnects it. New connections are
// rejected from then on.
func (x *sockets) bye(others []string) {
	x.mu.Lock()
	x.closed = true
	x.mu.Unlock()
	frame := mustJSON(byeFrame{T: "bye", Reason: "drain", RetryMS: [2]int{retryMinMS, retryMaxMS}, Other: others})
	for _, c := range x.all() {
		// A client with too many unread replies gets only the close frame.
		_ = c.answer(frame)
		c.finish(closeErrorf(closeDrain, "drain"))
	}
}

// closeAll closes every connection immediately, without a closing handshake.
func (x *sockets) closeAll() {
	for _, c := range x.all() {
		c.abandon()
		_ = c.nc.Close()
	}
}

// close waits for the connections that closeAll has closed, then stops the poller and waits for the
// worker pool.
func (x *sockets) close() {
	_ = x.wait(context.Background())
	x.poller.Close()
	x.writers.wait()
}

// wait returns when there is no connection left, or ctx ends.
func (x *sockets) wait(ctx context.Context) error {
	x.mu.Lock()
	if x.taken == 0 {
		x.mu.Unlock()
		return nil
	}
	if x.empty == nil {
		x.empty = make(chan struct{})
	}
	empty := x.empty
	x.mu.Unlock()
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// otherHTTPAddrs returns the HTTP addresses of the other active members, for clients to fail over
// to.
func (s *Server) otherHTTPAddrs() []string {
	others := []string{}
	for _, m := range s.grid.Members() {
		if m.ID != s.config.Self && m.HTTP != "" && m.State == grid.MemberActive {
			others = append(others, reachable(&m))
		}
	}
	return others
}

// reachable returns a member's HTTP address. If the member listens on all interfaces, it uses the
// host of the member's peer address.
func reachable(m *grid.Member) string {
	host, port, err := net.SplitHostPort(m.HTTP)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort(hostOnly(m.Peer), port)
	}
	return m.HTTP
}
