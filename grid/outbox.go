package grid

import (
	"context"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/checked"
	"github.com/spacegrid/spacegrid/grid/space"
)

// batchOutbox holds the requests that a batch sends to its partitions' leaders: one command per
// partition and round. Operations that exceed the size of a command go into later rounds.
type batchOutbox struct {
	rounds  [][]*cluster.Call
	lookups []*cluster.Lookup
	// readFirst says that a lookup is followed by an operation in its partition, which it must not see.
	readFirst bool
	spare     []*cluster.Call // pooled calls with capacity for one operation
}

// maxSpareCalls bounds what a batch keeps for its next use.
const maxSpareCalls = 16

// call returns an empty call.
func (o *batchOutbox) call() *cluster.Call {
	last := len(o.spare) - 1
	if last < 0 {
		return &cluster.Call{}
	}
	c := o.spare[last]
	o.spare = o.spare[:last]
	return c
}

// send sends all requests, and blocks until their outcomes are known or ctx ends.
func (o *batchOutbox) send(ctx context.Context, b *Batch) {
	r := b.g.router
	switch {
	case len(o.lookups) == 0:
	case len(o.rounds) == 0 || o.readFirst:
		r.Read(ctx, cluster.Linearizable, o.lookups)
	default:
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { r.Read(ctx, cluster.Linearizable, o.lookups) })
	}
	for _, calls := range o.rounds {
		checked.Do(ctx, r, &b.g.handle, calls)
		if !b.atomic {
			b.retryInParts(ctx, calls)
		}
		for _, c := range calls {
			b.readOutsideLog(ctx, c)
		}
	}
}

// addLookup adds a lookup of a batch.
func (o *batchOutbox) addLookup(b *Batch, l *cluster.Lookup) {
	o.lookups = append(o.lookups, l)
	o.readFirst = o.readFirst || b.lasts[l.Partition] > 0
}

func (o *batchOutbox) reset() {
	for i, calls := range o.rounds {
		for _, c := range calls {
			if len(o.spare) < maxSpareCalls && cap(c.Ops) == 1 {
				clear(c.Ops[:1])
				*c = cluster.Call{Ops: c.Ops[:0]}
				o.spare = append(o.spare, c)
			}
		}
		clear(calls)
		o.rounds[i] = calls[:0]
	}
	clear(o.lookups)
	o.rounds, o.lookups, o.readFirst = o.rounds[:0], o.lookups[:0], false
}

// pack builds the commands of one partition, starting at its first operation. An atomic batch is
// one command. Other batches are split by size, but never between joined operations.
func (o *batchOutbox) pack(b *Batch, first int, joint bool) {
	var c *cluster.Call
	bytes, round := 0, 0
	together := 0 // where the operations that take effect together begin in c
	for i := first; i > 0; i = b.links[i-1].next {
		x := &b.links[i-1]
		if !x.joined {
			ops, size := b.groupSize(i)
			if c == nil || !b.atomic && (len(c.Ops)+ops > maxBatchOps || bytes+size > maxBatchBytes) {
				c = o.call()
				c.Partition, c.Independent = x.partition, !b.atomic || joint
				if round == len(o.rounds) {
					o.rounds = slices.Grow(o.rounds, 1)[:round+1]
				}
				o.rounds[round] = append(o.rounds[round], c)
				bytes, round = 0, round+1
			}
			if bytes += size; !b.atomic {
				together = len(c.Ops)
			}
		}
		b.assign(c, i-1)
		ends := x.next == 0 || !b.atomic && !b.links[x.next-1].joined
		if ends && len(c.Ops)-together > 1 && b.g.router.State().Level >= space.LevelOrdered {
			placeTogether(c.Ops[together:])
		}
	}
}

// groupSize returns the count and approximate size in bytes of operation i (1-based) and those
// joined to it.
func (b *Batch) groupSize(i int) (ops, bytes int) {
	for {
		op := &b.ops[i-1]
		bytes += len(op.Key) + len(op.Value) + len(op.Template) + len(op.Predicate) + 16
		for j := range op.Mutations {
			bytes += len(op.Mutations[j].Field) + len(op.Mutations[j].Arg) + 16
		}
		ops++
		if i = b.links[i-1].next; i == 0 || !b.links[i-1].joined {
			return ops, bytes
		}
	}
}

// assign appends the operation at index i to a call, and sets what the call does at a lock.
//
// A command of several operations is isolated: a lock aborts all of it, so that no operation
// overtakes another. If it has to stay whole, the router retries it until the lock is gone.
// If it may be split, it is sent once, and retryInParts takes over. A lone read is isolated too,
// because it would otherwise ignore a prepared write.
//
// Below LevelAtomic a lock fails the operation alone. The router retries that one, except in a
// joint batch, where it would take effect apart from the others.
func (b *Batch) assign(c *cluster.Call, i int) {
	x := &b.links[i]
	x.call, x.at = c, len(c.Ops)
	if c.Ops = append(c.Ops, b.ops[i]); len(c.Ops) == 1 {
		c.Isolated = !opWrites(c.Ops[0]) && b.g.router.State().Level >= space.LevelAtomic
		return
	}
	if len(c.Ops) == 2 {
		c.Isolated = b.g.router.State().Level >= space.LevelAtomic
	}
	if c.Isolated {
		c.Once = c.Once || !b.atomic && !x.joined
	} else {
		c.Once = b.atomic && c.Independent
	}
}
