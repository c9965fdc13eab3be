package web

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/network/tracing/porttrace"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

// portName is this port's value for the metric label "door".
const portName = meter.HTTP

// route is one method of one path. The table below and the OpenAPI document
// name the same ones, which a test checks.
type route struct {
	method string
	path   string // {name} is a part that the client chooses
	op     string // in metrics
	// serve answers, or returns an error of which nothing has been written yet.
	serve func(*Server, http.ResponseWriter, *http.Request) error
	// stream exempts from Limits.RequestTimeout what lasts as long as the
	// client wants, or waits as long as it asks for.
	stream bool
}

func routes() []route {
	return []route{
		{"GET", "/healthz", "health", (*Server).healthz, false},
		{"GET", "/readyz", "health", (*Server).readyz, false},
		{"GET", "/primaryz", "health", (*Server).primaryz, false},
		{"GET", "/metrics", "metrics", (*Server).publishMetrics, false},
		{"GET", "/openapi.json", "describe", (*Server).openapi, false},
		{"GET", "/v1/errors", "describe", (*Server).listErrors, false},
		{"GET", "/v1/errors/{code}", "describe", (*Server).explainError, false},

		{"GET", "/v1/whoami", "describe", (*Server).whoami, false},
		{"GET", "/v1/status", "inspect", inspect("status"), false},
		{"GET", "/v1/members", "inspect", inspect("members"), false},
		{"GET", "/v1/partitions", "inspect", inspect("partitions"), false},
		{"GET", "/v1/pump", "inspect", inspect("pump"), false},
		{"GET", "/v1/sinks", "inspect", inspect("sinks"), false},
		{"GET", "/v1/subscriptions", "inspect", (*Server).listSubscriptions, false},
		{"GET", "/v1/overview", "inspect", (*Server).overview, false},
		{"GET", "/v1/history", "inspect", since("history", "points"), false},
		{"GET", "/v1/events", "inspect", since("events", "events"), false},
		{"GET", "/v1/story", "inspect", (*Server).tellStory, false},
		{"GET", "/v1/profiles/{kind}", "profile", (*Server).takeProfile, true},

		{"POST", "/v1/sinks", "sink", requireSecuredGrid((*Server).addSink), false},
		{"PATCH", "/v1/sinks/{sink}", "sink", requireSecuredGrid((*Server).alterSink), false},
		{"DELETE", "/v1/sinks/{sink}", "sink", requireSecuredGrid(onSink((*grid.Grid).RemoveSink)), false},
		{"POST", "/v1/sinks/{sink}/resync", "sink", requireSecuredGrid(onSink((*grid.Grid).ResyncSink)), false},
		{"POST", "/v1/sinks/{sink}/pause", "sink", setPaused(true), false},
		{"POST", "/v1/sinks/{sink}/resume", "sink", setPaused(false), false},
		{"POST", "/v1/sinks/{sink}/flush", "sink", onSink((*grid.Grid).FlushSink), false},
		{"GET", "/v1/sinks/{sink}/letters", "sink", (*Server).listLetters, false},
		{"POST", "/v1/sinks/{sink}/letters/{letter}/replay", "sink", onLetter((*grid.Grid).ReplayDeadLetter), false},
		{"DELETE", "/v1/sinks/{sink}/letters/{letter}", "sink", onLetter((*grid.Grid).DropDeadLetter), false},

		{"GET", "/v1/scale", "inspect", (*Server).scaleStatus, false},
		{"PATCH", "/v1/scale", "scale", (*Server).setScale, false},
		{"POST", "/v1/members/{member}/drain", "scale", onMember(manage.Drain), false},
		{"POST", "/v1/members/{member}/undrain", "scale", onMember(manage.Undrain), false},
		{"POST", "/v1/members/{member}/drain-leaders", "scale", onMember(manage.DrainLeaders), false},
		{"POST", "/v1/members/{member}/undrain-leaders", "scale", onMember(manage.UndrainLeaders), false},
		{"POST", "/v1/members/{member}/leave", "scale", onMember(manage.Leave), false},
		{"POST", "/v1/members/{member}/lost", "scale", onMember(manage.Lost), false},
		{"DELETE", "/v1/members/{member}", "scale", onMember(manage.Remove), false},
		{"POST", "/v1/partitions/{partition}/move", "scale", (*Server).movePartition, false},
		{"DELETE", "/v1/partitions/{partition}/move", "scale", (*Server).cancelMove, false},

		{"GET", "/v1/spaces", "spaces", (*Server).listSpaces, false},
		{"POST", "/v1/spaces", "space_create", (*Server).createSpace, false},
		{"GET", "/v1/spaces/{space}", "space_describe", (*Server).describeSpace, false},
		{"PATCH", "/v1/spaces/{space}", "space_alter", (*Server).alterSpace, false},
		{"DELETE", "/v1/spaces/{space}", "space_drop", (*Server).dropSpace, false},

		{"POST", "/v1/spaces/{space}/entries", "write", (*Server).writeEntries, false},
		{"GET", "/v1/spaces/{space}/entries", "read", withKeyQuery((*Server).readEntry), false},
		{"PUT", "/v1/spaces/{space}/entries", "write", withKeyQuery((*Server).writeEntry), false},
		{"PATCH", "/v1/spaces/{space}/entries", "change", withKeyQuery((*Server).changeEntry), false},
		{"DELETE", "/v1/spaces/{space}/entries", "take", withKeyQuery((*Server).deleteEntry), false},
		{"GET", "/v1/spaces/{space}/entries/{key}", "read", (*Server).readEntry, false},
		{"PUT", "/v1/spaces/{space}/entries/{key}", "write", (*Server).writeEntry, false},
		{"PATCH", "/v1/spaces/{space}/entries/{key}", "change", (*Server).changeEntry, false},
		{"DELETE", "/v1/spaces/{space}/entries/{key}", "take", (*Server).deleteEntry, false},
		{"GET", "/v1/spaces/{space}/elements", "read", withKeyQuery((*Server).readElements), false},
		{"GET", "/v1/spaces/{space}/elements/{key}", "read", (*Server).readElements, false},

		{"GET", "/v1/spaces/{space}/page", "query", (*Server).browse, false},
		{"POST", "/v1/spaces/{space}/read", "read_match", (*Server).readMatch, true},
		{"POST", "/v1/spaces/{space}/take", "take_match", (*Server).takeMatch, true},
		{"POST", "/v1/spaces/{space}/query", "query", (*Server).query, true},
		{"POST", "/v1/spaces/{space}/claim", "claim", (*Server).claimEntries, true},
		{"POST", "/v1/spaces/{space}/ack", "ack", (*Server).ack, false},
		{"POST", "/v1/spaces/{space}/nack", "nack", (*Server).nack, false},
		{"POST", "/v1/spaces/{space}/extend", "extend", (*Server).extend, false},
		{"POST", "/v1/spaces/{space}/change", "change_match", (*Server).changeMatch, false},
		{"POST", "/v1/spaces/{space}/aggregate", "aggregate", (*Server).aggregate, false},
		{"POST", "/v1/spaces/{space}/explain", "explain", (*Server).explain, false},

		{"GET", "/v1/locks/{name}", "holders", (*Server).lockHolders, true},
		{"POST", "/v1/locks/{name}", "lock", (*Server).lock, true},
		{"POST", "/v1/locks/{name}/renew", "renew", (*Server).renewLock, false},
		{"POST", "/v1/locks/{name}/unlock", "unlock", (*Server).unlock, false},
		{"POST", "/v1/rates/{name}", "allow", (*Server).allow, false},
		{"GET", "/v1/spaces/{space}/hot-keys", "inspect", (*Server).hotKeys, false},
		{"GET", "/v1/spaces/{space}/jobs", "jobs", (*Server).listJobs, false},
		{"POST", "/v1/spaces/{space}/jobs/retry", "jobs", (*Server).retryJobs, false},
		{"POST", "/v1/spaces/{space}/jobs/cancel", "jobs", (*Server).cancelJobs, false},
		{"POST", "/v1/spaces/{space}/jobs/reschedule", "jobs", (*Server).rescheduleJob, false},
		{"POST", "/v1/schedules/{unit}/{schedule}/run", "jobs", (*Server).runSchedule, false},
		{"DELETE", "/v1/schedules/{unit}/{schedule}", "jobs", (*Server).forgetSchedule, false},

		{"GET", "/v1/units", "inspect", (*Server).listUnits, false},
		{"GET", "/v1/units/{unit}/load", "inspect", (*Server).unitLoad, false},
		{"GET", "/v1/rooms", "inspect", (*Server).listRooms, false},
		{"PATCH", "/v1/rooms/{unit}/{room}", "room", (*Server).setRoom, false},
		{"POST", "/v1/units/{unit}/{handler}", "invoke", (*Server).invoke, false},
		{"POST", "/v1/channels/{channel}", "publish", (*Server).publish, false},
		{"GET", "/v1/changes", "changes", (*Server).changes, true},
		{"POST", "/v1/changes", "changes", (*Server).changes, true},
		{"GET", "/v1/ws", "subscribe", (*Server).websocket, true},
	}
}

// routed builds the handler of all routes. Methods are told apart after addresses, so
// that refusals are problems like any other.
func (s *Server) routed() http.Handler {
	places := newRouteTree(routes())
	others := fallbackHandler(s.config.Fallback)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at := places.find(r)
		if at == nil {
			others.ServeHTTP(w, r)
			return
		}
		r.Pattern = at.pattern // for handlers around this one, as http.ServeMux does
		if s.guard.isPreflight(r) {
			answerPreflight(w, r, at.allow)
			return
		}
		method := r.Method
		if method == http.MethodHead {
			method = http.MethodGet
		}
		rt, ok := at.methods[method]
		if !ok {
			w.Header().Set("Allow", at.allow)
			problem(codeMethod, r.Method+" is not possible here").write(w)
			return
		}
		s.run(rt, w, r)
	})
}

func allowHeader(methods map[string]route) string {
	var names []string
	for m := range methods {
		names = append(names, m)
		if m == http.MethodGet {
			names = append(names, http.MethodHead)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// run answers one request of a route and counts it.
func (s *Server) run(rt route, w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	ctx, span := porttrace.Start(r, rt.path, rt.startsTraces())
	defer span.End()
	ctx = hosting.WithOptions(ctx, hosting.Options{Uncounted: true})
	if !rt.stream {
		var cancel context.CancelFunc
		ctx, cancel = s.withTimeout(ctx, s.limits.RequestTimeout)
		defer cancel()
		// A recorder in a test has no deadlines; a connection always has.
		_ = http.NewResponseController(w).SetWriteDeadline(began.Add(s.limits.RequestTimeout + s.limits.BodyTimeout))
	}
	r = r.WithContext(ctx)
	r.Body = http.MaxBytesReader(w, r.Body, s.limits.BodyBytes)
	w = span.Observe(w)
	r, err := s.authorize(&rt, r)
	if err == nil {
		err = checkBody(w, r)
	}
	if err == nil {
		err = s.serveAdmitted(&rt, w, r, began)
		s.audit(&rt, r, err)
	}
	result := resultOK
	if err != nil && !errors.Is(err, errAnswered) {
		p := problemOf(err)
		result = strings.ToLower(p.Name)
		if p.Code == codeInternal.ID {
			s.log.Error("request failed", "method", r.Method, "path", rt.path, "error", err)
		}
		challenge(w, r, p)
		p.write(w)
	}
	took := time.Since(began)
	s.metrics.Observe(Observation{Door: portName, Op: rt.op, Result: result, Took: took})
	if s.monitor != nil {
		s.monitor.Requests.Op(portName, rt.op).Add(1, result, took)
	}
}

// errAnswered ends a request whose answer has begun and cannot become a problem.
var errAnswered = errors.New("web: the answer has begun")
