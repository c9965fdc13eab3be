package grid

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

// Handler is application code that runs on the member that leads a partition,
// beside its data, as one transaction. processingunit registers handlers; a
// Handler must be safe for concurrent use.
//
// What Serve reads through tx is validated when the transaction commits, and
// what it writes takes effect in the same log record as its response. If
// something it read has changed meanwhile, it is run again; it must therefore
// have no effect but through tx. An error refuses the request without effect, and
// so does a panic, which is logged. ErrUnknownHandler says that the handler is gone,
// and reaches the caller as if it had not been found.
//
// A run may see entries that never existed together. The caller hears nothing of such a run:
// the reads behind an error or a panic are validated too.
//
// A write with ctx that does not go through tx commits by itself, on every run. The member logs
// a warning for the first one of each handler; processingunit can refuse them.
//
// Calls that use the same entry are served one after the other, in the order of their coming,
// and none of them fails because of the others. An entry that a call before this one has just
// written may have no number yet: its Version is 0. A handler that takes longer than 100 ms is
// not waited for. It is run again if others have changed what it read.
type Handler interface {
	Serve(ctx context.Context, tx *Txn, request []byte) (response []byte, err error)
}

// handlerRegistry are the handlers that this process hosts, by unit and name. It is the
// cluster's Invoker.
type handlerRegistry struct {
	mu     sync.RWMutex
	byName map[handlerName]*hostedHandler
	host   *hosting.Host
}

var _ cluster.Invoker = (*handlerRegistry)(nil)

type handlerName struct{ unit, name string }

func newHandlers(host *hosting.Host, c *Config) *handlerRegistry {
	host.SetLogger(c.Logger)
	for _, unit := range c.Units {
		host.Expect(unit, true)
	}
	return &handlerRegistry{byName: map[handlerName]*hostedHandler{}, host: host}
}

// Host joins the handle to package processingunit and to the gateways. Its type is internal:
// it is not for applications.
func (g *Grid) Host() *hosting.Host { return &g.host }

// Handle makes a handler of a unit available on the member in this process. A
// handler has to be available on every member that may lead one of its
// partitions. It fails on a remote handle and if the name is taken.
func (g *Grid) Handle(unit, name string, h Handler) error {
	if g.node == nil {
		return &space.Error{Code: space.CodeInvalid, Detail: "a remote handle hosts no handlers", Hint: "open a member with grid.Open"}
	}
	g.handlers.mu.Lock()
	defer g.handlers.mu.Unlock()
	key := handlerName{unit, name}
	if _, taken := g.handlers.byName[key]; taken {
		return &space.Error{Code: space.CodeExists, Detail: fmt.Sprintf("unit %q already has a handler %q", unit, name)}
	}
	bounds := hosting.Bounds{Remember: hosting.DefaultRemember}
	if b, ok := h.(hosting.Bounded); ok {
		bounds = b.Bounds()
	}
	g.handlers.byName[key] = &hostedHandler{h, bounds, g.host.Task(unit, hosting.Handler, name, nil)}
	return nil
}

// Unhandle takes a handler back. Calls in progress end normally.
func (g *Grid) Unhandle(unit, name string) {
	if g.handlers == nil {
		return
	}
	g.handlers.mu.Lock()
	defer g.handlers.mu.Unlock()
	delete(g.handlers.byName, handlerName{unit, name})
}

// Invoke implements cluster.Invoker.
func (h *handlerRegistry) Invoke(ctx context.Context, call *cluster.Invocation, v cluster.View) ([]space.Op, error) {
	handler := h.find(call)
	if handler == nil {
		if h.host.Expected(call.Unit) {
			return nil, fmt.Errorf("%w: unit %s is being deployed", ErrUnavailable, call.Unit)
		}
		handler = h.find(call) // it may have come this moment
	}
	if handler == nil {
		// Names that callers make up do not become metrics.
		h.host.Task("", hosting.Handler, "", nil).Report(hosting.Unknown, "a handler is called that this member does not have", "called", call.Unit+"/"+call.Handler)
		return nil, ErrUnknownHandler
	}
	return handler.invoke(ctx, call, v.(leaderView))
}

func (h *handlerRegistry) find(call *cluster.Invocation) *hostedHandler {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.byName[handlerName{call.Unit, call.Handler}]
}

// Call sends a request to a unit's handler on the leader of the key's partition
// and returns the handler's response. The handler's transaction takes effect
// exactly once, however often the request has to be repeated; a refusal by the
// handler is a *HandlerError. ErrLineFull says that too many wait for the same entry.
func (g *Grid) Call(ctx context.Context, unit, handler string, key, request []byte) ([]byte, error) {
	if err := g.checkCall(key); err != nil {
		return nil, err
	}
	return responseOf(g.router.Invoke(ctx, unit, handler, space.PartitionOf(key, g.Partitions()), key, request))
}

func (g *Grid) checkCall(key []byte) error {
	if g.closed.Load() {
		return ErrClosed
	}
	if len(key) == 0 || len(key) > space.MaxKeyBytes {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the routing key has %d bytes", len(key)), Hint: fmt.Sprintf("1 to %d", space.MaxKeyBytes)}
	}
	if g.Partitions() == 0 {
		return errUnformed
	}
	return nil
}

// responseOf takes the response, or the refusal, out of the last result of a reply. The code
// of a refusal is in the result before: checks and writes return no entry.
func responseOf(reply space.Reply, err error) ([]byte, error) {
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		return nil, err
	}
	last := reply.Results[len(reply.Results)-1]
	switch {
	case len(last.Entries) != 1:
		return nil, fmt.Errorf("%w: the answer has no response", ErrIndeterminate)
	case last.Count == cluster.Refused:
		refusal := &HandlerError{Message: string(last.Entries[0].Value)}
		if n := len(reply.Results); n > 1 && len(reply.Results[n-2].Entries) == 1 {
			refusal.Code = string(reply.Results[n-2].Entries[0].Value)
		}
		return nil, refusal
	}
	return bytes.Clone(last.Entries[0].Value), nil // on a member the reply is the partition's kept answer
}
