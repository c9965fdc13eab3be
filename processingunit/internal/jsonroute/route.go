package jsonroute

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"strconv"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// responseBytes is the first capacity of a response, which most do not outgrow.
const responseBytes = 256

// Config is the part of a route that does not depend on its types.
type Config struct {
	Pattern string // of http.ServeMux, with a method
	// Unit and Name are those of the function.
	Unit, Name string
	Origins    []string // the other origins whose pages may call it
	Strict     bool     // unknown fields are refused
	// Method says that the function is a transaction with a routing key, and not a service.
	Method bool
	// Refusals are the codes that the function declares, and LoginRefusals those of its logins. Either is nil if none are declared.
	Refusals, LoginRefusals []string
	// Transient reports whether an error of the grid is worth a retry.
	Transient func(error) bool
	// Report gets the cause that a response hides, and the id that it has instead, before it is written.
	Report func(w http.ResponseWriter, request string, cause error)
}

// Function is what a route calls.
type Function[Request, Response any] interface {
	Call(ctx context.Context, request Request) (Response, error)
	CallOnce(ctx context.Context, id string, request Request) (Response, error)
}

// Route is the http.Handler of one pattern. It is immutable.
type Route struct {
	config  Config
	pattern pattern
	origins *originPolicy
	// keyField is the stored name of a method's routing key.
	keyField          string
	request, response reflect.Type
	hasLogin          bool
	// run serves a request up to the function's response. With lookup, it only asks for a recorded one.
	run func(w http.ResponseWriter, r *http.Request, lookup bool) (any, *problem)
}

// New returns a route. login may be nil. It fails if the pattern has no method, if a wildcard names no field of Request,
// or if a method's Request has no routing key.
func New[Request, Response any](c Config, f Function[Request, Response], login func(*http.Request, *Request) (string, error)) (*Route, error) {
	rt, err := newRoute(c, reflect.TypeFor[Request]())
	if err != nil {
		return nil, err
	}
	rt.response, rt.hasLogin = reflect.TypeFor[Response](), login != nil
	rt.run = func(w http.ResponseWriter, r *http.Request, lookup bool) (any, *problem) {
		var request Request
		if p := rt.decode(w, r, &request); p != nil {
			return nil, p
		}
		var user string
		if login != nil {
			var err error
			if user, err = login(r, &request); err != nil {
				return nil, rt.identify(rt.problemOfLogin(err), &request)
			}
		}
		id, p := rt.prepareCall(r, user, &request)
		if p != nil {
			return nil, p
		}
		if lookup {
			id = hosting.LookupID(id)
		}
		response, err := call(r.Context(), f, id, request)
		if err != nil {
			p := rt.identify(rt.problemOfCall(err, &request, id != ""), &request)
			p.recorded = lookup && rt.isRecorded(err)
			return nil, p
		}
		return response, nil
	}
	return rt, nil
}

func newRoute(c Config, request reflect.Type) (_ *Route, err error) {
	rt := &Route{config: c, request: request}
	if rt.pattern, err = parsePattern(c.Pattern); err != nil {
		return nil, err
	}
	for _, name := range rt.pattern.wildcards {
		if !gocodec.HasField(request, name) {
			return nil, fmt.Errorf("%s has no field for the wildcard {%s}: name it as in the field's grid tag", request, name)
		}
	}
	if c.Method {
		if _, err := gocodec.RoutingKey(reflect.New(request).Interface(), grid.Key); err != nil {
			return nil, err
		}
		rt.keyField = gocodec.RoutingName(request, grid.Key)
	}
	rt.origins, err = newOriginPolicy(c.Origins)
	return rt, err
}

func call[Request, Response any](ctx context.Context, f Function[Request, Response], id string, request Request) (Response, error) {
	if id == "" {
		return f.Call(ctx, request)
	}
	return f.CallOnce(ctx, id, request)
}

// identify gives a problem the id of its request, if it hides a cause. One of overload needs none, and must stay cheap.
func (rt *Route) identify(p *problem, request any) *problem {
	if p.cause == nil || p.status == http.StatusServiceUnavailable {
		return p
	}
	var key []byte
	if rt.config.Method {
		key, _ = gocodec.RoutingKey(request, grid.Key) // after an error no function has run, so any id will do
	}
	body, _ := grid.Marshal(request)
	p.Request = errcode.RequestID(rt.config.Unit, rt.config.Name, key, body)
	return p
}

// ServeHTTP serves a request that [Route.Admit] has let through, in this process or another.
func (rt *Route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response, p := rt.run(w, r, false)
	if p != nil && p.ofApplication {
		rt.checkDeclared(r.Context(), p)
	}
	rt.answer(w, response, p)
}

// answer writes the response, unless there is a problem.
func (rt *Route) answer(w http.ResponseWriter, response any, p *problem) {
	if p == nil {
		body, err := gocodec.AppendPlainJSON(make([]byte, 0, responseBytes), response)
		if err == nil {
			write(w, http.StatusOK, body)
			return
		}
		p = failed(effectDone, fmt.Errorf("the response has no JSON: %w", err))
		p.Request = errcode.RequestID(rt.config.Unit, rt.config.Name, nil, []byte(err.Error()))
	}
	if p.cause != nil {
		rt.config.Report(w, p.Request, p.cause)
	}
	writeProblem(w, p)
}

// WriteError is every route's httproute.ErrorWriter.
func WriteError(w http.ResponseWriter, r *http.Request, status int, text string) {
	p := malformed("", text)
	switch status {
	case http.StatusServiceUnavailable:
		p = unavailable(effectNone, nil)
	case http.StatusInternalServerError:
		p = failed(effectUnknown, nil)
	case http.StatusBadGateway:
		p = indeterminate(r.Header.Get(keyHeader) != "", nil)
	}
	p.status = status
	writeProblem(w, p)
}

func writeProblem(w http.ResponseWriter, p *problem) {
	if p.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	write(w, p.status, p.json())
}

func write(w http.ResponseWriter, status int, body []byte) {
	body = append(body, '\n')
	h := w.Header()
	h["Content-Type"] = []string{typeJSON}
	h["Content-Length"] = []string{strconv.Itoa(len(body))}
	h["Cache-Control"] = []string{"no-store"}
	h["X-Content-Type-Options"] = []string{"nosniff"}
	w.WriteHeader(status)
	_, _ = w.Write(body) // a client that has gone needs no answer
}
