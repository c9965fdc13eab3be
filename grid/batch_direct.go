package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// runDirectly is the single-member fast path: it executes as much of the batch as it can on the
// calling goroutine, and puts the rest into the outbox. Unless the embedded member is the whole
// grid, it does nothing and returns false.
func (b *Batch) runDirectly(ctx context.Context, node *cluster.Node) bool {
	if !node.DirectLogged(ctx, &b.direct, b.ops) {
		return false
	}
	defer b.direct.Close()
	call := sampleCall(ctx, &node.Monitor().Embedded)
	b.prefetch()
	direct := true // until the first read that cannot be, since a later one must not see an earlier state
	for i := range b.lookups {
		l := &b.lookups[i]
		if direct = direct && b.direct.Get(&l.Get, &l.Found); !direct {
			b.outbox.addLookup(b, l)
		}
	}
	for len(b.results) < len(b.ops) {
		b.results = append(b.results, space.Result{})
	}
	for _, first := range b.firsts {
		if b.outbox.readFirst || !b.direct.Writes() || !b.doDirectly(first) {
			b.outbox.pack(b, first, false)
		}
	}
	b.countDirect(&call)
	return true
}

// A batch prefetches entries into the CPU cache if it has at least minPrefetchOps operations. It
// prefetches at most maxPrefetchOps of each kind, because more would not stay in the cache.
const (
	minPrefetchOps = 4
	maxPrefetchOps = 512
)

func (b *Batch) prefetch() {
	if len(b.steps) < minPrefetchOps {
		return
	}
	for i := range min(len(b.lookups), maxPrefetchOps) {
		l := &b.lookups[i]
		b.direct.Expect(l.Partition, l.Space, l.Key, false)
	}
	for i := range min(len(b.ops), maxPrefetchOps) {
		o := &b.ops[i]
		b.direct.Expect(b.links[i].partition, o.Space, o.Key, o.Code != space.OpRead)
	}
	b.direct.Fetch()
}

// doDirectly executes one partition's operations as a single command, so that watchers and sinks
// see their changes together.
func (b *Batch) doDirectly(first int) bool {
	p := b.links[first-1].partition
	if b.links[first-1].next == 0 {
		return b.direct.Do(p, b.ops[first-1:first], b.results[first-1:first])
	}
	c := &b.piece
	defer c.reset()
	for i := first; i > 0; i = b.links[i-1].next {
		if len(c.ops) == maxBatchOps {
			return false // it must be split into several commands
		}
		c.ops, c.results = append(c.ops, b.ops[i-1]), append(c.results, space.Result{})
	}
	if !b.direct.Do(p, c.ops, c.results) || c.results[0].Code == space.CodeAborted {
		return false
	}
	results := c.results
	for i := first; i > 0; i = b.links[i-1].next {
		b.results[i-1], results = results[0], results[1:]
	}
	return true
}

// partitionScratch is a buffer that holds one partition's operations contiguously.
type partitionScratch struct {
	ops     []space.Op
	results []space.Result
}

func (c *partitionScratch) reset() {
	clear(c.ops)
	clear(c.results)
	c.ops, c.results = c.ops[:0], c.results[:0]
}
