package grid

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// scatterSlice is the time after which a leader starts no more parts for one answer. It limits the work
// that a lost answer wastes, and how long finished results wait.
const scatterSlice = 100 * time.Millisecond

var _ scatter.Runner = (*handlerRegistry)(nil)

// newScatterSlots returns the semaphore that leaves half of a member's processors to other requests.
func newScatterSlots() chan struct{} { return make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)) }

func (h *handlerRegistry) hasScatter(unit, name string) bool {
	handler := h.find(&cluster.Invocation{Unit: unit, Handler: name})
	if handler == nil {
		return false
	}
	_, ok := handler.Handler.(scatter.Handler)
	return ok
}

// RunScatter implements scatter.Runner.
func (h *handlerRegistry) RunScatter(ctx context.Context, unit, name string, body []byte, q *scatter.Request, cut scatter.Cut) (scatter.Answer, error) {
	call := cluster.Invocation{Unit: unit, Handler: name, Key: scatter.ReadKey(), Body: body}
	expected := h.host.Expected(unit)
	handler := h.find(&call)
	switch {
	case handler == nil && expected:
		return scatter.Answer{}, fmt.Errorf("%w: unit %s is being deployed", ErrUnavailable, unit)
	case handler == nil:
		return scatter.Answer{}, ErrUnknownHandler
	}
	parts, ok := handler.Handler.(scatter.Handler)
	switch {
	case !ok:
		return scatter.Answer{}, &space.Error{Code: space.CodeInvalid, Detail: handler.task.String() + " is called without a key", Hint: "the key selects the partition that it runs in"}
	case len(q.Merge) > 0:
		merged, err := handler.reduce(ctx, call, q.Merge)
		return scatter.Answer{Results: []scatter.Result{{Value: merged}}}, err
	case parts.Writes():
		return scatter.Answer{Writes: true}, nil
	}
	results, err := h.runParts(ctx, handler, call, q.Partitions, cut)
	if err != nil || q.Each || len(results) == 1 {
		return scatter.Answer{Results: results}, err
	}
	var total scatter.Result
	values := make([][]byte, len(results))
	for i, r := range results {
		total.Partitions, values[i] = append(total.Partitions, r.Partitions...), r.Value
	}
	total.Value, err = handler.reduce(ctx, call, values)
	return scatter.Answer{Results: []scatter.Result{total}}, err
}

// runParts runs a scatter on as many of the partitions as fit into one answer, and at least one.
func (h *handlerRegistry) runParts(ctx context.Context, handler *hostedHandler, call cluster.Invocation, partitions []space.PartitionID, cut scatter.Cut) ([]scatter.Result, error) {
	ctx, fail := withFailure(ctx)
	defer fail(context.Canceled)
	var (
		running sync.WaitGroup
		mu      sync.Mutex // guards results and size
		results []scatter.Result
		size    int
	)
	begun := time.Now()
	full := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(results) > 0 && (size > scatterBytes || time.Since(begun) > scatterSlice)
	}
	for _, p := range partitions {
		if full() || !h.takeScatterSlot(ctx) {
			break
		}
		running.Go(func() {
			defer func() { <-h.scatterSlots }()
			if full() { // it has filled up during the wait for the slot
				return
			}
			snapshot, err := cut(ctx, p)
			if snapshot == nil && err == nil {
				return
			}
			var value []byte
			if call := call; err == nil {
				call.Partition = p
				value, err = handler.runDetached(ctx, &call, snapshot)
			}
			if err != nil {
				fail(err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			results, size = append(results, scatter.Result{Partitions: []space.PartitionID{p}, Value: value}), size+len(value)
		})
	}
	running.Wait()
	switch {
	case ctx.Err() != nil:
		return nil, partError(ctx)
	case len(results) == 0:
		return nil, fmt.Errorf("%w: the partitions are moving", ErrUnavailable)
	}
	return results, nil
}

func (h *handlerRegistry) takeScatterSlot(ctx context.Context) bool {
	select {
	case h.scatterSlots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// reduce merges results, within the limits of any run of the handler.
func (h *hostedHandler) reduce(ctx context.Context, call cluster.Invocation, results [][]byte) ([]byte, error) {
	reducer := hostedHandler{Handler: scatterReducer{h.Handler.(scatter.Handler), results}, Bounds: h.Bounds, task: h.task, g: h.g}
	return reducer.runDetached(ctx, &call, nil)
}

// scatterReducer presents a reduction as a Handler.
type scatterReducer struct {
	parts   scatter.Handler
	results [][]byte
}

func (r scatterReducer) Serve(context.Context, *Txn, []byte) ([]byte, error) {
	return r.parts.Reduce(r.results)
}

// runDetached runs the handler over a snapshot, on a goroutine of its own. It returns when ctx ends or the
// handler's time is up, even if the handler does not.
func (h *hostedHandler) runDetached(ctx context.Context, call *cluster.Invocation, snapshot *scatter.Snapshot) ([]byte, error) {
	ctx, abandon := withFailure(ctx)
	defer abandon(context.Canceled)
	done := make(chan []byte, 1)
	go func() {
		s := newScatterSource(ctx, call, snapshot)
		value, err := h.run(&s.tx, abandon)
		switch failure := s.commit(true); {
		case failure != nil:
			abandon(failure)
		case err != nil:
			abandon(h.g.refusalOf(err))
		default:
			done <- value
		}
	}()
	select {
	case value := <-done:
		return value, nil
	case <-ctx.Done():
		return nil, partError(ctx)
	}
}

// partError returns why the context of a part has ended: the part's own failure, or ErrUnavailable if the
// caller has left or has turned to a new leader.
func partError(ctx context.Context) error {
	if failure, ok := errors.AsType[failedPartError](context.Cause(ctx)); ok {
		return failure.error
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
}

// failedPartError marks the error of a part as the cause of a cancellation.
type failedPartError struct{ error }

// withFailure returns a context that a part's failure ends.
func withFailure(ctx context.Context) (_ context.Context, fail func(error)) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, func(err error) { cancel(failedPartError{err}) }
}
