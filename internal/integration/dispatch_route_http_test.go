package integration_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// site is an http.Server whose connections are pipes, so that its deadlines pass in virtual time.
type site struct {
	t      *testing.T
	conns  chan net.Conn
	closed chan struct{}
}

func serveSite(t *testing.T, h http.Handler) *site {
	s := &site{t, make(chan net.Conn), make(chan struct{})}
	server := &http.Server{Handler: h}
	go server.Serve(s)
	t.Cleanup(func() {
		server.Close()
		time.Sleep(time.Second) // net/http lingers before it closes a connection with an unread body
	})
	return s
}

func (s *site) Addr() net.Addr { return &net.TCPAddr{} }
func (s *site) Close() error   { close(s.closed); return nil }

func (s *site) Accept() (net.Conn, error) {
	select {
	case nc := <-s.conns:
		return nc, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// send opens a connection and sends the head of a request.
func (s *site) send(line string, headers ...string) net.Conn {
	client, server := net.Pipe()
	s.conns <- server
	s.t.Cleanup(func() { client.Close() })
	mustGet(io.WriteString(client, strings.Join(append([]string{line + " HTTP/1.1", "Host: shop"}, headers...), "\r\n")+"\r\n\r\n"))
	return client
}

func statusOf(nc net.Conn) int {
	return mustGet(http.ReadResponse(bufio.NewReader(nc), nil)).StatusCode
}

// streaming returns a shop whose routes take uploads and keep connections open.
func streaming(config processingunit.Config) (*shop, map[string]*processingunit.Unit) {
	s, units := routes(config)
	others := s.extend
	s.extend = func(name string, u *processingunit.Unit) {
		others(name, u)
		add := func(pattern string, f http.HandlerFunc) { u.HTTP(pattern, f) }
		add("/events", func(w http.ResponseWriter, r *http.Request) {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})
		add("/silent", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		add("/upgrade", func(w http.ResponseWriter, _ *http.Request) {
			nc, _, _ := w.(http.Hijacker).Hijack()
			io.WriteString(nc, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
			go func() {
				io.Copy(io.Discard, nc)
				nc.Close()
			}()
		})
		add("/upload", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("patient") {
				mustGet(0, http.NewResponseController(w).SetReadDeadline(time.Time{}))
			}
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				w.WriteHeader(http.StatusRequestTimeout)
			} else if time.Sleep(2 * time.Minute); r.Context().Err() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
		add("/form", func(w http.ResponseWriter, r *http.Request) {
			mustGet(0, r.ParseMultipartForm(10))
			fmt.Fprint(w, name, " ", len(mustGet(os.ReadDir(os.TempDir()))))
		})
	}
	return s, units
}

// The temporary files of a multipart form are deleted after the handler, wherever it has run.
func TestUploadsLeaveNoFiles(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		s, units := streaming(processingunit.Config{})
		s.onMembers(t, c, 0)
		s.worker(t, c, "w")
		for size, want := range map[int]string{100: "w 1", 2 << 20: "m1 1"} {
			var body bytes.Buffer
			form := multipart.NewWriter(&body)
			mustGet(mustGet(form.CreateFormFile("file", "a")).Write(make([]byte, size)))
			mustGet(0, form.Close())
			expect(t, "the instance and its files", fetch(units["m1"], "POST", "/form", body.String(), "Content-Type", form.FormDataContentType()).Body, want)
			expect(t, "files that are left", len(mustGet(os.ReadDir(os.TempDir()))), "0")
		}
	})
}

// A client that stops sending or reading loses its slot. One that is only slow keeps it, and so does one whose
// handler sets its own deadline.
func TestStalledClientsLoseTheirSlots(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		s, units := streaming(processingunit.Config{Runs: 1})
		s.onMembers(t, c, 0)
		site := serveSite(t, units["m1"])
		for _, request := range [][]string{
			{"POST /upload", "Content-Length: 2000000"}, {"POST /upload", "Transfer-Encoding: chunked"},
			{"POST /do/large", "Transfer-Encoding: chunked"}, {"GET /do/large"},
		} {
			nc := site.send(request[0], request[1:]...)
			time.Sleep(time.Second)
			expect(t, fmt.Sprint("beside ", request), fetch(units["m1"], "GET", "/do/echo", "").Code, "503")
			time.Sleep(100 * time.Second)
			expect(t, fmt.Sprint("after ", request), fetch(units["m1"], "GET", "/do/echo", "").Code, "418")
			nc.Close()
			time.Sleep(time.Second)
		}
		for target, pause := range map[string]time.Duration{"/upload": 20 * time.Second, "/upload?patient": 40 * time.Second} {
			nc := site.send("POST "+target, "Transfer-Encoding: chunked")
			for _, chunk := range []string{"1\r\na\r\n", "1\r\nb\r\n", "0\r\n\r\n"} {
				time.Sleep(pause)
				mustGet(io.WriteString(nc, chunk))
			}
			expect(t, "a slow "+target, statusOf(nc), "200")
		}
	})
}

// An offer to switch to HTTP/2 or TLS, which some clients make with every request, does not keep it from a worker.
func TestOffersOfOtherTransportsAreForwarded(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		s, units := routes(processingunit.Config{})
		s.onMembers(t, c, 0)
		s.worker(t, c, "w")
		for offer, want := range map[string]string{"h2c": "w", "TLS/1.2": "w", "h2c, websocket": "m1"} {
			expect(t, offer, fetch(units["m1"], "GET", "/do/echo", "", "Connection", "Upgrade", "Upgrade", offer).Header().Get("Instance"), want)
		}
	})
}

// Open streams take no slots of calls, and neither they nor what only a member can run are in the load.
func TestStreamsAreNoLoad(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		s, units := streaming(processingunit.Config{Runs: 2})
		s.onMembers(t, c, 0)
		s.worker(t, c, "w")
		for _, name := range []string{"m1", "w"} {
			site := serveSite(t, units[name])
			for range 3 {
				expect(t, "an event stream at "+name, statusOf(site.send("GET /events", "Accept: text/event-stream")), "200")
				site.send("GET /silent", "Accept: text/event-stream")
			}
			time.Sleep(2 * time.Second)
			expect(t, "a large request at "+name, fetch(units[name], "POST", "/do/echo", strings.Repeat("x", 2<<20)).Code, "418")
		}
		site := serveSite(t, units["m1"])
		for range 3 {
			site.send("POST /upload", "Content-Length: 2000000")
		}
		time.Sleep(4500 * time.Millisecond)
		for range 2 { // the third upload waits, and is then rejected
			l := load(t, c.Member(0))
			expect(t, "the load", fmt.Sprint(l.Running, l.Waiting, l.Rejected), "0 0 0")
			time.Sleep(time.Second)
		}
	})
}

// Streams have their own limit. A hijacked connection counts until it is closed, also after its handler.
func TestStreamsHaveTheirOwnLimit(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		s, units := streaming(processingunit.Config{Runs: 1, Streams: 2})
		s.onMembers(t, c, 0)
		site := serveSite(t, units["m1"])
		for range 2 {
			events, socket := site.send("GET /events", "Accept: text/event-stream"), site.send("GET /upgrade", "Upgrade: chat")
			expect(t, "two streams", fmt.Sprint(statusOf(events), statusOf(socket)), "200 101")
			time.Sleep(time.Minute + time.Second)
			expect(t, "a third", statusOf(site.send("GET /events", "Accept: text/event-stream")), "503")
			expect(t, "a call", fetch(units["m1"], "GET", "/do/echo", "").Code, "418")
			expect(t, "the listed streams", instance(t, c.Member(0), "m1").Streams, "2")
			events.Close()
			socket.Close()
			time.Sleep(time.Second)
		}
		expect(t, "requests that only claim to be streams", callers(3, func() (string, error) {
			return fmt.Sprint(fetch(units["m1"], "GET", "/do/slow", "", "Accept", "text/event-stream").Code), nil
		}), "map[200:2 503:1]")
		expect(t, "the streams that are left", instance(t, c.Member(0), "m1").Streams, "0")
	})
}
