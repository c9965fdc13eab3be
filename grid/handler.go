package grid

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/checked"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// Handler is application code that runs as one transaction next to its data, like a stored
// procedure, on a member that holds the request's key. It may read, write and search any partition.
// Package processingunit registers handlers. A Handler must be safe for concurrent use.
//
// Handlers use optimistic concurrency control. What Serve reads through tx is validated at commit,
// and its writes commit in the same log record as its response. If something that it read has
// changed, Serve is run again, so it must have no side effects except through tx. An error rejects
// the request without effect. So does a panic, which is logged. If the error is a transient one of the
// grid, such as ErrLoading or ErrStale, the caller gets ErrUnavailable instead of a *HandlerError. Returning
// ErrUnknownHandler means that the handler is gone; the caller sees it as if the handler had not been found.
//
// A run may see an inconsistent set of entries. The caller never sees the outcome of such a run,
// because the reads behind an error or a panic are validated too.
//
// A write that uses ctx but bypasses tx commits on its own, on every run. The member logs a warning
// for each handler's first such write; processingunit can reject them.
//
// Calls that use the same entry wait in a per-key queue and are served in arrival order, so none of
// them fails because of the others. An entry that the preceding call has just written may not be
// committed yet; its Version is then 0. The queue does not wait for a handler that takes longer
// than 100 ms. Such a handler is run again if other calls have changed what it read.
type Handler interface {
	Serve(ctx context.Context, tx *Txn, request []byte) (response []byte, err error)
}

// handlerRegistry holds the handlers of this process, by unit and name. It is the cluster's
// Invoker.
type handlerRegistry struct {
	mu     sync.RWMutex
	byName map[handlerName]*hostedHandler
	host   *hosting.Host
	grid   atomic.Pointer[Grid] // the handle of the member, once it has a handler

	scatterSlots chan struct{}
	port         atomic.Pointer[Handler] // of access.PortUnit
	// write returns the handler of access.WriteUnit, which appears in the metrics once it is used.
	write atomic.Pointer[func() *hostedHandler]
}

var _ cluster.Invoker = (*handlerRegistry)(nil)

type handlerName struct{ unit, name string }

func newHandlers(host *hosting.Host, c *Config) *handlerRegistry {
	host.SetLogger(c.Logger)
	for _, unit := range c.Units {
		host.Expect(unit, true)
	}
	host.Expect(access.WriteUnit, true)
	host.Deployments.Begin(c.Units)
	return &handlerRegistry{byName: map[handlerName]*hostedHandler{}, host: host, scatterSlots: newScatterSlots()}
}

// Host connects the handle to package processingunit and to the gateways. Its type is internal;
// applications do not use it.
//
// Deprecated: It is internal to the grid.
func (g *Grid) Host() *hosting.Host { return &g.host }

// Handle registers a unit's handler on the embedded member. Register it on every member that may
// lead one of its partitions. Handle fails on a remote handle, and if the name is taken.
func (g *Grid) Handle(unit, name string, h Handler) error {
	if b, ok := h.(hosting.Bounded); ok && g.node == nil && b.Bounds().Workers != nil {
		hosted := g.hostHandler(unit, name, h)
		hosted.Workers.Serve(name, func(ctx context.Context, request []byte, answer func([]byte)) {
			hosted.serveMember(ctx, unit, name, request, answer)
		})
		return nil
	}
	if g.node == nil {
		return &space.Error{Code: space.CodeInvalid, Detail: "a remote handle hosts no handlers", Hint: "open a member with grid.Open"}
	}
	if unit == access.PortUnit {
		g.handlers.grid.Store(g)
		g.handlers.port.Store(new(h))
		return nil
	}
	g.handlers.mu.Lock()
	defer g.handlers.mu.Unlock()
	key := handlerName{unit, name}
	if _, taken := g.handlers.byName[key]; taken {
		return &space.Error{Code: space.CodeExists, Detail: fmt.Sprintf("unit %q already has a handler %q", unit, name)}
	}
	g.handlers.grid.Store(g)
	g.handlers.byName[key] = g.hostHandler(unit, name, h)
	g.host.Deployments.End(unit) // a program may register its handlers without package processingunit
	return nil
}

func (g *Grid) hostHandler(unit, name string, h Handler) *hostedHandler {
	hosted := &hostedHandler{Handler: h, Bounds: hosting.Bounds{Remember: hosting.DefaultRemember}, task: g.host.Task(unit, hosting.Handler, name, nil), g: g}
	if b, ok := h.(hosting.Bounded); ok {
		hosted.Bounds = b.Bounds()
	}
	if _, confined := h.(scatter.Handler); !confined {
		hosted.route = new(handlerRoute)
	}
	if hosted.Workers != nil {
		hosted.offload = &methodOffload{method: hosted.Workers.Method(g.host.Dispatcher(), name)}
	}
	return hosted
}

// Unhandle unregisters a handler. Calls in progress finish normally.
func (g *Grid) Unhandle(unit, name string) {
	if g.handlers == nil {
		return
	}
	g.handlers.mu.Lock()
	defer g.handlers.mu.Unlock()
	delete(g.handlers.byName, handlerName{unit, name})
}

// Deployed returns a channel that is closed once the units of Config.Units are deployed.
func (h *handlerRegistry) Deployed() <-chan struct{} { return h.host.Deployments.Done() }

// Deploying calls each for those that are not, with what their deployment is doing.
func (h *handlerRegistry) Deploying(each func(unit, step string)) { h.host.Deployments.Pending(each) }

// Invoke implements cluster.Invoker.
func (h *handlerRegistry) Invoke(ctx context.Context, call *cluster.Invocation, v cluster.View) ([]space.Op, error) {
	if call.Unit == access.PortUnit {
		return h.invokePort(ctx, call, v)
	}
	handler := h.find(call)
	if handler == nil {
		if h.host.Expected(call.Unit) {
			return nil, fmt.Errorf("%w: unit %s is being deployed", ErrUnavailable, call.Unit)
		}
		handler = h.find(call) // it may have been registered just now
	}
	if handler == nil {
		// Keep caller-supplied names out of metric labels.
		h.host.Task("", hosting.Handler, "", nil).Report(hosting.Unknown, "a handler is called that this member does not have", "called", call.Unit+"/"+call.Handler)
		return nil, ErrUnknownHandler
	}
	view := v.(leaderView)
	facts := callroute.Facts{Level: view.Level(), Retry: call.Repeat, Handler: handler.profile()}
	if facts.NeedsTransact() { // it was registered after the call arrived, or the level has risen since
		return nil, fmt.Errorf("%w: unit %s is being deployed", ErrUnavailable, call.Unit)
	}
	ops, err := handler.invoke(ctx, call, view)
	handler.route.countInGroup(err)
	markWritten(ops)
	return ops, err
}

// hostWrites registers the handler of access.WriteUnit.
func (h *handlerRegistry) hostWrites(g *Grid) {
	h.grid.Store(g)
	h.write.Store(new(sync.OnceValue(func() *hostedHandler {
		return g.hostHandler(access.WriteUnit, checked.Handler, writeHandler{g.unguarded, g.gate != nil})
	})))
	h.host.Expect(access.WriteUnit, false)
}

func (h *handlerRegistry) find(call *cluster.Invocation) *hostedHandler {
	if write := h.write.Load(); call.Unit == access.WriteUnit && write != nil {
		return (*write)()
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.byName[handlerName{call.Unit, call.Handler}]
}

// Call sends a request to a unit's handler on a member that holds the key's partition, and returns the
// response. The handler's transaction takes effect exactly once, even if the request is retried. If
// the handler rejects the request, the error is a *HandlerError, and if it returns a transient error of
// the grid, ErrUnavailable. ErrLineFull means that too many calls are queued for the same entry.
//
// With an empty key it calls a service, which runs at most once on any instance: see
// processingunit.Service.
func (g *Grid) Call(ctx context.Context, unit, handler string, key, request []byte) ([]byte, error) {
	if g == nil {
		return nil, errNoGrid
	}
	if len(key) == 0 {
		return g.callService(ctx, "", unit, handler, request)
	}
	if unit == access.PortUnit {
		return g.callPort(ctx, handler, key, request)
	}
	return g.handle.Call(ctx, unit, handler, key, request)
}
