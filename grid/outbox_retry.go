package grid

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/checked"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The operations of a batch that is not atomic share commands only to save round trips: each has to
// get the result that it would get if they were sent one by one. Sharing shows in three cases, and
// in each the command has had no effect:
//
//   - one operation meets the lock of a transaction;
//   - the command runs out of a budget, such as the bytes of its reply;
//   - the leader refuses the command because one operation is invalid, or has no room.
//
// The command is then split and its parts are sent in order. Retrying it whole would not get past
// a budget, and could starve: it needs all of its keys to be unlocked at the same moment.

// retryInParts splits and resends those of the calls that need it, the partitions in parallel.
func (b *Batch) retryInParts(ctx context.Context, calls []*cluster.Call) {
	if !slices.ContainsFunc(calls, rejected) {
		return
	}
	indexes := map[*cluster.Call][]int{}
	for i := range b.links {
		if c := b.links[i].call; c != nil && rejected(c) {
			indexes[c] = append(indexes[c], i)
		}
	}
	var wg sync.WaitGroup
	for _, c := range calls {
		if of := indexes[c]; of != nil {
			wg.Go(func() { b.resend(ctx, c, of) })
		}
	}
	wg.Wait()
}

// rejected reports whether a command of several operations had no effect because of one of them.
func rejected(c *cluster.Call) bool {
	switch {
	case len(c.Ops) < 2:
		return false
	case c.Err == nil:
		return c.Reply.Code == space.CodeAborted
	case rpc.IsNoRoom(c.Err):
		return slices.ContainsFunc(c.Ops, func(o space.Op) bool { return o.Code != space.OpWrite })
	}
	return !errors.Is(c.Err, ErrIndeterminate) && (errors.Is(c.Err, space.ErrInvalid) || errors.Is(c.Err, space.ErrTooLarge))
}

// resend sends the operations of a rejected call, whose indexes in the batch are given, in up to
// three commands: those before the operation that failed, that one with those joined to it, and
// the rest. A refusal does not say which one failed; then this is a bisection.
func (b *Batch) resend(ctx context.Context, c *cluster.Call, indexes []int) {
	from := len(indexes) / 2
	if c.Err == nil {
		from = min(max(c.Reply.Failed, 0), len(indexes)-1)
	}
	to := from + 1
	for from > 0 && b.links[indexes[from]].joined {
		from--
	}
	for to < len(indexes) && b.links[indexes[to]].joined {
		to++
	}
	if to-from == len(indexes) {
		return // all are joined, so they fail together
	}
	for _, part := range [][]int{indexes[:from], indexes[from:to], indexes[to:]} {
		if len(part) == 0 {
			continue
		}
		next := &cluster.Call{Partition: c.Partition, Independent: true}
		for _, i := range part {
			b.assign(next, i)
		}
		if checked.Do(ctx, b.g.router, &b.g.handle, []*cluster.Call{next}); rejected(next) {
			b.resend(ctx, next, part)
		}
		b.readOutsideLog(ctx, next)
	}
}
