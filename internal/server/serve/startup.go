package serve

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/version"
)

// startupHeaderTimeout bounds reading the request headers during startup.
const startupHeaderTimeout = 10 * time.Second

// startupHandler serves the HTTP port while the grid opens. That takes long with large logs, and a
// liveness probe would kill a member that does not respond. Requests other than probes wait for the
// main HTTP server, as they would in the listener's backlog.
//
// It is also the listener of the main server. A listener cannot be taken from a server without
// closing it, so one goroutine accepts connections and passes each to the server that is active.
type startupHandler struct {
	*listenerView               // for the main server
	early         *listenerView // for the startup server
	server        *http.Server  // serves early
	handler       http.Handler  // set before opened is closed
	opened        chan struct{}
	running       sync.WaitGroup
}

func newStartupHandler(l net.Listener, log *slog.Logger) *startupHandler {
	conns := make(chan acceptResult)
	h := &startupHandler{listenerView: newListenerView(l, conns), early: newListenerView(l, conns), opened: make(chan struct{})}
	h.server = &http.Server{Handler: h, ReadHeaderTimeout: startupHeaderTimeout, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}
	h.server.SetKeepAlivesEnabled(false)
	h.running.Go(func() { _ = h.server.Serve(limitStartup(h.early)) }) // a listener failure also reaches the main server
	h.running.Go(func() {
		for {
			conn, err := l.Accept()
			select {
			case conns <- acceptResult{conn, err}:
			case <-h.closed.Done():
				if err == nil {
					conn.Close()
				}
				return
			}
		}
	})
	return h
}

func (h *startupHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-h.opened:
	default:
		if answerProbe(w, r) {
			return
		}
	}
	select {
	case <-h.opened:
		h.handler.ServeHTTP(w, r)
	case <-h.closed.Done():
		http.Error(w, "the member did not start", http.StatusServiceUnavailable)
	case <-r.Context().Done():
		http.Error(w, "the member is starting", http.StatusServiceUnavailable)
	}
}

// answerProbe answers a request if it is a probe, and reports whether it was.
func answerProbe(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	switch r.URL.Path {
	case "/healthz":
		fmt.Fprintln(w, "ok")
	case "/readyz", "/primaryz":
		w.Header().Set("Retry-After", "1")
		http.Error(w, "[-] member failed: the process is opening its data directory, or waiting for a member\nnot ready", http.StatusServiceUnavailable)
	case "/metrics":
		writeBuildInfo(w)
		fmt.Fprint(w, "# TYPE spacegrid_member_ready gauge\nspacegrid_member_ready 0\n")
	default:
		return false
	}
	return true
}

func writeBuildInfo(w http.ResponseWriter) {
	fmt.Fprintf(w, "# TYPE spacegrid_build_info gauge\nspacegrid_build_info{go=%q,version=%q} 1\n", runtime.Version(), version.Program)
}

// handOver passes the waiting requests to handler, and leaves new connections to Accept.
func (h *startupHandler) handOver(handler http.Handler) {
	h.handler = handler
	close(h.opened)
	h.early.end()
}

// Close closes the port. Requests in flight continue until shutDown.
func (h *startupHandler) Close() error {
	h.end()
	h.early.end()
	err := h.Listener.Close()
	h.running.Wait()
	return err
}

// shutDown waits until ctx ends for the requests that arrived during startup, then closes their
// connections.
func (h *startupHandler) shutDown(ctx context.Context) {
	if h.server.Shutdown(ctx) != nil {
		_ = h.server.Close() // its listener has nothing to report
	}
}

type acceptResult struct {
	conn net.Conn
	err  error
}

// listenerView is one server's view of a shared listener. Closing it leaves the listener open.
type listenerView struct {
	net.Listener
	conns  <-chan acceptResult
	closed context.Context
	end    context.CancelFunc
}

func newListenerView(l net.Listener, conns <-chan acceptResult) *listenerView {
	v := &listenerView{Listener: l, conns: conns}
	v.closed, v.end = context.WithCancel(context.Background())
	return v
}

// Accept implements net.Listener.
func (v *listenerView) Accept() (net.Conn, error) {
	select {
	case a := <-v.conns:
		return a.conn, a.err
	case <-v.closed.Done():
		return nil, net.ErrClosed
	}
}

func (v *listenerView) Close() error {
	v.end()
	return nil
}
