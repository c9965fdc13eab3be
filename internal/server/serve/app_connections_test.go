package serve

import (
	"bufio"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// newTestApp returns a server whose route /hold answers only when the test has ended.
func newTestApp(t *testing.T) *appServer {
	routes := http.NewServeMux()
	routes.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
	routes.HandleFunc("/hold", func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
	return newAppServer(nil, routes, slog.New(slog.DiscardHandler))
}

func serveUntilCleanup(t *testing.T, a *appServer, serve func() error) {
	var serving sync.WaitGroup
	serving.Go(func() { _ = serve() })
	t.Cleanup(func() {
		a.server.Close()
		serving.Wait()
	})
}

// statusOn sends a request, and returns the status of its response, or 0 if the connection has been closed.
func statusOn(nc net.Conn) int {
	_, _ = io.WriteString(nc, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n") // the read fails too
	response, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

// pipeListener accepts the connections that are sent to it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if nc, open := <-l; open {
		return nc, nil
	}
	return nil, net.ErrClosed
}
func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// A load balancer that keeps a connection for 600 s finds it open. It is not kept forever.
func TestIdleConnectionsOutlastALoadBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, l := newTestApp(t), make(pipeListener)
		serveUntilCleanup(t, a, func() error { return a.server.Serve(l) })
		for idle, want := range map[time.Duration]int{610 * time.Second: http.StatusOK, 11 * time.Minute: 0} {
			client, server := net.Pipe()
			l <- server
			first := statusOn(client)
			time.Sleep(idle)
			if second := statusOn(client); first != http.StatusOK || second != want {
				t.Errorf("status %d, and %d after %v", first, second, idle)
			}
			client.Close()
		}
	})
}

// appClient opens connections to a server on loopback.
type appClient struct {
	t *testing.T
	a *appServer
}

func listenTestApp(t *testing.T, limit int) appClient {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	a := newTestApp(t)
	a.listener, a.connections.limit = l, limit
	serveUntilCleanup(t, a, a.serve)
	return appClient{t, a}
}

func (c appClient) dial() net.Conn {
	c.t.Helper()
	nc, err := new(net.Dialer).DialContext(c.t.Context(), "tcp", c.a.listener.Addr().String())
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { nc.Close() })
	return nc
}

// expect sends a request, and waits until the server has some number of idle connections.
func (c appClient) expect(nc net.Conn, status, idle int) net.Conn {
	c.t.Helper()
	if got := statusOn(nc); got != status {
		c.t.Fatalf("status %d, want %d", got, status)
	}
	c.awaitIdle(idle)
	return nc
}

func (c appClient) awaitIdle(want int) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		c.a.connections.mu.Lock()
		idle, open := c.a.connections.idle.Len(), len(c.a.connections.open)
		c.a.connections.mu.Unlock()
		if idle == want && int64(open-idle) == c.a.active.Load() {
			return
		} else if time.Now().After(end) {
			c.t.Fatalf("%d of %d connections are idle, want %d", idle, open, want)
		}
	}
}

// At the limit, a new connection replaces the one that has been idle for longest. It is refused only if none is idle.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	c := listenTestApp(t, 2)
	first, second := c.expect(c.dial(), http.StatusOK, 1), c.expect(c.dial(), http.StatusOK, 2)
	c.expect(first, http.StatusOK, 2)
	third := c.expect(c.dial(), http.StatusOK, 2)
	c.expect(second, 0, 2)
	for _, nc := range []net.Conn{first, third} {
		if _, err := io.WriteString(nc, "GET /hold HTTP/1.1\r\nHost: shop\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitIdle(0)
	c.expect(c.dial(), http.StatusServiceUnavailable, 0)
}

// The same holds at the limit of open files, and no connection keeps a reserved descriptor.
func TestIdleConnectionsFreeTheirDescriptors(t *testing.T) {
	const visitors = 20
	c := listenTestApp(t, maxAppConnections)
	first := c.expect(c.dial(), http.StatusOK, 1)
	c.expect(c.dial(), http.StatusOK, 2)
	useUpDescriptors(t)
	for range visitors {
		c.expect(c.dial(), http.StatusOK, 2)
	}
	c.expect(first, 0, 2)
	c.a.connections.mu.Lock()
	defer c.a.connections.mu.Unlock()
	for nc := range c.a.connections.open {
		if fdlimit.Reserved(nc) {
			t.Error("a connection has a reserved descriptor")
		}
	}
}

// useUpDescriptors lowers the limit of the process, and takes all descriptors below the reserve until the test ends.
func useUpDescriptors(t *testing.T) {
	const files = 512
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	if err = errors.Join(err, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: files, Max: limit.Max})); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit) })
	for last := 0; last < files-fdlimit.Reserve(files); {
		f, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		last = int(f.Fd())
	}
}
