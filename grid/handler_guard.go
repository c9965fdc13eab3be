package grid

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// handlerGuard decorates the routes of a handle to catch writes that are made with the context
// of a handler. They bypass its transaction: they would commit although the request is refused,
// and again each time that the handler is run.
type handlerGuard struct{ routes }

// checkOutsideWrite is called before a write that uses the context of a handler run. It rejects the
// write, or logs a warning for the handler's first one.
func checkOutsideWrite(run *hosting.Run) error {
	if run == nil {
		return nil
	}
	if !run.RefuseWrites {
		run.Task.WarnOnce(hosting.Topic{}, "a handler writes outside of its transaction: that commits even if the request is refused, and again on each rerun",
			"hint", "write through the handler's tx, or write a job; processingunit.Config.RefuseOutsideWrites refuses such writes")
		return nil
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: run.Task.String() + " writes outside of its transaction",
		Hint: "nothing was written; write through In(tx), which also has Cancel and Reschedule, or write a job for what lies in other partitions",
	}
}

func opWrites(o space.Op) bool { return txqueue.OpWrites(o) }

// refuseCall fails a call that must not be made, and reports whether it did.
func refuseCall(run *hosting.Run, c *cluster.Call) bool {
	if run == nil || !slices.ContainsFunc(c.Ops, opWrites) {
		return false
	}
	err := checkOutsideWrite(run)
	if err != nil {
		c.Err = err
	}
	return err != nil
}

func (r handlerGuard) Do(ctx context.Context, calls []*cluster.Call) {
	if run := hosting.RunOf(ctx); run != nil {
		calls = slices.DeleteFunc(slices.Clone(calls), func(c *cluster.Call) bool { return refuseCall(run, c) })
		if len(calls) == 0 {
			return
		}
	}
	r.routes.Do(ctx, calls)
}

func (r handlerGuard) Wait(ctx context.Context, c *cluster.Call) {
	if !refuseCall(hosting.RunOf(ctx), c) {
		r.routes.Wait(ctx, c)
	}
}

func (r handlerGuard) WaitAny(ctx context.Context, op space.Op) (space.Reply, error) {
	if err := checkOutsideWrite(hosting.RunOf(ctx)); err != nil {
		return space.Reply{}, err
	}
	return r.routes.WaitAny(ctx, op)
}

// checkOutsideCommit is checkOutsideWrite for a transaction, which may be read-only. gridSource.send calls
// it rather than the decorator, because a queued transaction is sent with another context.
func checkOutsideCommit(ctx context.Context, parts []*cluster.TxnPart) error {
	run := hosting.RunOf(ctx)
	if run == nil || !slices.ContainsFunc(parts, func(p *cluster.TxnPart) bool { return slices.ContainsFunc(p.Ops, opWrites) }) {
		return nil
	}
	return checkOutsideWrite(run)
}

func (r handlerGuard) Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	if err := checkOutsideWrite(hosting.RunOf(ctx)); err != nil {
		return space.Reply{}, fmt.Errorf("call of handler %s of unit %s: %w", handler, unit, err)
	}
	return r.routes.Invoke(ctx, unit, handler, p, key, body)
}

func (r handlerGuard) InvokeOnce(ctx context.Context, id, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	if err := checkOutsideWrite(hosting.RunOf(ctx)); err != nil {
		return space.Reply{}, fmt.Errorf("call of handler %s of unit %s: %w", handler, unit, err)
	}
	return r.routes.InvokeOnce(ctx, id, unit, handler, p, key, body)
}

// Control lets through what OpenSpace sends: it is idempotent, and changes no entry.
func (r handlerGuard) Control(ctx context.Context, cmd cluster.Command) (cluster.Reply, error) {
	switch cmd.(type) {
	case *cluster.CreateSpace, *cluster.AlterSpace:
	default:
		if err := checkOutsideWrite(hosting.RunOf(ctx)); err != nil {
			return cluster.Reply{}, err
		}
	}
	return r.routes.Control(ctx, cmd)
}
