package web

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/live"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// Config of a Server. A zero optional field means its default.
type Config struct {
	// Grid is the grid to serve. Required; close it after the server. If the grid is secured,
	// requests need a login, and the listener must provide TLS.
	Grid *grid.Grid
	// Self is the member that answers status requests, and whose state /readyz and /metrics show.
	// Leave it empty if this process is not a member; they then show only what the Grid handle
	// knows.
	Self grid.MemberID
	// Logger takes one line per state change and none per request. Default:
	// slog.Default().
	Logger *slog.Logger
	// Limits bounds requests and connections.
	Limits Limits
	// AllowedHosts are the host names, without port, under which clients reach this member.
	// Default: any name, but on a loopback address only localhost and loopback addresses, to
	// prevent DNS rebinding. A secured grid accepts these names, the names in its certificate, and
	// any IP address.
	AllowedHosts []string
	// AllowedOrigins are the origins, such as https://console.example, whose
	// pages may read, change and subscribe (CORS), besides those of the same host.
	AllowedOrigins []string
	// Metrics is what /metrics publishes and requests are counted in. Default:
	// one of its own.
	Metrics *Metrics
	// Fallback serves the paths that this package has nothing under. Default: the
	// console at / and below /console/, and the others are not found.
	Fallback http.Handler
}

// Server is the HTTP gateway. It is an http.Handler; all methods may be called concurrently.
type Server struct {
	config  Config
	grid    *grid.Grid
	limits  Limits
	log     *slog.Logger
	metrics *Metrics
	monitor *overview.Monitor // of the member in this process; nil without one
	scraped *overview.Rationed[scrapeResult]
	guard   guard
	handler http.Handler
	sockets *live.Server
	batches batchPool

	// ctx ends when Close aborts what is still running.
	ctx    context.Context
	cancel context.CancelFunc
	// leaving ends when Drain begins, which cancels all waits for entries.
	leaving  context.Context
	leave    context.CancelFunc
	draining atomic.Bool
	unready  atomic.Bool  // from AnnounceDrain on
	open     atomic.Int64 // connections of Serve's listeners
	feeds    feeds

	mu struct {
		sync.Mutex
		closed  bool
		servers map[*http.Server]struct{} // one for each Serve
	}
	serving sync.WaitGroup // Serve calls
}

var _ http.Handler = (*Server)(nil)

// New returns a server that serves nothing yet. It panics without a Grid, and
// fails if an allowed origin is not one.
func New(config Config) (*Server, error) {
	if config.Grid == nil {
		panic("web: Config.Grid is required")
	}
	if config.Logger == nil {
		config.Logger = slog.Default()
	}
	if config.Metrics == nil {
		config.Metrics = NewMetrics()
	}
	s := &Server{
		config: config, grid: config.Grid, limits: config.Limits.withDefaults(),
		log: config.Logger, metrics: config.Metrics, scraped: overview.NewRationed[scrapeResult](),
	}
	if node := config.Grid.Node(); node != nil {
		s.monitor = node.Monitor()
	}
	var err error
	if s.guard, err = newGuard(config.AllowedHosts, config.AllowedOrigins); err != nil {
		return nil, err
	}
	if gate := engine.Gate(s.grid); gate != nil && gate.Certs() != nil {
		s.guard.certified = gate.Certs().Names
	}
	s.ctx, s.cancel = context.WithCancel(hosting.WithOptions(context.Background(), hosting.Options{ZeroCopy: true}))
	s.leaving, s.leave = context.WithCancel(s.ctx)
	s.mu.servers = map[*http.Server]struct{}{}
	s.sockets = s.newSockets()
	s.feeds.open = map[*feed]struct{}{}
	s.handler = s.routed()
	s.metrics.watch(s)
	return s, nil
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p := s.guard.check(r); p != nil {
		p.write(w)
		return
	}
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "default-src 'self'; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "same-origin")
	s.guard.share(h, r)
	if s.unready.Load() {
		h.Set("Connection", "close") // the client's next connection may lead elsewhere
	}
	s.handler.ServeHTTP(w, s.anonymous(r))
}

// Serve answers requests that arrive at a listener until Drain or Close, then
// returns nil; the listener is closed by then. Any other end is an error. It may
// be called for several listeners at once, which may speak TLS.
func (s *Server) Serve(l net.Listener) error {
	hs := &http.Server{
		Handler:           s,
		ReadHeaderTimeout: s.limits.HeaderTimeout,
		ReadTimeout:       s.limits.BodyTimeout,
		IdleTimeout:       s.limits.IdleTimeout,
		MaxHeaderBytes:    s.limits.HeaderBytes,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
		ConnState:         s.count,
		ConnContext:       withConn,
	}
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		return l.Close()
	}
	s.mu.servers[hs] = struct{}{}
	s.serving.Add(1)
	s.mu.Unlock()
	defer s.serving.Done()
	err := hs.Serve(fdlimit.Listener(l, s.admits, refusalResponse))
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	s.mu.Lock()
	delete(s.mu.servers, hs)
	s.mu.Unlock()
	return errors.Join(err, hs.Close())
}

// count keeps the number of open connections, which admits compares with the limit.
// A connection that became a WebSocket is counted by sockets instead.
func (s *Server) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.open.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.open.Add(-1)
	}
}

// AnnounceDrain makes /readyz fail and ends each connection after its next answer, while
// everything is still served. Call it as long before Drain as a load balancer needs to
// notice. It does not block and cannot be undone.
func (s *Server) AnnounceDrain() { s.unready.Store(true) }

// Drain shuts the server down gracefully. It makes /readyz fail, sends subscribers the addresses of
// other members, ends waits for entries, stops accepting connections, and lets requests in flight
// finish. If ctx ends first, it aborts the remaining requests as Close does and returns ctx's
// error.
func (s *Server) Drain(ctx context.Context) error {
	s.AnnounceDrain()
	s.draining.Store(true)
	s.leave()
	s.mu.Lock()
	s.mu.closed = true
	servers := make([]*http.Server, 0, len(s.mu.servers))
	for hs := range s.mu.servers {
		servers = append(servers, hs)
	}
	clear(s.mu.servers)
	s.mu.Unlock()

	s.sockets.Bye(s.otherHTTPAddrs())
	var wg sync.WaitGroup
	errs := make([]error, len(servers)+1)
	for i, hs := range servers {
		wg.Go(func() { errs[i] = hs.Shutdown(ctx) })
	}
	wg.Go(func() { errs[len(servers)] = s.sockets.Wait(ctx) })
	wg.Wait()

	s.cancel()
	s.metrics.unwatch(s)
	for _, hs := range servers {
		// What Shutdown could not finish; after a finished one there is nothing.
		_ = hs.Close()
	}
	s.serving.Wait()
	s.sockets.Close()
	return errors.Join(errs...)
}

// Close drains for at most Limits.DrainTimeout, aborts the remaining requests, and waits until
// everything that the server started has ended. It is safe to call twice.
func (s *Server) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), s.limits.DrainTimeout)
	defer cancel()
	if err := s.Drain(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// withTimeout returns a request context that ends after d, or when the server aborts its requests.
func (s *Server) withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, d)
	stop := context.AfterFunc(s.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}
