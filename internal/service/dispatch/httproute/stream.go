package httproute

import (
	"bufio"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// streamAfter is how long a request for a stream stays a call if its handler neither flushes nor hijacks.
const streamAfter = time.Second

// AsksForStream reports whether a request is for an event stream, a tunnel or another protocol. It stays in
// this process, because it would end with its worker.
//
// Some clients offer HTTP/2 or TLS with every request. A server may ignore that, so it is no such request.
func AsksForStream(r *http.Request) bool {
	for _, line := range r.Header.Values("Upgrade") {
		for offer := range strings.SplitSeq(strings.ToLower(line), ",") {
			if name, _, _ := strings.Cut(strings.TrimSpace(offer), "/"); name != "h2c" && name != "tls" && name != "" {
				return true
			}
		}
	}
	return r.Method == http.MethodConnect || strings.Contains(strings.Join(r.Header.Values("Accept"), ","), "text/event-stream")
}

// streamWriter is the http.ResponseWriter of a request that asks for a stream. It detaches the stream from its
// call at the first flush or hijack. The stream ends with the handler, or else with the hijacked connection.
type streamWriter struct {
	http.ResponseWriter
	stream            *dispatch.Stream
	flushed, hijacked bool
}

// FlushError is for http.ResponseController.
func (w *streamWriter) FlushError() error {
	if !w.flushed {
		w.flushed = true
		w.stream.Detach()
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Hijack implements http.Hijacker.
func (w *streamWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	nc, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	w.hijacked = true
	w.stream.Detach()
	return &streamConn{nc, w.stream}, rw, nil
}

// Unwrap is for http.ResponseController.
func (w *streamWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// end is called after the handler.
func (w *streamWriter) end() {
	if !w.hijacked {
		w.stream.Close()
	}
}

// streamConn is a hijacked connection, which counts as a stream until it is closed.
type streamConn struct {
	net.Conn
	stream *dispatch.Stream
}

func (c *streamConn) Close() error {
	c.stream.Close()
	return c.Conn.Close()
}

// CloseWrite shuts down the writing side, as proxies do.
func (c *streamConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// NetConn returns the underlying connection, as that of a tls.Conn does.
func (c *streamConn) NetConn() net.Conn { return c.Conn }
