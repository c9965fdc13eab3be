package client

import (
	"context"

	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// Method names a handler of a processing unit, and the types of its request and response. Request is a
// struct whose field with the tag option routing, or else key, selects the partition.
//
// It converts to the processingunit.Method with the same types, so a package that a unit shares with its
// callers can declare it without importing package grid.
type Method[Request, Response any] struct {
	Unit, Name string
	// Refusals are those that its handler returns. They are optional, and only describe it to other languages.
	Refusals RefusalSet
}

// Call sends a request and returns the response: see [Grid.Call].
func (m Method[Request, Response]) Call(ctx context.Context, g *Grid, request Request) (Response, error) {
	return m.call(&request, func(key, body []byte) ([]byte, error) { return g.Call(ctx, m.Unit, m.Name, key, body) })
}

// CallOnce is Call with an idempotency key: see [Grid.CallOnce].
func (m Method[Request, Response]) CallOnce(ctx context.Context, g *Grid, id string, request Request) (Response, error) {
	return m.call(&request, func(key, body []byte) ([]byte, error) { return g.CallOnce(ctx, id, m.Unit, m.Name, key, body) })
}

func (m Method[Request, Response]) call(request *Request, send func(key, body []byte) ([]byte, error)) (response Response, err error) {
	key, err := gocodec.RoutingKey(request, Key)
	if err != nil {
		return response, err
	}
	return gocodec.Exchange[Response](request, func(body []byte) ([]byte, error) { return send(key, body) })
}

// Service names a handler that runs on any instance of its unit, and the types of its request and
// response. It converts to the processingunit.Service with the same types.
type Service[Request, Response any] struct {
	Unit, Name string
	// Idempotent says that running a call twice does no harm. A call whose instance fails is then retried
	// on another. Otherwise a call runs at most once, and its caller gets ErrIndeterminate.
	Idempotent bool
	// Refusals are those that its handler returns. They are optional, and only describe it to other languages.
	Refusals RefusalSet
}

// Call sends a request and returns the response: see [Grid.Call].
func (s Service[Request, Response]) Call(ctx context.Context, g *Grid, request Request) (Response, error) {
	return gocodec.Exchange[Response](&request, func(body []byte) ([]byte, error) {
		return g.Call(s.context(ctx), s.Unit, s.Name, nil, body)
	})
}

// CallOnce is Call with a request id of 1 to 1,024 bytes, which the service gets from
// processingunit.RequestID. The service runs again if the request is resent.
func (s Service[Request, Response]) CallOnce(ctx context.Context, g *Grid, id string, request Request) (Response, error) {
	return gocodec.Exchange[Response](&request, func(body []byte) ([]byte, error) {
		return g.CallOnce(s.context(ctx), id, s.Unit, s.Name, nil, body)
	})
}

func (s Service[Request, Response]) context(ctx context.Context) context.Context {
	if s.Idempotent {
		return dispatch.WithIdempotent(ctx)
	}
	return ctx
}

// Call sends an encoded request to a unit's handler on the leader of the key's partition, and returns the
// response. It blocks until the outcome is known or ctx ends (10 seconds if it has no deadline). The
// handler's transaction takes effect exactly once. If the handler rejects the request, the error is a
// *HandlerError. With an empty key it calls a service.
func (g *Grid) Call(ctx context.Context, unit, handler string, key, request []byte) ([]byte, error) {
	if len(key) == 0 {
		return g.callService(ctx, "", unit, handler, request)
	}
	return g.handle.Call(ctx, unit, handler, key, request)
}

// CallOnce is [Grid.Call] with an idempotency key of 1 to 4096 bytes. Of all calls with the same unit,
// handler, key and id, one takes effect and the others get its outcome, for an hour by default. It is
// therefore safe to retry after ErrIndeterminate.
func (g *Grid) CallOnce(ctx context.Context, id, unit, handler string, key, request []byte) ([]byte, error) {
	if len(key) == 0 && id != "" {
		return g.callService(ctx, id, unit, handler, request)
	}
	return g.handle.CallOnce(ctx, id, unit, handler, key, request)
}

func (g *Grid) callService(ctx context.Context, id, unit, name string, request []byte) ([]byte, error) {
	g.remote.KeepCurrent() // so that new members get calls too
	return g.dispatcher.Call(ctx, unit, name, id, request)
}
