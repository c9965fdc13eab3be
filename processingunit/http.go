package processingunit

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"runtime/debug"

	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/processingunit/internal/jsonroute"
)

// HTTP adds a route, with a pattern of http.ServeMux. Under member.Main, routes are served at --app, apart
// from the grid's ports and without its logins. HTTP panics if the pattern is invalid or conflicts with
// another of the unit.
//
// A route may do what a [Service] may, and counts against the same limits. A member balances requests over
// the unit's instances, and answers 503 with Retry-After when the queue is full. It serves upgrades, event
// streams and bodies that are chunked or larger than 1 MiB itself. A GET or HEAD whose instance fails is
// retried on another; any other request then gets 502.
//
// Upgrades and event streams count against Config.Streams instead of Config.Runs once they are open. A read
// of the body fails after 30 seconds without data, and a write after a minute in which the client accepts
// none, unless the handler sets that deadline itself with an http.ResponseController.
func (u *Unit) HTTP(pattern string, handler http.Handler) {
	u.add("route", pattern, func() {
		u.instance.patterns.Handle(pattern, handler)
		u.instance.routes = append(u.instance.routes, route{pattern, handler})
	})
}

// ServeHTTP serves the unit's routes as --app does, for a program with its own server and for tests. It
// answers 503 until the unit is deployed.
func (u *Unit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	u.mu.Lock()
	hosted := u.mu.hosted
	u.mu.Unlock()
	if hosted == nil {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "the unit is not deployed yet", http.StatusServiceUnavailable)
		return
	}
	httproute.Of(hosted).ServeHTTP(w, r)
}

type route struct {
	pattern string
	handler http.Handler
}

// serve runs one request, and records its outcome in task.
func (rt *route) serve(task *hosting.Task, w http.ResponseWriter, r *http.Request) {
	begun, out := task.Begin(), &routeWriter{ResponseWriter: w, ctx: r.Context()}
	defer func() {
		task.End(begun, false)
		switch cause := recover(); {
		case cause == http.ErrAbortHandler: //nolint:errorlint // net/http compares it in this way too
			task.Count(hosting.Failed)
			panic(cause)
		case cause != nil:
			task.Report(hosting.Panicked, "a route has panicked", "panic", cause, "stack", string(debug.Stack()))
			if out.status != 0 {
				panic(http.ErrAbortHandler)
			}
			clear(w.Header())
			if _, typed := rt.handler.(*jsonroute.Route); typed {
				jsonroute.WriteError(w, r, http.StatusInternalServerError, "")
				return
			}
			http.Error(w, "the handler has failed", http.StatusInternalServerError)
		case out.status >= http.StatusInternalServerError:
			out.reportFailure(task)
		case out.status >= http.StatusBadRequest:
			out.reportRefusal(task)
		default:
			task.Count(hosting.OK)
		}
	}()
	*r = *r.WithContext(hosting.WithTask(r.Context(), task)) // in place, so that the caller sees a form that the handler parses
	rt.handler.ServeHTTP(out, r)
	dispatch.AwaitCopies(out.ctx)
}

// routeWriter records the status of a response. It holds each part back until a second process has the
// eventual writes that the handler has made before.
type routeWriter struct {
	http.ResponseWriter
	ctx    context.Context
	status int // 0 until it is written
	// cause is the error that a typed route hides, and request the id that it answers with instead.
	cause   error
	request string
}

// WriteHeader implements http.ResponseWriter.
func (w *routeWriter) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *routeWriter) Write(b []byte) (int, error) {
	w.beforeSending()
	return w.ResponseWriter.Write(b)
}

// Flush implements http.Flusher.
func (w *routeWriter) Flush() {
	w.beforeSending()
	_ = http.NewResponseController(w.ResponseWriter).Flush() // the next Write reports a failure
}

func (w *routeWriter) beforeSending() {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	dispatch.AwaitCopies(w.ctx)
}

// Hijack implements http.Hijacker.
func (w *routeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.status = http.StatusSwitchingProtocols
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// Unwrap is for http.ResponseController.
func (w *routeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
