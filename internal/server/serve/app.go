package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

const (
	appHeaderTimeout  = 10 * time.Second
	maxAppConnections = 16384
	// appIdleTimeout outlasts the 600 s for which Google's load balancer keeps a connection. If the server closed it first,
	// a request that crosses the close would get 502.
	appIdleTimeout = 620 * time.Second
	// maxConnectionAge is when a connection is closed after its next response. Otherwise the clients of a
	// load balancer would keep theirs, and new instances would get no traffic.
	maxConnectionAge = 30 * time.Second
	// drainLinger is how long a draining server keeps idle connections open. A client may be sending a
	// request on one, and could not tell whether that was run.
	drainLinger = time.Second
	drainPoll   = 10 * time.Millisecond
	// backlogTime is how long the server still accepts connections after it has stopped new handshakes.
	backlogTime = 100 * time.Millisecond

	appRefusal = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
)

// appServer serves the HTTP routes of the units at --app, and /healthz and /readyz unless a unit has them.
type appServer struct {
	host     *hosting.Host
	routes   *http.ServeMux
	listener *net.TCPListener
	server   http.Server
	abort    context.CancelFunc // ends the contexts of all requests

	connections *appConnections
	draining    atomic.Bool
	active      atomic.Int64 // requests in progress
}

type connectedAtKey struct{}

func listenApp(host *hosting.Host, addr string, log *slog.Logger) (*appServer, error) {
	routes, err := httproute.All(host.Dispatcher())
	if err != nil {
		return nil, err
	}
	var lc net.ListenConfig
	lc.SetMultipathTCP(false) // such a socket takes no filter: see stopHandshakes
	l, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("port of the units' routes: %w (choose another with --app)", err)
	}
	a := newAppServer(host, routes, log)
	a.listener = l.(*net.TCPListener)
	log.Info("serving the routes of the units", "addr", l.Addr())
	return a, nil
}

func newAppServer(host *hosting.Host, routes *http.ServeMux, log *slog.Logger) *appServer {
	a := &appServer{host: host, routes: routes, connections: newAppConnections(maxAppConnections)}
	base, abort := context.WithCancel(context.Background())
	a.abort, a.server = abort, http.Server{
		Handler: a, ReadHeaderTimeout: appHeaderTimeout, IdleTimeout: appIdleTimeout, ConnState: a.connections.track,
		ErrorLog:    slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return base },
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			return context.WithValue(ctx, connectedAtKey{}, time.Now())
		},
	}
	return a
}

func (a *appServer) serve() error {
	accepted := tcp.Listener(reclaimingListener{a.listener, a.connections})
	err := a.server.Serve(fdlimit.Listener(accepted, a.connections.admits, func([]byte) string { return appRefusal }))
	if errors.Is(err, net.ErrClosed) || errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func (a *appServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.active.Add(1)
	defer a.active.Add(-1)
	if a.draining.Load() || time.Since(r.Context().Value(connectedAtKey{}).(time.Time)) > maxConnectionAge {
		w.Header().Set("Connection", "close")
	}
	if path := r.URL.Path; path == "/healthz" || path == "/readyz" {
		if _, pattern := a.routes.Handler(r); !strings.HasSuffix(pattern, path) {
			a.answerProbe(w, path)
			return
		}
	}
	a.routes.ServeHTTP(w, r)
}

// answerProbe does not say why the process is not ready, because the port may be public.
func (a *appServer) answerProbe(w http.ResponseWriter, path string) {
	if path == "/readyz" && a.host.Ready() != nil {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "not ready", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// drain refuses new connections, and closes each open one after its next response. Requests that outlast
// the units' grace period are aborted.
//
// It does not use http.Server.Shutdown, which closes idle connections at once and drops a request that
// has just arrived on one.
func (a *appServer) drain() {
	if stopHandshakes(a.listener) {
		time.Sleep(backlogTime)
	}
	_ = a.listener.Close() // it accepts no more either way
	a.draining.Store(true)
	now := time.Now()
	end, busy := now.Add(a.host.Dispatcher().Grace()+drainLinger), now
	for ; now.Before(end) && now.Sub(busy) < drainLinger && int64(a.connections.count())+a.active.Load() > 0; now = time.Now() {
		if a.active.Load() > 0 {
			busy = now
		}
		time.Sleep(drainPoll)
	}
	a.abort()
	_ = a.server.Close() // its listener is closed already
}
