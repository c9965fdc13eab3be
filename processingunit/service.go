package processingunit

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Service names a handler that runs on any instance of its unit, member or worker, and the types of its
// request and response. Declare it once, in a package that the unit and its callers share.
//
// Unlike a [Method], it is not a transaction and has no routing key. It may read views, write eventual
// spaces, call methods, use grid.Grid.Transact and call other systems. An error undoes none of that.
// Services need a grid at level 9.
type Service[Request, Response any] struct {
	Unit, Name string
	// Idempotent says that running a call twice does no harm. A call whose instance fails is then retried
	// on another. Otherwise a call runs at most once, and its caller gets grid.ErrIndeterminate.
	Idempotent bool
	// Refusals are those that its handler returns. They are optional, and only describe it to other languages.
	Refusals RefusalSet
}

// Handle adds the service's handler to its unit. It panics if u's name is not s.Unit.
//
// The context of serve ends after Config.Timeout, or when the caller gives up. The response is held back
// until a second process has the call's writes to eventual spaces, for at most 100 ms. Request and
// response have at most 1 MiB each.
func (s Service[Request, Response]) Handle(u *Unit, serve func(ctx context.Context, request Request) (Response, error)) {
	if s.Unit != u.name || s.Name == "" || max(len(s.Unit), len(s.Name)) > dispatch.MaxNameBytes {
		panic(fmt.Sprintf("processingunit: service %q of unit %q is added to unit %q, or a name is empty or too long", s.Name, s.Unit, u.name))
	}
	code := func(ctx context.Context, body []byte) ([]byte, error) {
		var request Request
		if err := u.decode(body, &request); err != nil {
			return nil, err
		}
		response, err := serve(ctx, request)
		if err != nil {
			return nil, err
		}
		if body, err = grid.Marshal(response); err != nil {
			return nil, fmt.Errorf("the service has run, but its response cannot be sent: %v", err) //nolint:errorlint // the request is not at fault
		}
		return body, nil
	}
	u.add("handler", s.Name, func() {
		u.instance.services = append(u.instance.services, service{s.Name, s.Idempotent, code})
		u.signatures = append(u.signatures, signatureOf[Request, Response](s.Name, catalog.Service).refusing(s.Refusals))
	})
}

// Call sends a request to a member, which passes it to the instance with the least load. It blocks until
// the outcome is known or ctx ends (10 seconds if it has no deadline). The errors are:
//
//   - a *grid.HandlerError if the handler returned an error or panicked;
//   - grid.ErrUnavailable if it is safe to retry, as when the unit's queue is full, or when an Idempotent
//     service has returned a transient error of the grid;
//   - grid.ErrServiceInterrupted, a *grid.HandlerError, if another service has returned such an error;
//   - grid.ErrIndeterminate if the call may have taken effect: its instance failed, or it timed out;
//   - grid.ErrUnknownHandler if no instance has the service;
//   - grid.ErrInvalid if ctx is that of a method's handler.
func (s Service[Request, Response]) Call(ctx context.Context, g *grid.Grid, request Request) (Response, error) {
	return s.call(ctx, request, func(ctx context.Context, body []byte) ([]byte, error) { return g.Call(ctx, s.Unit, s.Name, nil, body) })
}

// CallOnce is Call with a request id of 1 to 1,024 bytes, which the handler gets from [RequestID]. The
// handler runs again if the request is resent. What it does through Method.CallOnce with that id takes
// effect once.
func (s Service[Request, Response]) CallOnce(ctx context.Context, g *grid.Grid, id string, request Request) (Response, error) {
	return s.call(ctx, request, func(ctx context.Context, body []byte) ([]byte, error) {
		return g.CallOnce(ctx, id, s.Unit, s.Name, nil, body)
	})
}

func (s Service[Request, Response]) call(ctx context.Context, request Request, send func(context.Context, []byte) ([]byte, error)) (response Response, err error) {
	if s.Idempotent {
		ctx = dispatch.WithIdempotent(ctx)
	}
	return gocodec.Exchange[Response](&request, func(body []byte) ([]byte, error) { return send(ctx, body) })
}

// RequestID returns the id of the call that a service or a route is serving, or "" for any other context.
// It is the same on every instance that the call is retried on, so pass it to Method.CallOnce for what
// must happen once.
//
// It is derived from the id of CallOnce or the header Idempotency-Key, and generated if the caller gave
// none. In a secured grid, a service's id begins with the name of the calling user.
func RequestID(ctx context.Context) string { return dispatch.RequestID(ctx) }

// service is a Service without its types.
type service struct {
	name       string
	idempotent bool
	code       func(context.Context, []byte) ([]byte, error)
}

// serve runs one call, and records its outcome in task.
func (s *service) serve(ctx context.Context, host *hosting.Host, unit string, task *hosting.Task, request []byte) (reply dispatch.Reply) {
	begun, result := task.Begin(), hosting.Panicked
	var err error
	inTime := context.AfterFunc(ctx, func() {
		if task.Abandon(); errors.Is(context.Cause(ctx), dispatch.ErrTimeout) {
			task.ReportRequest(hosting.TimedOut, errcode.RequestID(unit, s.name, nil, request), "a service has run out of time and is abandoned")
		}
	})
	defer func() {
		if r := recover(); r != nil {
			task.Log(hosting.Panicked, "a service has panicked", "panic", r, "stack", string(debug.Stack()), "request", errcode.RequestID(unit, s.name, nil, request))
			reply = dispatch.Reply{Status: dispatch.Refused, Code: errcode.Panic, Body: fmt.Appendf(nil, "%s has panicked: %v (the log of its instance has the stack)", task, r)}
		}
		abandoned := !inTime()
		switch task.End(begun, abandoned); {
		case abandoned:
		case result == hosting.Failed:
			_, shown := host.EncodeError(err)
			task.FailCall(errcode.RequestID(unit, s.name, nil, request), err, shown)
		case result == hosting.Transient:
			task.FailTransiently(err)
		default:
			task.Count(result)
		}
	}()
	run := &hosting.ServiceRun{Context: ctx, Task: task}
	response, err := s.code(run, request)
	if err == nil {
		result = hosting.OK
		return dispatch.Reply{Body: response}
	}
	result, reply = hosting.Failed, dispatch.Reply{Status: dispatch.Refused, Body: []byte(err.Error())}
	transient := host.Dispatcher().TransientCode(err)
	switch _, refused := errors.AsType[*grid.HandlerError](err); {
	case errors.Is(err, grid.ErrIndeterminate):
		reply.Status = dispatch.Indeterminate
	case transient != "" && s.idempotent:
		result, reply.Status, reply.Code = hosting.Transient, dispatch.Unavailable, transient
	case transient != "": // it may have had effects before, which a caller's retry of ErrUnavailable would repeat
		result, reply.Code = hosting.Transient, dispatch.CodeInterrupted
		reply.Body = append(reply.Body, " (the service was interrupted, and what it did before is not undone: retry after a pause if that may be repeated)"...)
	default:
		if result = hosting.Refused; !refused {
			result, err = hosting.Failed, run.Last.Explain(err)
		}
		code, message := host.EncodeError(err)
		reply.Code, reply.Body = code, []byte(message)
	}
	return reply
}
