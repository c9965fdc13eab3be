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

	"github.com/spacegrid/spacegrid/internal/version"
)

// lobbyHeaderTime is how long a client of the lobby may take to say what it wants.
const lobbyHeaderTime = 10 * time.Second

// lobby answers at the HTTP port while the grid is being opened, which takes long with large
// logs: a liveness probe would kill a member that says nothing. Requests other than probes wait
// for the door, as they would in the queue of the listener.
//
// It is also the listener that the door takes over: a listener cannot be taken away from a server
// without closing it, so one goroutine accepts, and hands each connection to whose turn it is.
type lobby struct {
	*turn                // the door's
	first   *turn        // the lobby's own
	server  *http.Server // of first
	door    http.Handler // set before opened is closed
	opened  chan struct{}
	running sync.WaitGroup
}

func openLobby(l net.Listener, log *slog.Logger) *lobby {
	conns := make(chan accepted)
	y := &lobby{turn: newTurn(l, conns), first: newTurn(l, conns), opened: make(chan struct{})}
	y.server = &http.Server{Handler: y, ReadHeaderTimeout: lobbyHeaderTime, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}
	y.server.SetKeepAlivesEnabled(false)
	y.running.Go(func() { _ = y.server.Serve(limitStartup(y.first)) }) // if the listener fails, it does for the door too
	y.running.Go(func() {
		for {
			conn, err := l.Accept()
			select {
			case conns <- accepted{conn, err}:
			case <-y.over.Done():
				if err == nil {
					conn.Close()
				}
				return
			}
		}
	})
	return y
}

func (y *lobby) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-y.opened:
	default:
		if answerProbe(w, r) {
			return
		}
	}
	select {
	case <-y.opened:
		y.door.ServeHTTP(w, r)
	case <-y.over.Done():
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
	case "/readyz":
		w.Header().Set("Retry-After", "1")
		http.Error(w, "[-] member failed: the process is opening its data directory, or waiting for a member\nnot ready", http.StatusServiceUnavailable)
	case "/metrics":
		fmt.Fprintf(w, "# TYPE spacegrid_build_info gauge\nspacegrid_build_info{go=%q,version=%q} 1\n"+
			"# TYPE spacegrid_member_ready gauge\nspacegrid_member_ready 0\n", runtime.Version(), version.Program)
	default:
		return false
	}
	return true
}

// handOver lets the door answer those who wait, and leaves further connections to Accept.
func (y *lobby) handOver(door http.Handler) {
	y.door = door
	close(y.opened)
	y.first.end()
}

// Close closes the port. Requests that are under way go on until shutDown.
func (y *lobby) Close() error {
	y.end()
	y.first.end()
	err := y.Listener.Close()
	y.running.Wait()
	return err
}

// shutDown lets the requests that came early finish until ctx ends, and cuts the rest.
func (y *lobby) shutDown(ctx context.Context) {
	if y.server.Shutdown(ctx) != nil {
		_ = y.server.Close() // its listener has nothing to report
	}
}

type accepted struct {
	conn net.Conn
	err  error
}

// turn is one server's time with a listener. Closing it leaves the listener open.
type turn struct {
	net.Listener
	conns <-chan accepted
	over  context.Context
	end   context.CancelFunc
}

func newTurn(l net.Listener, conns <-chan accepted) *turn {
	t := &turn{Listener: l, conns: conns}
	t.over, t.end = context.WithCancel(context.Background())
	return t
}

// Accept implements net.Listener.
func (t *turn) Accept() (net.Conn, error) {
	select {
	case a := <-t.conns:
		return a.conn, a.err
	case <-t.over.Done():
		return nil, net.ErrClosed
	}
}

func (t *turn) Close() error {
	t.end()
	return nil
}
