package grid

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/lazycontext"
)

// Codes of the rejections that the grid issues on a handler's behalf.
const (
	codePanic    = errcode.Panic
	codeTimeout  = errcode.Timeout
	codeIDReused = "id-reused"
)

// errAbandoned ends a run whose caller has already been told of the timeout.
var errAbandoned = fmt.Errorf("%w: the handler has run out of time", ErrUnavailable)

// errStaleRun ends a run whose read set is known to be stale.
var errStaleRun = fmt.Errorf("%w: others change what the handler reads before it is done", ErrUnavailable)

// handlerRun is one run of a handler in a transaction, whatever its source.
type handlerRun struct {
	call *cluster.Invocation
	// answer is nil unless a rejection may have to rewrite the call's deduplication record.
	answer *answerRef
	// onWorker says that the process is a worker, and wholeQueries that AllowPartialQuery has no effect.
	onWorker, wholeQueries bool
	// scope and txn are the context and the transaction that the handler receives.
	scope hosting.Run
	txn   Txn
	// measured has the reads of the handler so far.
	measured callroute.Run
}

// attach makes tx the transaction of a run of call.
func (r *handlerRun) attach(tx *Tx, call *cluster.Invocation) {
	r.call, r.txn.Tx, tx.handler = call, tx, r
}

// task returns the unit's function that runs, or nil. r may be nil.
func (r *handlerRun) task() *hosting.Task {
	if r == nil {
		return nil
	}
	return r.scope.Task
}

// hostedHandler is a handler with its limits and metrics.
type hostedHandler struct {
	Handler
	hosting.Bounds
	task *hosting.Task
	g    *Grid
	// route is nil for a handler that is confined to one partition at every level.
	route *handlerRoute
	// offload is nil unless workers may run the handler.
	offload *methodOffload
	timers  sync.Pool // of *runTimer
}

// invoke runs one call, and returns what cluster.Invoker does.
func (h *hostedHandler) invoke(ctx context.Context, call *cluster.Invocation, v leaderView) ([]space.Op, error) {
	s := newGroupSource(ctx, call, v, h.g)
	buf := borrowBuffer(&s.tx)
	defer buf.release(&s.tx)
	defer func() { v.CountConflictIn(s.tx.cost.meter) }()
	if call.ID != "" {
		return h.invokeOnce(s)
	}
	response, err := h.execute(&s.tx, s, v.Abandon)
	if broken := s.commit(err == nil); broken != nil {
		return s.ops, broken
	}
	switch {
	case err == nil:
		return append(s.ops, respond(response)), nil
	case s.tx.imported != nil: // only the log can tell whether a worker's reads were current
		var outcome dedupRecord
		outcome.refuse(h.g, err)
		return outcome.appendTo(s.ops), nil
	}
	return s.ops, h.g.refusalOf(err)
}

func respond(response []byte) space.Op {
	if response == nil {
		response = []byte{}
	}
	return space.Op{Code: space.OpRespond, Value: response}
}

// run runs the handler within its limits. If the result must be discarded, tx.broken gives the
// reason. If the handler runs out of time, run calls abandon on another goroutine.
func (h *hostedHandler) run(tx *Tx, abandon func(error)) (response []byte, err error) {
	if !h.Slots.Acquire(tx.ctx) {
		h.task.Report(hosting.Overloaded, "calls are sent back: the unit runs as many handlers as it may")
		tx.broken = cluster.ErrOverloaded
		return nil, tx.broken
	}
	defer h.Slots.Release()
	var limit *runTimer
	if h.Timeout > 0 {
		outer, ctx := tx.ctx, lazycontext.New(tx.ctx)
		tx.ctx = ctx
		defer func() {
			ctx.Cancel(nil)
			tx.ctx = outer
		}()
		limit = h.startTimer(tx.handler.call, abandon, ctx)
	}
	tx.beginCost(h.task)
	tx.handler.measured = callroute.Run{} // without the read of the deduplication record
	begun := h.task.Begin()
	response, err = h.serve(tx)
	late := limit != nil && !limit.stop()
	took := h.task.End(begun, late)
	h.route.lengths().CountRun(tx.handler.measure(took))
	if tx.countRun(took, err); !tx.handler.onWorker {
		tx.countAttempt()
	}
	refusal, refused := errors.AsType[*HandlerError](err)
	switch {
	case late:
		<-tx.ctx.Done() // let the timeout reach the caller first
		h.Slots.CountAbandoned(-1)
		tx.broken = errAbandoned
	case errors.Is(tx.broken, ErrLoading):
		h.task.FailTransiently(tx.broken)
	case tx.broken != nil:
	case err == nil:
		h.task.Count(hosting.OK)
	case errors.Is(err, ErrUnknownHandler):
		tx.broken = ErrUnknownHandler
	case router.TransientCode(err) != "":
		h.task.FailTransiently(err)
	case !refused:
		err = tx.handler.scope.Last.Explain(err)
		h.reportError(tx.handler.call, err)
	case refusal.Code != codePanic:
		h.task.Count(hosting.Refused)
	}
	return response, err
}

// serve calls the handler and turns a panic into a rejection. Otherwise the caller would retry at
// the next leader, and one request would crash every member.
func (h *hostedHandler) serve(tx *Tx) (response []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			h.task.ReportRequest(hosting.Panicked, h.requestID(tx.handler.call), "a handler has panicked", "panic", r, "stack", string(debug.Stack()))
			err = &HandlerError{
				Code: codePanic, Message: fmt.Sprintf("handler %s of unit %s has panicked: %v (the log of its process has the stack)", tx.handler.call.Handler, tx.handler.call.Unit, r),
			}
		}
	}()
	run := tx.handler
	run.wholeQueries = h.Across
	run.scope = hosting.Run{Context: tx.ctx, Task: h.task, RefuseWrites: h.RefuseWrites}
	response, err = h.Serve(&run.scope, &run.txn, run.call.Body)
	return response, tx.thenCheck(err)
}
