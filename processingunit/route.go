package processingunit

import (
	"fmt"
	"net/http"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/processingunit/internal/jsonroute"
)

// Route serves the method to browsers as a route of u, with a pattern as for [Unit.HTTP]. The method may be another
// unit's, as with [Method.From].
//
//	hold.Route(u, "POST /shows/{show}/holds", func(r *http.Request, h *Hold) (user string, err error) {
//		h.Buyer, err = sessions.User(r)
//		return h.Buyer, err
//	})
//
// The body is the request as JSON, of at most 64 KiB, and the answer is the response. Fields have the names of their
// grid tags. A GET takes the fields from its query instead, so use it only for a method that changes nothing. Each
// wildcard of the pattern sets the field of its name.
//
// login runs after that. It authenticates the visitor, overwrites the fields that a visitor must not choose, and returns
// the user, or "" for an anonymous one. A [Refusal] is answered with 401. A nil login admits everyone as anonymous.
//
// With the header Idempotency-Key the call is [Method.CallOnce], and the key is scoped to the route and the user. The key
// of an anonymous visitor must be random, and have at least 20 characters. login must fill in the same values when a
// request is repeated: with a newly drawn routing key, the repeat would take effect again.
//
// An error is answered with {"refusal":CODE,"error":TEXT,"effect":"none"}, where the effect may also be "unknown" or
// "done". A [Refusal] of the method has the status 422, and its whole text. A violated constraint has 409 or 422,
// grid.ErrNotFound 404, a transient error 503, and an unknown outcome 504. A value that does not fit its column or type,
// and an error of [Refuse], have 422 without their text. Any other error is answered with 500, also without it. Where a
// text is hidden, the member "request" has an id under which the log has it.
//
// Writes from the pages of other origins get 403: see [Unit.AllowOrigins]. Route panics as Unit.HTTP does, and if the
// pattern has no method, or a wildcard that names no field.
func (m Method[Request, Response]) Route(u *Unit, pattern string, login func(r *http.Request, request *Request) (user string, err error)) {
	rt, err := jsonroute.New(u.routeConfig(pattern, m.Unit, m.Name, m.Refusals, true), m.From(u), login)
	u.addTypedRoute(pattern, rt, err)
}

// Route serves the service to browsers, as [Method.Route] does a method. A service is not deduplicated: the
// Idempotency-Key only determines its [RequestID]. An error of its handler has the effect "unknown", since nothing is undone.
func (s Service[Request, Response]) Route(u *Unit, pattern string, login func(r *http.Request, request *Request) (user string, err error)) {
	rt, err := jsonroute.New(u.routeConfig(pattern, s.Unit, s.Name, s.Refusals, false), s.From(u), login)
	u.addTypedRoute(pattern, rt, err)
}

// AllowOrigins lets the pages of other origins, such as "https://shop.example", call the routes of [Method.Route] and
// [Service.Route] with the visitor's cookies, and read their answers. Each of those then adds a route for OPTIONS on its
// path. AllowOrigins panics if an origin is malformed, or if the unit has such a route already.
func (u *Unit) AllowOrigins(origins ...string) {
	if err := jsonroute.CheckOrigins(origins); err != nil {
		panic(fmt.Sprintf("processingunit: unit %q: %v", u.name, err))
	}
	u.declare(func() {
		if len(errorWriters(u.instance.routes)) > 0 {
			panic(fmt.Sprintf("processingunit: unit %q has a typed route already: call AllowOrigins before Route", u.name))
		}
		u.origins = append(u.origins, origins...)
	})
}

func (u *Unit) routeConfig(pattern, unit, name string, refusals RefusalSet, method bool) jsonroute.Config {
	ofFunction, ofLogin := refusals.Codes()
	u.mu.Lock()
	defer u.mu.Unlock()
	return jsonroute.Config{
		Pattern: pattern, Unit: unit, Name: name, Origins: u.origins, Strict: u.config.RefuseUnknownFields, Method: method, Report: noteCause,
		Refusals: ofFunction, LoginRefusals: ofLogin,
		Transient: func(err error) bool { return engine.Host(u.Grid()).Dispatcher().TransientCode(err) != "" },
	}
}

func (u *Unit) addTypedRoute(pattern string, rt *jsonroute.Route, err error) {
	if err != nil {
		panic(fmt.Sprintf("processingunit: route %q of unit %q: %v", pattern, u.name, err))
	}
	u.HTTP(pattern, rt)
	preflight, handler := rt.Preflight()
	u.mu.Lock()
	needed := len(u.origins) > 0 && !u.mu.added[part{"route", preflight}]
	u.mu.Unlock()
	if needed {
		u.HTTP(preflight, handler)
	}
}

// withOriginGates checks the origin of a typed route's request before its waiting room does anything, so that a page of an
// allowed origin can read its place, and one of any other takes none.
func withOriginGates(routes []route, gates map[string]httproute.Gate) map[string]httproute.Gate {
	for _, rt := range routes {
		if typed, ok := rt.handler.(*jsonroute.Route); ok {
			room := gates[rt.pattern]
			gates[rt.pattern] = func(w http.ResponseWriter, r *http.Request) bool {
				return typed.Admit(w, r) && (room == nil || room(w, r))
			}
		}
	}
	return gates
}

// errorWriters lets the typed routes answer in JSON also when they are not run.
func errorWriters(routes []route) map[string]httproute.ErrorWriter {
	writers := map[string]httproute.ErrorWriter{}
	for _, rt := range routes {
		if _, ok := rt.handler.(*jsonroute.Route); ok {
			writers[rt.pattern] = jsonroute.WriteError
		}
	}
	return writers
}

// noteCause keeps the cause of an error for the log.
func noteCause(w http.ResponseWriter, request string, cause error) {
	switch w := w.(type) {
	case *routeWriter:
		w.request, w.cause = request, cause
	case interface{ Unwrap() http.ResponseWriter }:
		noteCause(w.Unwrap(), request, cause)
	}
}

// reportRefusal counts a response with a status from 400 to 499, and logs the text that it hides.
func (w *routeWriter) reportRefusal(task *hosting.Task) {
	if task.Count(hosting.Refused); w.cause != nil {
		task.NoteRequest(w.request, "a route has refused a request", "error", w.cause, "status", w.status)
	}
}

// reportFailure counts and logs a response with a status of 500 or more.
func (w *routeWriter) reportFailure(task *hosting.Task) {
	switch {
	case w.cause == nil:
		task.Report(hosting.Failed, "a route has answered with a server error", "status", w.status)
	case w.status == http.StatusServiceUnavailable:
		task.FailTransiently(w.cause)
	default:
		task.ReportRequest(hosting.Failed, w.request, "a route has answered with a server error", "error", w.cause, "status", w.status)
	}
}
