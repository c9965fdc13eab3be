package grid

import (
	"context"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
)

// outbox is what a batch sends to those who lead its partitions: one command for each
// partition and, since a command takes only so much, more of them in further rounds.
type outbox struct {
	rounds  [][]*cluster.Call
	lookups []*cluster.Lookup
	// readFirst says that a lookup is followed by an operation in its partition, which it must not see.
	readFirst bool
	spare     []*cluster.Call // empty ones, with room for an operation
}

// maxSpareCalls bounds what a batch keeps for its next use.
const maxSpareCalls = 16

// call returns an empty call.
func (o *outbox) call() *cluster.Call {
	last := len(o.spare) - 1
	if last < 0 {
		return &cluster.Call{}
	}
	c := o.spare[last]
	o.spare = o.spare[:last]
	return c
}

// send has everything carried out and returns when the outcomes are known or ctx has ended.
func (o *outbox) send(ctx context.Context, r routes) {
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
		r.Do(ctx, calls)
	}
}

// ask adds a lookup of a batch.
func (o *outbox) ask(b *Batch, l *cluster.Lookup) {
	o.lookups = append(o.lookups, l)
	o.readFirst = o.readFirst || b.lasts[l.Partition] > 0
}

func (o *outbox) reset() {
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

// pack makes the commands of one partition, from its first operation on.
func (o *outbox) pack(b *Batch, first int, joint bool) {
	var c *cluster.Call
	bytes, round := 0, 0
	for i := first; i > 0; i = b.links[i-1].next {
		op, x := &b.ops[i-1], &b.links[i-1]
		size := len(op.Key) + len(op.Value) + len(op.Template) + len(op.Predicate) + 16
		for j := range op.Mutations {
			size += len(op.Mutations[j].Field) + len(op.Mutations[j].Arg) + 16
		}
		if c == nil || !b.atomic && (len(c.Ops) >= maxBatchOps || bytes+size > maxBatchBytes) {
			// What is tried again is not seen together with the rest.
			c = o.call()
			c.Partition, c.Independent, c.Once = x.partition, !b.atomic || joint, joint
			if round == len(o.rounds) {
				o.rounds = slices.Grow(o.rounds, 1)[:round+1]
			}
			o.rounds[round] = append(o.rounds[round], c)
			bytes, round = 0, round+1
		}
		c.Ops = append(c.Ops, *op)
		x.call, x.at = c, len(c.Ops)-1
		bytes += size
	}
}
