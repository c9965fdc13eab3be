package hotkey

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// newCall returns the state of a call that has just arrived, with the next arrival number and with the
// call's trace in its context. That context shares the allocation of the state.
func (sc *Scheduler) newCall(ctx context.Context, call *rpc.Invocation) *queuedCall {
	parent := rpc.TraceOf(call)
	if !parent.IsValid() {
		return &queuedCall{ctx: ctx, call: call, number: sc.arrivals.Add(1)}
	}
	x := &struct {
		queuedCall
		carrier tracing.Carrier
	}{queuedCall: queuedCall{call: call, number: sc.arrivals.Add(1)}}
	x.ctx = x.carrier.With(ctx, parent, otel.GetTracerProvider())
	x.trace = tracing.NewCall(x.ctx, call.Unit, call.Handler, sc.cfg.Member)
	return &x.queuedCall
}

// attempt runs the handler of a call once. The operations have their partitions in Home.
func (sc *Scheduler) attempt(q *queuedCall, v *View) (ops []space.Op, err error) {
	q.countConflict()
	if q.trace == nil {
		ops, err = sc.cfg.Invoke(q.ctx, q.call, v)
	} else {
		ops, err = sc.cfg.Invoke(q.trace.BeginAttempt(q.ctx), q.call, v)
		q.trace.EndAttempt(rpc.ErrorType(err))
	}
	if v.unsure != nil {
		return nil, v.unsure
	}
	for i := 0; !v.spans && i < len(ops); i++ {
		ops[i].Home = q.call.Partition
	}
	return ops, err
}

// traceCommit records the outcome of a call's command. Calls that share a log entry belong to different
// traces, so each gets a span of its own, with the same group and index.
func (sc *Scheduler) traceCommit(q *queuedCall, out rpc.Outcome) {
	if q.trace == nil {
		return
	}
	attributes := []attribute.KeyValue{attribute.Int("spacegrid.partition", int(q.call.Partition)), attribute.Int("spacegrid.raft.group", int(sc.cfg.Group))}
	if out.Err == nil {
		attributes = append(attributes, attribute.Int64("spacegrid.raft.index", int64(rpc.IndexOf(out))), attribute.Bool("spacegrid.aborted", space.Aborted(out.Reply)))
	}
	q.trace.Commit(rpc.ErrorType(out.Err), attributes...)
}
