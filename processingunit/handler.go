package processingunit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Handle adds a handler that is called by name, with the routing key passed separately: see [Call].
// A [Method] does the same with types that the handler and its callers share. The request and the
// response are structs or plain values, sent as msgpack under the names in their grid tags.
//
// A write that uses the handler's context but bypasses its transaction is executed, and the first
// one is logged as a warning: see Config.RefuseOutsideWrites.
func Handle[Request, Response any](u *Unit, name string, serve func(context.Context, *grid.Txn, Request) (Response, error)) {
	u.add("handler", name, func() {
		u.handlers[name] = namedHandler[Request, Response]{typedHandler[Request, Response]{u, u.config.Timeout, serve, false}}
		u.signatures = append(u.signatures, signatureOf[Request, Response](name, catalog.Method))
		u.mu.untimed = u.config.Timeout == 0
	})
}

// typedHandler is a handler whose request and response have Go types.
type typedHandler[Request, Response any] struct {
	unit    *Unit
	timeout time.Duration
	serve   func(context.Context, *grid.Txn, Request) (Response, error)
	across  bool // it was added with HandleAcross
}

// Bounds implements hosting.Bounded.
func (h typedHandler[Request, Response]) Bounds() hosting.Bounds {
	b := hosting.Bounds{Slots: h.unit.slots, Timeout: h.timeout, Remember: h.unit.config.Remember, RefuseWrites: true, Across: h.across}
	if len(h.unit.instance.rooms) > 0 {
		b.Identity = h.unit.instance.withoutTickets
	}
	return b
}

// namedHandler is a handler added by Handle. Its unit's Config decides whether it may write outside
// its transaction.
type namedHandler[Request, Response any] struct {
	typedHandler[Request, Response]
}

// Bounds implements hosting.Bounded.
func (h namedHandler[Request, Response]) Bounds() hosting.Bounds {
	b := h.typedHandler.Bounds()
	b.RefuseWrites = h.unit.config.RefuseOutsideWrites
	return b
}

// Serve implements grid.Handler.
func (h typedHandler[Request, Response]) Serve(ctx context.Context, tx *grid.Txn, body []byte) ([]byte, error) {
	if err := h.unit.begin(); err != nil {
		return nil, err
	}
	defer h.unit.mu.running.Done()
	var request Request
	if err := h.unit.decode(body, &request); err != nil {
		return nil, err
	}
	response, err := h.serve(ctx, tx, request)
	if err != nil {
		return nil, err
	}
	if body, err = grid.Marshal(response); err != nil {
		return nil, unsentResponse(err)
	}
	return body, nil
}

// unsentResponse is the error of a call whose response cannot be encoded. It does not wrap err, since the request is not at fault.
func unsentResponse(err error) error {
	if e, ok := errors.AsType[*space.Error](err); ok && e.Code == space.CodeTooLarge {
		return fmt.Errorf("the response cannot be sent: too large: %s (its transaction has had no effect; return less, such as one page)", e.Detail)
	}
	return fmt.Errorf("the response cannot be sent: %s", err.Error())
}

// begin admits one request, unless Drain was called after the member looked up the handler. The
// caller then gets the same error as it would a moment later.
func (u *Unit) begin() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.state == Draining {
		return grid.ErrUnknownHandler
	}
	u.mu.running.Add(1)
	return nil
}

// Refusal returns a sentinel error that a handler and its callers share:
//
//	var ErrSoldOut = processingunit.Refusal("sold-out")
//
// The handler returns it, optionally wrapped with details. Go callers test for it with errors.Is,
// and other clients receive the code. Refusal panics unless the code is a lower-case letter
// followed by at most 63 lower-case letters, digits and hyphens.
func Refusal(code string) error {
	if !errcode.IsValid(code) {
		panic(fmt.Sprintf("processingunit: %q is no code of a refusal, as sold-out is", code))
	}
	return &grid.HandlerError{Code: code, Message: code}
}

// Refuse returns an error with which a handler rejects a request. The caller receives it as a
// *grid.HandlerError, and nothing has changed. A typed route answers it with 422 and the code "refused", without its text.
func Refuse(format string, args ...any) error {
	return &grid.HandlerError{Message: fmt.Sprintf(format, args...)}
}

// Call sends a request to a unit's handler, routed by key (a string, []byte or an
// integer), and returns its response. It blocks until the outcome is known or ctx
// ends. Errors are those of grid.Grid.Call.
func Call[Response any](ctx context.Context, g *grid.Grid, unit, handler string, key, request any) (Response, error) {
	var response Response
	k, err := grid.Key(key)
	if err != nil {
		return response, err
	}
	body, err := grid.Marshal(request)
	if err != nil {
		return response, err
	}
	b, err := g.Call(ctx, unit, handler, k, body)
	if err != nil {
		return response, err
	}
	err = grid.Unmarshal(b, &response)
	return response, err
}
