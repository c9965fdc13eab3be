package grid

import (
	"cmp"
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
)

// Bounds of the commands that a batch is cut into. They lie below what one log
// entry takes, so that commands of several clients share one.
const (
	maxBatchOps   = 512
	maxBatchBytes = 128 << 10
)

// Batch is a list of operations that are carried out together: one command for each
// partition, all at once. The operations of one partition take effect in the
// order in which they were added; between partitions there is no order. A Batch
// is used by one goroutine and may be reset and used again.
type Batch struct {
	g      *Grid
	atomic bool
	unfit  bool // an operation on a key was refused when it was added
	// partitions are those of the grid; 0: not known yet. A batch may be older than its grid.
	partitions int
	steps      []batchStep

	lookups []cluster.Lookup
	ops     []space.Op
	links   []opLink       // of ops
	results []space.Result // of ops that were carried out directly
	firsts  []int          // the first op of each partition, from 1, in the order of their coming
	lasts   []int          // by partition: its last op, from 1; 0: none

	// borrowed says that the batch is this package's own, and copies that its results have to be copied.
	borrowed, copies bool

	staged bool // what was not carried out directly is in the outbox
	direct cluster.Direct
	piece  partitionScratch
	outbox batchOutbox
	// syncErr is the outcome of what was carried out directly, if the disk has not said that it has it.
	syncErr struct{ read, write error }
}

// batchStep is an operation as the caller counts them.
type batchStep struct {
	op     int // position in ops, from 1; 0: a lookup, or refused
	lookup int
	refuse error
}

// opLink leads from an operation to the next one of its partition, and to its answer.
type opLink struct {
	partition space.PartitionID
	joined    bool          // it shares a command with the one before it: see Batch.Join
	next      int           // from 1; 0: none
	call      *cluster.Call // nil: the answer is in results
	at        int           // in the call
}

// NewBatch returns an empty batch whose operations succeed or fail one by one. Those on keys have
// the result ErrUnavailable if they are added before the grid is formed: see [Grid.Ready].
func (g *Grid) NewBatch() *Batch { return &Batch{g: g} }

// formed reports whether it is known by now which partition a key belongs to.
func (b *Batch) formed() bool {
	if b.partitions == 0 {
		b.learnPartitions()
	}
	return b.partitions > 0
}

func (b *Batch) learnPartitions() {
	b.partitions = b.g.Partitions()
	b.growPartitions(b.partitions)
}

// growPartitions makes room for so many partitions in lasts.
func (b *Batch) growPartitions(partitions int) {
	b.lasts = append(b.lasts, make([]int, max(partitions-len(b.lasts), 0))...)
}

// refuseUnfit is Refuse for what fails an atomic batch as a whole.
func (b *Batch) refuseUnfit(err error) int {
	b.unfit = true
	return b.Refuse(err)
}

// borrow returns an empty batch for a few operations, to be released when their results
// have been taken out of it.
func (g *Grid) borrow() *Batch {
	if b, ok := g.batches.Get().(*Batch); ok {
		return b
	}
	b := g.NewBatch()
	b.borrowed = true
	return b
}

func (g *Grid) release(b *Batch) {
	b.Reset()
	g.batches.Put(b)
}

// NewAtomicBatch returns an empty batch whose operations take effect together or
// not at all. They must lie in one partition: see [ErrCrossPartition].
func (g *Grid) NewAtomicBatch() *Batch {
	b := g.NewBatch()
	b.atomic = true
	return b
}

// Reset empties the batch.
func (b *Batch) Reset() {
	for _, first := range b.firsts {
		b.lasts[b.links[first-1].partition] = 0
	}
	clear(b.steps)
	clear(b.lookups)
	clear(b.ops)
	clear(b.links)
	clear(b.results)
	b.steps, b.lookups, b.ops, b.links = b.steps[:0], b.lookups[:0], b.ops[:0], b.links[:0]
	b.results, b.firsts, b.staged = b.results[:0], b.firsts[:0], false
	b.unfit, b.syncErr.read, b.syncErr.write = false, nil, nil
	b.direct.Forget()
	b.outbox.reset()
}

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.steps) }

// Do adds an operation on a key and returns its place. The operation's slices
// must not change before the batch has run. Fields that it writes are held against the
// key field and the declared fields of their space: see [space.Definition]. What does
// not fit has the result ErrInvalid.
func (b *Batch) Do(op space.Op) int {
	if op.Kind == space.KindFields || len(op.Mutations) > 0 && op.Mutations[0].Field != "" {
		if err := b.g.validateOp(&op); err != nil {
			return b.refuseUnfit(err)
		}
	}
	if !b.formed() {
		return b.refuseUnfit(errUnformed)
	}
	*b.add(space.PartitionOf(op.Key, b.partitions)) = op
	return len(b.steps) - 1
}

// DoIn adds an operation for a given partition, for those without a key. It is sent as
// it is, whatever its space declares. An operation on a key of another partition has the result
// ErrInvalid, unless it reads or takes an entry that an older release has misplaced there.
func (b *Batch) DoIn(p space.PartitionID, op space.Op) int {
	// The leader would refuse the partition's whole command; this refuses the one operation.
	if op.Code != space.OpRead && op.Code != space.OpTake && b.formed() {
		if err := op.CheckPartition(p, b.partitions); err != nil {
			return b.refuseUnfit(err)
		}
	}
	*b.add(p) = op
	return len(b.steps) - 1
}

// Set adds a write of opaque bytes with the lease of their space, whatever the key has now, and returns
// its place. It is [Batch.Do] for the commonest operation, at less cost. Key and value must not change
// before the batch has run.
func (b *Batch) Set(id space.ID, key, value []byte) int {
	if !b.formed() {
		return b.refuseUnfit(errUnformed)
	}
	op := b.add(space.PartitionOf(key, b.partitions))
	op.Code, op.Space, op.Key, op.Kind, op.Value = space.OpWrite, id, key, space.KindBytes, value
	return len(b.steps) - 1
}

// add makes the place of an operation, and returns it to be filled in.
func (b *Batch) add(p space.PartitionID) *space.Op {
	b.ops, b.links = append(b.ops, space.Op{}), append(b.links, opLink{partition: p})
	n := len(b.ops)
	if int(p) >= len(b.lasts) {
		b.growPartitions(int(p) + 1)
	}
	if last := b.lasts[p]; last > 0 {
		b.links[last-1].next = n
	} else {
		b.firsts = append(b.firsts, n)
	}
	b.lasts[p] = n
	b.steps = append(b.steps, batchStep{op: n})
	return &b.ops[n-1]
}

// Get adds a read of a key and returns its place. It sees the operations that
// were added before it, and none of those added after.
func (b *Batch) Get(id space.ID, key []byte) int {
	if !b.formed() {
		return b.refuseUnfit(errUnformed)
	}
	p := space.PartitionOf(key, b.partitions)
	if b.atomic || b.lasts[p] > 0 {
		return b.DoIn(p, space.Op{Code: space.OpRead, Space: id, Key: key})
	}
	b.steps = append(b.steps, batchStep{lookup: len(b.lookups)})
	b.lookups = append(b.lookups, cluster.Lookup{Get: cluster.Get{Partition: p, Space: id, Key: key}})
	return len(b.steps) - 1
}

// Refuse adds an operation that is known to fail, so that the results keep their
// places.
func (b *Batch) Refuse(err error) int {
	b.steps = append(b.steps, batchStep{refuse: err})
	return len(b.steps) - 1
}

// Run carries the batch out and returns when the outcome of every operation is
// known or ctx has ended. The error is ErrCrossPartition, or nil: what became of
// an operation is said by Result.
func (g *Grid) Run(ctx context.Context, b *Batch) error { return g.run(ctx, b, false) }

// run is Run. The operations of a joint batch are in one command, and may fail one by one.
func (g *Grid) run(ctx context.Context, b *Batch, joint bool) error {
	if b.atomic && len(b.firsts) > 1 {
		return ErrCrossPartition
	}
	if b.unfit && b.atomic && !joint {
		for i := range b.steps {
			b.steps[i].refuse = cmp.Or(b.steps[i].refuse, space.ErrAborted)
		}
		return nil
	}
	// A batch that runs again repeats its requests, which is harmless.
	if !b.staged {
		b.staged, b.copies = true, !b.borrowed && g.copiesFor(ctx)
		if g.gate != nil && !b.permitted(access.From(ctx)) {
			return nil
		}
		if b.atomic || g.node == nil || ctx.Err() != nil || !b.runDirectly(ctx, g.node) {
			b.stage(joint)
		}
	}
	b.outbox.send(ctx, b)
	b.syncErr.read, b.syncErr.write = b.direct.Logged(ctx)
	return nil
}

// runLocal is Run for a batch of reads that may be old.
func (g *Grid) runLocal(ctx context.Context, b *Batch) error {
	b.stage(false)
	g.router.Read(ctx, cluster.Local, b.outbox.lookups)
	return nil
}

// stage puts everything into the outbox.
func (b *Batch) stage(joint bool) {
	for i := range b.lookups {
		b.outbox.addLookup(b, &b.lookups[i])
	}
	for _, first := range b.firsts {
		b.outbox.pack(b, first, joint)
	}
}
