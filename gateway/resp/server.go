package resp

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

const (
	// acceptBackoffMin and acceptBackoffMax bound the backoff after a failed accept. The usual
	// cause is that the process has run out of file descriptors.
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
	// refuseTimeout limits the single write to a rejected connection. Its send buffer is empty, so
	// the write does not block in practice.
	refuseTimeout = 50 * time.Millisecond

	textMaxClients = "-ERR max number of clients reached\r\n"
)

// Config configures a [Server]. An optional field that is zero takes its default.
type Config struct {
	// Handler answers the commands. Required.
	Handler Handler
	// Logger receives one line per state change and none per command. Default: slog.Default().
	Logger *slog.Logger
	// RequireAuth starts sessions unauthenticated. The pre-authentication limits and AuthTimeout
	// apply until they authenticate. Default false.
	RequireAuth bool
	// Limits bounds each connection.
	Limits Limits
	// MaxConns is the maximum number of connections. Default 10,000, as in Redis. A connection is
	// also rejected if it would use a file descriptor that is reserved for the disk and for other
	// members.
	MaxConns int
	// MaxConnsPerAddr is the maximum number of connections from one remote address, so that one
	// host cannot exhaust MaxConns. Loopback is exempt. Default 256.
	MaxConnsPerAddr int
	// AuthTimeout is how long a connection may take to authenticate, and to
	// complete TLS. Default 2 s.
	AuthTimeout time.Duration
	// StallTimeout is how long a partly received command may go without a further byte. Default 30
	// s.
	StallTimeout time.Duration
	// WriteTimeout is how long a client may take to accept 64 KiB of replies, accurate to 1%.
	// Default 10 s.
	WriteTimeout time.Duration
	// IdleTimeout is how long a connection may stay silent. The 5 s after which an idle connection
	// releases large buffers may be added to it. Subscribers are exempt. Default: no limit, as in Redis.
	IdleTimeout time.Duration
}

func (c Config) withDefaults() Config {
	if c.Handler == nil {
		panic("resp: Config.Handler is required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.Limits = c.Limits.withDefaults()
	orDefault(&c.MaxConns, 10_000)
	orDefault(&c.MaxConnsPerAddr, 256)
	orDefault(&c.AuthTimeout, 2*time.Second)
	orDefault(&c.StallTimeout, 30*time.Second)
	orDefault(&c.WriteTimeout, 10*time.Second)
	return c
}

func orDefault[T int | time.Duration](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}

// Server accepts connections and runs one goroutine for each.
type Server struct {
	friendAccess

	config Config
	stats  serverCounters
	// refuser replies to rejected connections that may use TLS.
	refuser *fdlimit.Refuser

	// ctx is the parent of the contexts passed to the handler. Close cancels it.
	ctx      context.Context
	cancel   context.CancelFunc
	draining atomic.Bool
	running  sync.WaitGroup // accept loops and connections
	// background has the goroutines that connections start for the handler, and that end with ctx.
	background sync.WaitGroup

	mu struct {
		sync.Mutex
		lastID     uint64
		lastPolled time.Time // by dropAbandoned
		closed     bool      // no more connections
		listeners  map[net.Listener]struct{}
		conns      map[uint64]*trackedConn
		perAddr    map[netip.Addr]int
	}
}

// trackedConn is the server's record of an open connection.
type trackedConn struct {
	conn   *conn
	addr   netip.Addr // zero if not counted
	cancel context.CancelFunc
}

// New returns a server. Call Serve to start it. New panics if config.Handler is nil.
func New(config Config) *Server {
	s := &Server{config: config.withDefaults()}
	s.refuser = fdlimit.NewRefuser(func([]byte) string { return textMaxClients })
	s.ctx, s.cancel = context.WithCancel(hosting.WithOptions(context.Background(), hosting.Options{ZeroCopy: true}))
	s.mu.listeners = map[net.Listener]struct{}{}
	s.mu.conns = map[uint64]*trackedConn{}
	s.mu.perAddr = map[netip.Addr]int{}
	if b, ok := s.config.Handler.(Binder); ok {
		b.Bind(s)
	}
	return s
}

// Serve accepts connections from listener and blocks until Drain or Close is called. It then
// returns nil, with the listener closed. It returns an error if the listener is closed by other
// means. Failed accepts are retried with exponential backoff. Serve may be called concurrently for
// several listeners, and a listener may use TLS.
func (s *Server) Serve(listener net.Listener) error {
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		return listener.Close()
	}
	s.mu.listeners[listener] = struct{}{}
	s.running.Add(1)
	s.mu.Unlock()
	defer s.running.Done()
	defer s.forget(listener)
	for pause := time.Duration(0); ; {
		nc, err := listener.Accept()
		switch {
		case err == nil:
			pause = 0
			s.admit(nc)
		case s.stopped():
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			s.stats.acceptErrors.Add(1)
			if pause == 0 {
				s.config.Logger.Warn("cannot accept connections, trying again", "address", listener.Addr(), "error", err)
			}
			pause = min(max(2*pause, acceptBackoffMin), acceptBackoffMax)
			select {
			case <-s.ctx.Done():
			case <-time.After(pause):
			}
		}
	}
}

// forget unregisters and closes a listener.
func (s *Server) forget(listener net.Listener) {
	s.mu.Lock()
	delete(s.mu.listeners, listener)
	s.mu.Unlock()
	// The listener is often closed already.
	_ = listener.Close()
}

func (s *Server) stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.closed
}

// admit starts the connection's goroutine, or rejects the connection if a limit is reached.
func (s *Server) admit(nc net.Conn) {
	entry := &trackedConn{addr: countedAddr(nc.RemoteAddr())}
	ctx, cancel := context.WithCancel(s.ctx)
	entry.cancel = cancel
	reserved := fdlimit.Reserved(nc)
	s.mu.Lock()
	switch {
	case s.mu.closed:
		s.mu.Unlock()
		cancel()
		_ = nc.Close()
		return
	case reserved, len(s.mu.conns) >= s.config.MaxConns, entry.addr.IsValid() && s.mu.perAddr[entry.addr] >= s.config.MaxConnsPerAddr:
		s.mu.Unlock()
		cancel()
		s.refuse(nc)
		return
	}
	s.mu.lastID++
	id := s.mu.lastID
	entry.conn = newConn(s, id, nc)
	s.mu.conns[id] = entry
	if entry.addr.IsValid() {
		s.mu.perAddr[entry.addr]++
	}
	s.running.Add(1)
	s.mu.Unlock()
	s.stats.accepted.Add(1)
	s.stats.open.Add(1)
	go s.run(ctx, id, entry)
}

// run serves one connection and then unregisters it.
func (s *Server) run(ctx context.Context, id uint64, entry *trackedConn) {
	defer s.running.Done()
	entry.conn.serve(ctx)
	entry.conn.account(0)
	entry.cancel()
	_ = entry.conn.net.Close()
	entry.conn.pushes.close()
	s.config.Handler.Closed(entry.conn.session)
	s.mu.Lock()
	delete(s.mu.conns, id)
	if entry.addr.IsValid() {
		if s.mu.perAddr[entry.addr]--; s.mu.perAddr[entry.addr] == 0 {
			delete(s.mu.perAddr, entry.addr)
		}
	}
	s.mu.Unlock()
	s.stats.open.Add(-1)
}

// refuse closes a connection that exceeds the limits. A plaintext connection gets the error reply
// immediately. A TLS connection needs a handshake first, so it goes to the refuser to avoid
// blocking the accept loop.
func (s *Server) refuse(nc net.Conn) {
	s.stats.refused.Add(1)
	if _, plain := nc.(syscall.Conn); !plain {
		s.refuser.Refuse(nc)
		return
	}
	if nc.SetWriteDeadline(time.Now().Add(refuseTimeout)) == nil {
		_, _ = nc.Write([]byte(textMaxClients))
	}
	_ = nc.Close()
}

// countedAddr returns the address that counts towards MaxConnsPerAddr, or zero if the connection is
// exempt.
func countedAddr(remote net.Addr) netip.Addr {
	tcp, ok := remote.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	addr := tcp.AddrPort().Addr().Unmap()
	if addr.IsLoopback() {
		return netip.Addr{}
	}
	return addr
}

// Clients returns the descriptions of the open connections, in order of ID.
func (s *Server) Clients() []Client {
	s.mu.Lock()
	clients := make([]Client, 0, len(s.mu.conns))
	for _, entry := range s.mu.conns {
		clients = append(clients, entry.conn.session.Client())
	}
	s.mu.Unlock()
	slices.SortFunc(clients, func(a, b Client) int { return int(a.ID) - int(b.ID) })
	return clients
}

// session returns the session of an open connection, or nil.
func (s *Server) session(id uint64) *Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if entry := s.mu.conns[id]; entry != nil {
		return entry.conn.session
	}
	return nil
}

// Kill cancels a connection's context and closes its socket, without waiting for its handler.
// Unwritten replies are lost. Kill returns false if there is no such connection. To end its own
// connection, a handler uses [Session.Close].
func (s *Server) Kill(id uint64) bool {
	s.mu.Lock()
	entry, ok := s.mu.conns[id]
	s.mu.Unlock()
	if ok {
		entry.kill()
	}
	return ok
}

// kill interrupts anything that the connection's goroutine may be blocked on.
func (e *trackedConn) kill() {
	e.cancel()
	_ = e.conn.net.Close()
}

// Drain shuts the server down gracefully. It stops accepting connections, and closes each
// connection after answering the commands already read from it. It blocks until all are closed. If
// ctx ends first, Drain closes the rest as Close does and returns ctx's error.
func (s *Server) Drain(ctx context.Context) error {
	s.draining.Store(true)
	for _, entry := range s.stopAccepting() {
		entry.conn.wake()
	}
	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()
	var err error
	select {
	case <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return errors.Join(err, s.Close())
}

// Close kills every connection and blocks until their goroutines and all Serve calls have returned.
// A handler that blocks must therefore honor its context. Close may be called more than once.
func (s *Server) Close() error {
	s.cancel()
	for _, entry := range s.stopAccepting() {
		entry.kill()
	}
	s.running.Wait()
	s.background.Wait()
	s.refuser.Wait()
	return nil
}

// stopAccepting closes the listeners and returns the open connections.
func (s *Server) stopAccepting() []*trackedConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	for listener := range s.mu.listeners {
		// Serve sees the closed listener and the flag above.
		_ = listener.Close()
	}
	clear(s.mu.listeners)
	open := make([]*trackedConn, 0, len(s.mu.conns))
	for _, entry := range s.mu.conns {
		open = append(open, entry)
	}
	return open
}
