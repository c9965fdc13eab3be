package processingunit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Method names a handler and the types of its request and response. Declare it once, in a package
// that the unit and its callers share.
//
// Request must be a struct. Its field with the tag option routing, or else the one with key, is the
// routing key. Calls with the same one queue together and share their commits, so choose what most of them contend for:
//
//	type Hold struct {
//		Show  string `grid:"show,routing"`
//		Buyer string `grid:"buyer"`
//	}
//
// Callers in other languages may leave the key out, and the member then takes it from that field. The HTTP port
// describes both types in /openapi.json, and [Unit.OpenAPI] does so for its routes.
type Method[Request, Response any] struct {
	Unit, Name string
	// Refusals are those that its handler returns. They are optional, and only describe it to other languages.
	Refusals RefusalSet
}

// inHandler marks the context of a method's handler.
type inHandler struct{}

// methodHandler is the handler of a Method, which workers may run.
type methodHandler[Request, Response any] struct {
	typedHandler[Request, Response]
}

// Bounds implements hosting.Bounded.
func (h methodHandler[Request, Response]) Bounds() hosting.Bounds {
	b := h.typedHandler.Bounds()
	b.Workers = h.unit.methods
	return b
}

// Handle adds the method's handler to its unit. serve runs as one serializable transaction, which may
// read, write and search any space, and takes effect exactly once. It may be run
// several times, so it must have no side effects except through tx. Any error rejects the request
// without effect. A transient error of the grid, such as grid.ErrLoading, reaches the caller as
// grid.ErrUnavailable, and any other as a *grid.HandlerError. Handle panics if u's name is not m.Unit, or
// if Request has no routing or key field.
func (m Method[Request, Response]) Handle(u *Unit, serve func(ctx context.Context, tx *grid.Tx, request Request) (Response, error)) {
	m.handle(u, serve, false)
}

// HandleAcross is another name for Handle. The two differ only in that its handler ignores
// grid.Tx.AllowPartialQuery, and reaches all partitions also in a grid below level 18.
func (m Method[Request, Response]) HandleAcross(u *Unit, serve func(ctx context.Context, tx *grid.Tx, request Request) (Response, error)) {
	m.handle(u, serve, true)
}

func (m Method[Request, Response]) handle(u *Unit, serve func(context.Context, *grid.Tx, Request) (Response, error), across bool) {
	if m.Unit != u.name {
		panic(fmt.Sprintf("processingunit: method %q of unit %q is added to unit %q", m.Name, m.Unit, u.name))
	}
	if _, err := keyOf(new(Request)); err != nil {
		panic(fmt.Sprintf("processingunit: method %q: %v", m.Name, err))
	}
	h := typedHandler[Request, Response]{u, cmp.Or(u.config.Timeout, defaultTimeout), func(ctx context.Context, tx *grid.Txn, r Request) (Response, error) {
		// Other clients send the key separately. With a wrong key, success would depend on how keys
		// happen to map to partitions, and deduplication would see a different request.
		if key, err := keyOf(&r); err != nil || !bytes.Equal(key, tx.Key()) {
			var none Response
			return none, Refuse("malformed request: it is routed by %q, but the key of the call is %q", key, tx.Key())
		}
		return serve(context.WithValue(ctx, inHandler{}, true), tx.Tx, r)
	}, across}
	u.add("handler", m.Name, func() {
		u.handlers[m.Name] = methodHandler[Request, Response]{h}
		u.signatures = append(u.signatures, methodSignature[Request, Response](u, m.Name).refusing(m.Refusals))
	})
}

// Call sends a request and returns the response. It blocks until the outcome is known or ctx ends
// (10 seconds if it has no deadline). Errors are those of grid.Grid.Call. Calling it with the
// context of a method's handler is grid.ErrInvalid, because that would be a side effect outside the
// transaction and could deadlock.
func (m Method[Request, Response]) Call(ctx context.Context, g *grid.Grid, request Request) (Response, error) {
	return m.call(ctx, &request, func(key, body []byte) ([]byte, error) { return g.Call(ctx, m.Unit, m.Name, key, body) })
}

// CallOnce is Call with an idempotency key. Any process may resend the request: of all calls with
// the same id, one takes effect and the others get its outcome. See grid.Grid.CallOnce.
func (m Method[Request, Response]) CallOnce(ctx context.Context, g *grid.Grid, id string, request Request) (Response, error) {
	return m.call(ctx, &request, func(key, body []byte) ([]byte, error) { return g.CallOnce(ctx, id, m.Unit, m.Name, key, body) })
}

func (m Method[Request, Response]) call(ctx context.Context, request *Request, send func(key, body []byte) ([]byte, error)) (response Response, err error) {
	if ctx.Value(inHandler{}) != nil {
		return response, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("a handler calls method %q", m.Name), Hint: "write a job that makes the call"}
	}
	key, err := keyOf(request)
	if err != nil {
		return response, err
	}
	began := time.Now()
	response, err = gocodec.Exchange[Response](request, func(body []byte) ([]byte, error) { return send(key, body) })
	room.ObserveCall(ctx, m.Name, began, err)
	hosting.TaskOf(ctx).CountMethodWait(time.Since(began))
	return response, err
}

// keyOf returns the key that a request is routed by.
func keyOf[Request any](request *Request) ([]byte, error) {
	return gocodec.RoutingKey(request, grid.Key)
}
