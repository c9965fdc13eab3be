// Package httproute is the HTTP side of a unit's routes: it hands requests to package dispatch, and encodes
// those that run in another process. It is a package of its own so that clients, which use a dispatcher too,
// do not link net/http.
package httproute

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/tracing/porttrace"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

const (
	// partBytes is the size of the parts in which a forwarded response travels.
	partBytes = 32 << 10
	// bodyTimeout bounds reading the body of a request that may be forwarded, and each read of any other.
	bodyTimeout = 30 * time.Second
	// maxText bounds a string in a forwarded message, which a dispatcher's frames already do.
	maxText = 24 << 20
)

// Table is the routes of one unit. It implements dispatch.Routes.
type Table struct {
	handlers map[string]http.Handler
	gates    map[string]Gate
	writers  map[string]ErrorWriter
	hosted   *dispatch.Hosted
	entry    http.ServeMux // dispatches the requests of this process's clients
	local    http.ServeMux // runs forwarded requests
}

// Gate decides whether a request is dispatched, in the process to which the client is connected. If not, it has answered
// the request, which then takes no run and is never forwarded.
type Gate func(http.ResponseWriter, *http.Request) (admitted bool)

// NewTable returns the table of some handlers and the gates that some of them have, by pattern of http.ServeMux.
func NewTable(handlers map[string]http.Handler, gates map[string]Gate) *Table {
	return &Table{handlers: handlers, gates: gates}
}

// Bind implements dispatch.Routes.
func (t *Table) Bind(h *dispatch.Hosted) (patterns []string) {
	t.hosted = h
	for pattern, handler := range t.handlers {
		t.entry.Handle(pattern, t.route(pattern))
		t.local.Handle(pattern, handler)
		patterns = append(patterns, pattern)
	}
	return patterns
}

// All returns a handler for the routes of all units of this process. It fails if two of them conflict.
func All(d *dispatch.Dispatcher) (mux *http.ServeMux, err error) {
	defer func() {
		if conflict := recover(); conflict != nil { // the only way in which ServeMux reports one
			err = fmt.Errorf("the routes of two units conflict: %v", conflict)
		}
	}()
	mux = http.NewServeMux()
	for _, h := range d.Hosted() {
		t := Of(h)
		for pattern := range t.handlers {
			mux.Handle(pattern, t.route(pattern))
		}
	}
	return mux, nil
}

// Of returns the table of a unit.
func Of(h *dispatch.Hosted) *Table { return h.Routes().(*Table) }

// ServeHTTP serves the routes of one unit.
func (t *Table) ServeHTTP(w http.ResponseWriter, r *http.Request) { t.entry.ServeHTTP(w, r) }

// exchange is an HTTP request and its response, in the process to which the client is connected.
type exchange struct {
	w       http.ResponseWriter
	r       *http.Request
	handler http.Handler
	errors  ErrorWriter // nil for plain text
	begun   bool        // the status has been written

	deadlines *deadlineWriter // nil if the server has none, or its own
	stream    *streamWriter   // nil unless the request asks for a stream
}

// route returns the handler that dispatches the requests for a pattern.
func (t *Table) route(pattern string) http.Handler {
	handler, gate := t.handlers[pattern], t.gates[pattern]
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, span := porttrace.Start(r, pattern, true)
		defer span.End()
		w = span.Observe(w)
		x, stream := &exchange{w: w, r: r, handler: handler, errors: t.writers[pattern]}, AsksForStream(r)
		c := dispatch.RouteCall{Pattern: pattern, ID: r.Header.Get("Idempotency-Key"), Pinned: !t.hosted.Forwards() || stream || !hasSmallBody(r), Exchange: x}
		if x.deadlines = newDeadlineWriter(w, r); x.deadlines != nil {
			x.w = x.deadlines
			defer x.deadlines.end()
		}
		if gate != nil && !gate(x.w, r) {
			return
		}
		if gate != nil && x.w.Header().Get("Cache-Control") == Private {
			private := &privateWriter{ResponseWriter: x.w}
			x.w = private
			defer private.restore() // for a handler that writes nothing
		}
		if len(c.ID) > dispatch.MaxIDBytes {
			x.fail(w, http.StatusBadRequest, fmt.Sprintf("Idempotency-Key has more than %d bytes", dispatch.MaxIDBytes))
			return
		}
		if !c.Pinned && r.ContentLength > 0 {
			var err error
			if c.Body, err = readBody(x.w, r); err != nil {
				x.fail(w, http.StatusBadRequest, "the body of the request is incomplete")
				return
			}
		}
		if stream {
			if c.Stream = t.hosted.OpenStream(); c.Stream == nil {
				w.Header().Set("Retry-After", "1")
				x.fail(w, http.StatusServiceUnavailable, "this instance has as many open streams as it takes, and the request was not run")
				return
			}
			x.stream = &streamWriter{ResponseWriter: x.w, stream: c.Stream}
			defer x.stream.end()
		}
		x.finish(t.hosted.Dispatch(ctx, c))
	})
}

// hasSmallBody reports whether the body of a request, if any, can be forwarded.
func hasSmallBody(r *http.Request) bool {
	return r.ContentLength >= 0 && r.ContentLength <= dispatch.MaxBodyBytes
}

func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(bodyTimeout)) // a recorder in a test has no deadlines
	body, err := io.ReadAll(io.LimitReader(r.Body, dispatch.MaxBodyBytes))
	if err == nil { // otherwise the server would wait for the rest before it responds
		_ = control.SetReadDeadline(time.Time{})
	}
	return body, err
}

// Idempotent reports whether HTTP allows a proxy to repeat the request without asking.
func (x *exchange) Idempotent() bool {
	return x.r.Method == http.MethodGet || x.r.Method == http.MethodHead
}

// Serve runs the handler in this process. body is nil unless it has been read from the request.
func (x *exchange) Serve(ctx context.Context, body []byte) {
	w, r := x.w, x.r.WithContext(ctx)
	if body != nil {
		r.Body = io.NopCloser(bytes.NewReader(body))
	} else if x.deadlines != nil {
		r.Body = x.deadlines.body(r.Body)
	}
	if r.MultipartForm == nil { // otherwise it belongs to whoever has parsed it
		defer removeUploads(r)
	}
	if x.stream != nil {
		w = x.stream
		defer time.AfterFunc(streamAfter, x.stream.stream.Detach).Stop()
	}
	x.begun = true
	x.handler.ServeHTTP(w, r)
}

// removeUploads deletes the temporary files of a form. Package http does that only for the request that it has
// made itself.
func removeUploads(r *http.Request) {
	if r.MultipartForm != nil {
		_ = r.MultipartForm.RemoveAll() // as in package http: the response does not depend on it
	}
}

// AppendHead appends the request without its body.
func (x *exchange) AppendHead(b []byte) []byte {
	for _, s := range [...]string{x.r.Method, x.r.URL.RequestURI(), x.r.Host, x.r.RemoteAddr} {
		b = wire.AppendString(b, s)
	}
	header := x.r.Header
	if header["Upgrade"] != nil { // an offer that is ignored, and that the other process could not accept
		header = header.Clone()
		header.Del("Upgrade")
	}
	return appendHeader(b, header)
}

// Emit passes a part of a forwarded response on to the client.
func (x *exchange) Emit(part []byte) error {
	if err := x.write(part); err != nil {
		return err
	}
	_ = http.NewResponseController(x.w).Flush() // if it cannot, the part is sent with the next
	return nil
}

// write writes a part of a forwarded response. The first begins with the status and the header.
func (x *exchange) write(part []byte) error {
	if !x.begun {
		p := wire.NewParser(part)
		status := p.Uvarint()
		parseHeader(p, x.w.Header())
		if part = p.Rest(); p.Err() != nil || status < http.StatusOK || status > 999 {
			return wire.ErrMalformed
		}
		x.begun = true
		x.w.WriteHeader(int(status))
	}
	if len(part) == 0 {
		return nil
	}
	_, err := x.w.Write(part)
	return err
}

// finish completes the response with the outcome of the call.
func (x *exchange) finish(r dispatch.Reply) {
	switch {
	case r.Status == dispatch.OK && (x.begun && len(r.Body) == 0 || x.write(r.Body) == nil):
	case x.begun:
		panic(http.ErrAbortHandler) // break the connection, so that the client cannot take a part for the whole
	case r.Status == dispatch.Unavailable:
		x.w.Header().Set("Retry-After", "1")
		x.fail(x.w, http.StatusServiceUnavailable, "the service is overloaded or stopping, and the request was not run")
	default:
		x.fail(x.w, http.StatusBadGateway, "an instance failed during the request, which may have taken effect")
	}
}

// ServeForwarded runs a request that another process has received.
func (t *Table) ServeForwarded(ctx context.Context, request []byte, emit func([]byte) error) (reply dispatch.Reply, err error) {
	r, err := parseRequest(ctx, request)
	if err != nil {
		return reply, err
	}
	defer func() {
		if aborted := recover(); aborted != nil {
			reply = dispatch.Reply{Status: dispatch.Indeterminate, Body: []byte("the handler has aborted its response")}
		}
	}()
	defer removeUploads(r)
	w := &forwardedWriter{header: http.Header{}, emit: emit}
	t.local.ServeHTTP(w, r)
	w.WriteHeader(http.StatusOK)
	if w.err != nil {
		return dispatch.Reply{Status: dispatch.Indeterminate, Body: fmt.Appendf(nil, "the response could not be sent: %v", w.err)}, nil
	}
	return dispatch.Reply{Body: w.part}, nil
}

func parseRequest(ctx context.Context, b []byte) (*http.Request, error) {
	p := wire.NewParser(b)
	method, uri, host, remote, header := p.String(maxText), p.String(maxText), p.String(maxText), p.String(maxText), http.Header{}
	parseHeader(p, header)
	body := p.Rest()
	if err := p.End(); err != nil {
		return nil, err
	}
	line := method + " " + uri + " HTTP/1.1\r\n\r\n"
	r, err := http.ReadRequest(bufio.NewReaderSize(strings.NewReader(line), len(line)))
	if err != nil {
		return nil, err
	}
	r.Host, r.RemoteAddr, r.Header, r.ContentLength = host, remote, header, int64(len(body))
	if len(body) > 0 {
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	return r.WithContext(ctx), nil
}

func appendHeader(b []byte, h http.Header) []byte {
	b = binary.AppendUvarint(b, uint64(len(h)))
	for name, values := range h {
		b = binary.AppendUvarint(wire.AppendString(b, name), uint64(len(values)))
		for _, v := range values {
			b = wire.AppendString(b, v)
		}
	}
	return b
}

func parseHeader(p *wire.Parser, into http.Header) {
	for n := p.Uvarint(); n > 0 && p.Err() == nil; n-- {
		name := p.String(maxText)
		var values []string
		for m := p.Uvarint(); m > 0 && p.Err() == nil; m-- {
			values = append(values, p.String(maxText))
		}
		if name == "Set-Cookie" { // a gate may have set one
			values = append(into[name], values...)
		}
		into[name] = values
	}
}

// forwardedWriter is the http.ResponseWriter of a forwarded request. It sends the response in parts, with
// the flow control of their stream, so a response may have any size.
type forwardedWriter struct {
	header http.Header
	emit   func([]byte) error
	begun  bool
	part   []byte // not sent yet
	err    error
}

// Header implements http.ResponseWriter.
func (w *forwardedWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter. Informational responses are not passed on.
func (w *forwardedWriter) WriteHeader(status int) {
	if !w.begun && status >= http.StatusOK {
		w.begun, w.part = true, appendHeader(binary.AppendUvarint(nil, uint64(status)), w.header)
	}
}

func (w *forwardedWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	for chunk := range slices.Chunk(b, partBytes) {
		if w.part = append(w.part, chunk...); len(w.part) >= partBytes {
			w.Flush()
		}
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(b), nil
}

// Flush implements http.Flusher.
func (w *forwardedWriter) Flush() {
	if w.WriteHeader(http.StatusOK); w.err == nil && len(w.part) > 0 {
		w.err = w.emit(w.part)
	}
	w.part = w.part[:0]
}
