// Package unitcall makes the calls of handlers that come without Go types: those of the ports and of the command line.
// It derives the key of a method from its request, and names the nearest handler when one is unknown.
package unitcall

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// UnknownError is a grid.ErrUnknownHandler with advice.
type UnknownError struct {
	advice string
	cause  error
}

func (e *UnknownError) Error() string {
	return "grid: no such unit or handler, so nothing was run: " + e.advice
}

func (e *UnknownError) Unwrap() error { return e.cause }

// Call is a call of a method, a service or a scatter.
type Call struct {
	Unit, Handler string
	Key           []byte // empty if the caller has given none
	Request       []byte // canonical msgpack
}

// Do makes the call through send, which is grid.Grid.Call or CallOnce with the given key.
//
// Only a process with the unit can derive a key. Any other first sends the call without one, so that a service needs no
// further round trip. A member rejects that as invalid if the handler is a method, and is then asked for the key.
func (c *Call) Do(ctx context.Context, g *grid.Grid, send func(key []byte) ([]byte, error)) ([]byte, error) {
	d, key := engine.Host(g).Dispatcher(), c.Key
	if len(key) == 0 {
		var err error
		if key, err = d.LocalKey(ctx, c.Unit, c.Handler, c.Request); err != nil {
			return nil, err
		}
	}
	response, err := send(key)
	if len(key) == 0 && rejected(err) {
		derived, failed := d.Key(ctx, c.Unit, c.Handler, c.Request)
		if failed != nil && !errors.Is(failed, grid.ErrDenied) { // an older member of a secured grid denies what it does not know
			return nil, failed
		}
		if len(derived) > 0 {
			response, err = send(derived)
		}
	}
	return response, c.Explain(ctx, g, err)
}

// rejected reports whether the grid has found a call invalid before it ran anything.
func rejected(err error) bool {
	e, ok := err.(*space.Error) //nolint:errorlint // a wrapped one may come from a handler that has run
	return ok && e.Code == space.CodeInvalid
}

// Explain returns an [UnknownError] for a grid.ErrUnknownHandler that the running units explain, and otherwise err.
func (c *Call) Explain(ctx context.Context, g *grid.Grid, err error) error {
	if !errors.Is(err, grid.ErrUnknownHandler) || errors.Is(err, grid.ErrPartial) || errors.As(err, new(*grid.HandlerError)) {
		return err
	}
	if advice := engine.Host(g).Dispatcher().Advice(ctx, c.Unit, c.Handler, len(c.Key) > 0); advice != "" {
		return &UnknownError{advice, err}
	}
	return err
}
