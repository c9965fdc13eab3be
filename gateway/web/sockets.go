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
	"github.com/spacegrid/spacegrid/internal/tcp"
)

// Clients that are sent away come back after a pause drawn from this range, in
// milliseconds, so that they do not all arrive at once.
const (
	retryMinMS = 500
	retryMaxMS = 3000
)

// sockets are the open WebSocket connections of a server.
type sockets struct {
	poller  tcp.Poller // of the readers that rest
	writers workerPool // of the writers

	mu     sync.Mutex
	taken  int // places, bounded by SocketLimits.Connections
	open   map[*socket]struct{}
	closed bool
	empty  chan struct{} // closed when the last one goes; nil: nobody waits
}

// websocket turns the request into a connection that speaks grid.v1.
func (s *Server) websocket(w http.ResponseWriter, r *http.Request) error {
	switch {
	case !s.guard.allowsOrigin(r):
		return problem(codeForeignPage, "a page of "+r.Header.Get("Origin")+" may not subscribe")
	case !websocket.IsWebSocketUpgrade(r), !slices.Contains(websocket.Subprotocols(r), subprotocol):
		w.Header().Set("Upgrade", "websocket")
		w.Header().Add("Connection", "Upgrade")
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
	// Only the handshake is this library's: its reader cannot stop between two frames.
	if _, err := upgrader.Upgrade(hijacked, r, nil); err != nil {
		s.sockets.release(nil)
		if hijacked.nc != nil {
			return errAnswered
		}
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

// hijacker remembers the connection that is taken from a response.
type hijacker struct {
	http.ResponseWriter
	nc net.Conn
}

// Hijack implements http.Hijacker.
func (w *hijacker) Hijack() (_ net.Conn, rw *bufio.ReadWriter, err error) {
	w.nc, rw, err = http.NewResponseController(w.ResponseWriter).Hijack()
	return w.nc, rw, err
}

// reserve takes a place for a connection that is about to be made.
func (x *sockets) reserve(most int) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed || x.taken >= most {
		return false
	}
	x.taken++
	return true
}

// register makes a connection known; false if the server has meanwhile said bye to
// all of them.
func (x *sockets) register(c *socket) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return false
	}
	x.open[c] = struct{}{}
	return true
}

// release gives the place back, and forgets the connection if there was one.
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

// bye sends every client away, with the addresses of other members, and lets no
// new one in.
func (x *sockets) bye(others []string) {
	x.mu.Lock()
	x.closed = true
	x.mu.Unlock()
	frame := mustJSON(byeFrame{T: "bye", Reason: "drain", RetryMS: [2]int{retryMinMS, retryMaxMS}, Other: others})
	for _, c := range x.all() {
		// A client with too many unread answers is not told, only closed.
		_ = c.answer(frame)
		c.finish(closeErrorf(closeDrain, "drain"))
	}
}

// closeAll closes every connection without a word.
func (x *sockets) closeAll() {
	for _, c := range x.all() {
		c.abandon()
		_ = c.nc.Close()
	}
}

// close waits for the connections that were cut, and ends what has served them.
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

// otherHTTPAddrs returns the HTTP addresses of the members that clients of this one
// may turn to.
func (s *Server) otherHTTPAddrs() []string {
	others := []string{}
	for _, m := range s.grid.Members() {
		if m.ID != s.config.Self && m.HTTP != "" && m.State == grid.MemberActive {
			others = append(others, reachable(&m))
		}
	}
	return others
}

// reachable returns a member's HTTP address. One that listens on all of its addresses is
// reached where the other members reach it.
func reachable(m *grid.Member) string {
	host, port, err := net.SplitHostPort(m.HTTP)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort(hostOnly(m.Peer), port)
	}
	return m.HTTP
}
