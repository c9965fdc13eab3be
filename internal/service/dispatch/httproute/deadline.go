package httproute

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	// writeTimeout is how long a client may take to accept one part of a response.
	writeTimeout = time.Minute
	// renewAfter is the age at which the write deadline is renewed, so that small writes do not each set it.
	renewAfter = time.Second
)

// deadlineWriter keeps a client that stops sending or reading from holding a slot. It renews the connection's
// deadlines before each read and write, so a request may take any time while it makes progress.
//
// Writes and the end of the handler count as reads too, because package http then discards an unread body. In
// between there is no read deadline, since one that passes after the body would cancel the request. A server or a
// handler that sets a deadline itself takes over that direction.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController

	mu      sync.Mutex // guards the rest: a body may be read beside the handler, and after it
	reads   bool       // the read deadline is ours, and the body has not ended
	readers int        // calls that may be waiting for the body
	writes  bool       // the write deadline is ours
	renewed time.Time  // the write deadline
}

// newDeadlineWriter returns nil unless the request has come over HTTP/1. With HTTP/2 a deadline ends a stream
// even if nothing waits, so those are left to the server's own timeouts.
func newDeadlineWriter(w http.ResponseWriter, r *http.Request) *deadlineWriter {
	server, ok := r.Context().Value(http.ServerContextKey).(*http.Server)
	if !ok || r.ProtoMajor != 1 {
		return nil
	}
	return &deadlineWriter{
		ResponseWriter: w, control: http.NewResponseController(w),
		reads: server.ReadTimeout <= 0 && r.ContentLength != 0, writes: server.WriteTimeout <= 0,
	}
}

func (w *deadlineWriter) beginRead() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readers++
	w.reads = w.reads && w.control.SetReadDeadline(time.Now().Add(bodyTimeout)) == nil
}

// endRead takes the error of the body, if any. A deadline that has passed stays, so that nothing waits again.
func (w *deadlineWriter) endRead(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.readers--; w.reads && (w.readers == 0 || err != nil) && !errors.Is(err, os.ErrDeadlineExceeded) {
		_ = w.control.SetReadDeadline(time.Time{}) // it has just worked
	}
	w.reads = w.reads && err == nil
}

func (w *deadlineWriter) renewWrite() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := time.Now(); w.writes && now.Sub(w.renewed) >= renewAfter {
		w.renewed, w.writes = now, w.control.SetWriteDeadline(now.Add(writeTimeout)) == nil
	}
}

// leave stops renewing the deadlines of some directions.
func (w *deadlineWriter) leave(reads, writes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reads, w.writes = w.reads && !reads, w.writes && !writes
}

// WriteHeader implements http.ResponseWriter. An informational response is sent at once.
func (w *deadlineWriter) WriteHeader(status int) {
	w.renewWrite()
	w.ResponseWriter.WriteHeader(status)
}

func (w *deadlineWriter) Write(b []byte) (written int, err error) {
	w.beginRead()
	defer w.endRead(nil)
	for {
		w.renewWrite()
		n, err := w.ResponseWriter.Write(b[written:min(written+partBytes, len(b))])
		if written += n; err != nil || written == len(b) {
			return written, err
		}
	}
}

// FlushError is for http.ResponseController.
func (w *deadlineWriter) FlushError() error {
	w.beginRead()
	defer w.endRead(nil)
	w.renewWrite()
	return w.control.Flush()
}

// SetReadDeadline is for http.ResponseController.
func (w *deadlineWriter) SetReadDeadline(t time.Time) error {
	w.leave(true, false)
	return w.control.SetReadDeadline(t)
}

// SetWriteDeadline is for http.ResponseController.
func (w *deadlineWriter) SetWriteDeadline(t time.Time) error {
	w.leave(false, true)
	return w.control.SetWriteDeadline(t)
}

// Hijack implements http.Hijacker.
func (w *deadlineWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.renewWrite() // for what is still buffered
	w.leave(true, true)
	return w.control.Hijack()
}

// Unwrap is for http.ResponseController.
func (w *deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// end is called after the handler. The connection may then carry another request.
func (w *deadlineWriter) end() {
	w.beginRead()
	w.renewWrite()
	w.leave(true, true)
}

// body returns the body of the request, for the handler.
func (w *deadlineWriter) body(body io.ReadCloser) io.ReadCloser {
	if body == http.NoBody {
		return body
	}
	return &deadlineBody{body, w}
}

type deadlineBody struct {
	io.ReadCloser
	w *deadlineWriter
}

func (b *deadlineBody) Read(p []byte) (int, error) {
	b.w.beginRead()
	n, err := b.ReadCloser.Read(p)
	b.w.endRead(err)
	return n, err
}

func (b *deadlineBody) Close() error {
	b.w.beginRead()
	defer b.w.endRead(nil)
	return b.ReadCloser.Close()
}
