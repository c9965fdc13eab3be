package connector

import (
	"context"
	"errors"
	"fmt"
)

// ErrNoHost means that a request was not delivered, because no member runs the connector at the
// moment. It may be retried.
var ErrNoHost = errors.New("connector: no member runs it at the moment (nothing was done; retry)")

// Handler answers requests to a running connector. It is called concurrently.
type Handler func(ctx context.Context, request []byte) ([]byte, error)

// Handle makes handler answer the requests for a connector on this member, until remove is called.
// Connector.Run calls it, and removes the handler before it returns.
func (h *Host) Handle(name string, handler Handler) (remove func()) {
	h.handlers.Store(name, handler)
	return func() { h.handlers.Delete(name) }
}

// Call sends a request to a connector's host, which may be this member, and waits for the answer. It
// makes one attempt. An error from another member keeps its text, but not its identity.
func (h *Host) Call(ctx context.Context, name string, request []byte) ([]byte, error) {
	view, _ := h.cluster.View()
	switch a, ok := view.lookup(name); {
	case !ok:
		return nil, fmt.Errorf("%s: %w", name, ErrNoHost)
	case a.Member != view.Self:
		return h.cluster.Send(ctx, a.Member, name, request)
	}
	return h.Answer(ctx, name, request)
}

// Answer passes a request to the handler on this member.
func (h *Host) Answer(ctx context.Context, name string, request []byte) ([]byte, error) {
	handler, ok := h.handlers.Load(name)
	if !ok {
		return nil, fmt.Errorf("%s: %w", name, ErrNoHost)
	}
	return handler.(Handler)(ctx, request)
}
