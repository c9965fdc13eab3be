package grid

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// localOp is an operation of a batch on an eventual space. It runs in this process, on the space's
// view, and is never part of a command.
type localOp struct {
	view     *view.View
	op       space.Op
	expected []byte // see view.View.Do
	result   space.Result
	err      error
}

// eventualView returns the view on which a keyed operation on a space runs, or nil if it goes to its partition.
func (b *Batch) eventualView(id space.ID) *view.View {
	if !b.viewsKnown {
		b.views, b.viewsKnown = b.g.views.Table(), true
	}
	if b.views == nil {
		return nil
	}
	return b.views.Eventual(id)
}

func (b *Batch) addLocal(v *view.View, op *space.Op) int {
	b.local = append(b.local, localOp{view: v, op: *op})
	b.steps = append(b.steps, batchStep{local: len(b.local)})
	return len(b.steps) - 1
}

// swapLocal runs a write on an eventual space, unless this process sees another value than expected.
func (g *Grid) swapLocal(ctx context.Context, v *view.View, op *space.Op, expected []byte) error {
	b := g.borrow()
	defer g.release(b)
	if err := g.validateOp(op); err != nil {
		return err
	}
	at := b.addLocal(v, op)
	b.local[0].expected = expected
	if err := g.Run(ctx, b); err != nil {
		return err
	}
	_, err := b.Result(at)
	return err
}

// runLocalOps runs the operations on eventual spaces, in order. It reports whether the other
// operations of the batch may run.
func (b *Batch) runLocalOps(ctx context.Context, joint bool) bool {
	if b.atomic && !joint && len(b.steps) > 1 {
		err := &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q is eventual, and does not support atomic batches", b.local[0].view.Name()),
			Hint: "nothing was changed; send the operations independently",
		}
		b.refuseAll(err)
		return false
	}
	run := hosting.RunOf(ctx)
	for i := range b.local {
		l := &b.local[i]
		if run != nil && opWrites(l.op) {
			l.err = checkOutsideWrite(run)
		}
		if l.err == nil {
			l.result, l.err = b.g.doLocal(ctx, l)
		}
		if l.err == nil && opWrites(l.op) {
			dispatch.NoteWrite(ctx)
		}
	}
	return true
}

// doLocal runs an operation on its view. A member of a sealed site refuses it, since its pending writes stay behind.
func (g *Grid) doLocal(ctx context.Context, l *localOp) (space.Result, error) {
	if g.seal == nil || g.seal.State() == nil {
		return l.view.Do(ctx, &l.op, l.expected)
	}
	if err := router.AwaitUnsealed(ctx, g.seal, seal.Request); err != nil {
		return space.Result{}, err
	}
	result, err := l.view.Do(ctx, &l.op, l.expected)
	if err == nil && opWrites(l.op) {
		err = rpc.SealedAfter(g.seal.State().Refusal(seal.Request))
	}
	return result, err
}

// checkLocalOps returns the first refusal of an operation on an eventual space.
func (b *Batch) checkLocalOps(check *access.Checker) error {
	for i := range b.local {
		if err := check.Ops([]space.Op{b.local[i].op}); err != nil {
			return err
		}
	}
	return nil
}

// writesToView reports whether the batch has an operation on a space with a view. Those must go
// through the router, whose replies tell the view what to wait for.
func (b *Batch) writesToView() bool {
	t := b.g.views.Table()
	for i := 0; t != nil && i < len(b.ops); i++ {
		if len(t.Of(b.ops[i].Space)) > 0 {
			return true
		}
	}
	return false
}

// readViews answers the lookups that a member's views can, and returns the others.
func (g *Grid) readViews(ctx context.Context, lookups []*cluster.Lookup) (rest []*cluster.Lookup) {
	if g.views.Table() == nil {
		return lookups
	}
	rest = lookups[:0]
	for _, l := range lookups {
		v := g.localView(l.Space, true)
		if v == nil {
			rest = append(rest, l)
			continue
		}
		var ok bool
		if l.Found.Entry, ok, l.Err = v.Get(ctx, l.Key, view.Consistency{}); !ok {
			l.Found.Code = space.CodeNotFound
		}
	}
	return rest
}
