package live

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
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

// The errors of [Server.Upgrade], after which the caller sends the response.
var (
	ErrProtocol  = errors.New("this address speaks WebSocket with the subprotocol " + subprotocol)
	ErrHandshake = errors.New("the WebSocket handshake failed")
	ErrFull      = errors.New("this process takes no more connections")
)

// The errors that Config.Explain gets besides those of the grid.
var (
	ErrNoSubscription       = errors.New("the connection has no subscription of this id")
	ErrTooManySubscriptions = errors.New("the connection has as many subscriptions as it may")
	ErrUnread               = errors.New("the client does not read its messages")
)

// Config of a [Server]. Its functions are called concurrently. All are required, but pages need no ParseFilter.
type Config struct {
	Grid   *grid.Grid
	Limits SocketLimits
	// Self is the member that clients are told they have reached. It may be empty.
	Self grid.MemberID
	// PublishTimeout is how long a message to a channel may wait for the grid.
	PublishTimeout time.Duration
	// Decode reads a client's message into a struct. The text of its error goes to the client.
	Decode func(message []byte, into any) error
	// ParseFilter reads the filter of a watch.
	ParseFilter func(Filter) (grid.Template, grid.Condition, error)
	// Explain says what a client is told of an error.
	Explain func(error) Failure
	// CountReset and CountRefusal feed metrics. A refusal is a connection that is closed for a client's fault.
	CountReset   func(reason string)
	CountRefusal func()
}

// Server has the open WebSocket connections of a port or a route. It starts no goroutine until it has one. All
// methods are safe for concurrent use.
type Server struct {
	config Config
	grid   *grid.Grid
	limits SocketLimits
	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	poller  tcp.Poller // watches parked connections
	writers workerPool // runs the connections' writers
	topics  topicRegistry

	mu     sync.Mutex
	taken  int // slots in use, at most SocketLimits.Connections
	open   map[*socket]struct{}
	closed bool
	empty  chan struct{} // closed when the last slot is released; nil if Wait is not pending
}

// NewServer returns a server without connections. Call [Server.Close] after use.
func NewServer(config Config) *Server {
	s := &Server{config: config, grid: config.Grid, limits: config.Limits.withDefaults(), open: map[*socket]struct{}{}}
	s.ctx, s.cancel = context.WithCancel(hosting.WithOptions(context.Background(), hosting.Options{ZeroCopy: true}))
	s.topics.by = map[topic]*topicSubscribers{}
	return s
}

// AllowsOrigin decides on WebSockets, which browsers open to any host without asking: the page must be of the same
// host and port, or of an allowed origin. Other clients send no origin.
func AllowsOrigin(r *http.Request, allowed []string) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || slices.Contains(allowed, origin) {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, r.Host)
}

// CheckProtocol returns ErrProtocol, and sets the headers that go with it, unless a request offers grid.v1.
func CheckProtocol(w http.ResponseWriter, r *http.Request) error {
	for offer := range strings.SplitSeq(strings.Join(r.Header.Values("Sec-WebSocket-Protocol"), ","), ",") {
		if strings.TrimSpace(offer) == subprotocol && websocket.IsWebSocketUpgrade(r) {
			return nil
		}
	}
	w.Header().Set("Upgrade", "websocket")
	w.Header().Add("Connection", "Upgrade")
	w.Header().Set("Sec-WebSocket-Version", socketVersion)
	return ErrProtocol
}

// Upgrade takes over the connection of a request that has passed [CheckProtocol], and returns at once. user and
// secret are the request's login to the grid, if it has one.
func (s *Server) Upgrade(w http.ResponseWriter, r *http.Request, user, secret string) error {
	return s.upgrade(w, r, func(c *socket) { c.in.user, c.in.secret = user, secret })
}

// upgrade calls prepare before the connection is read or written.
func (s *Server) upgrade(w http.ResponseWriter, r *http.Request, prepare func(*socket)) error {
	if !s.reserve() {
		return ErrFull
	}
	hijacked := &hijacker{ResponseWriter: w}
	upgrader := websocket.Upgrader{
		HandshakeTimeout: s.limits.Write,
		CheckOrigin:      func(*http.Request) bool { return true }, // the caller has decided
		Error:            func(http.ResponseWriter, *http.Request, int, error) {},
	}
	// gorilla/websocket does only the handshake, because its reader cannot be parked between
	// frames.
	if _, err := upgrader.Upgrade(hijacked, r, http.Header{"Sec-Websocket-Protocol": {subprotocol}}); err != nil {
		s.release(nil)
		if hijacked.nc != nil {
			_ = hijacked.nc.Close() // the client has gone, so there is nobody to tell
			return nil
		}
		w.Header().Set("Sec-WebSocket-Version", socketVersion)
		return fmt.Errorf("%w: %w", ErrHandshake, err)
	}
	c := newSocket(s, hijacked.nc)
	if prepare(c); !s.register(c) {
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
func (s *Server) reserve() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.taken >= s.limits.Connections {
		return false
	}
	s.taken++
	return true
}

// register adds a connection. It returns false if Bye has been called in the meantime.
func (s *Server) register(c *socket) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.open[c] = struct{}{}
	return true
}

// release frees a slot and removes the connection, if c is not nil.
func (s *Server) release(c *socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, c)
	if s.taken--; s.taken == 0 && s.empty != nil {
		close(s.empty)
		s.empty = nil
	}
}

// all returns the open connections.
func (s *Server) all() []*socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.open))
}

// Bye sends every client the addresses of other members and disconnects it. New connections are
// rejected from then on.
func (s *Server) Bye(others []string) {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	frame := mustJSON(byeFrame{T: "bye", Reason: "drain", RetryMS: [2]int{retryMinMS, retryMaxMS}, Other: others})
	for _, c := range s.all() {
		// A client with too many unread replies gets only the close frame.
		_ = c.answer(frame)
		c.finish(closeErrorf(closeDrain, "drain"))
	}
}

// Wait returns when there is no connection left, or ctx ends.
func (s *Server) Wait(ctx context.Context) error {
	s.mu.Lock()
	if s.taken == 0 {
		s.mu.Unlock()
		return nil
	}
	if s.empty == nil {
		s.empty = make(chan struct{})
	}
	empty := s.empty
	s.mu.Unlock()
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close closes every connection without a closing handshake, and waits for all goroutines. Call [Server.Bye]
// first. It is safe to call twice.
func (s *Server) Close() {
	s.cancel()
	for _, c := range s.all() {
		c.abandon()
		_ = c.nc.Close()
	}
	_ = s.Wait(context.Background()) // closed connections end at once
	s.poller.Close()
	s.writers.wait()
}
