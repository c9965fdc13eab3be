package grid

import (
	"cmp"
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Size limits of the commands that a batch is split into. They are below the limits of a log entry,
// so that commands from several clients can share one.
const (
	maxBatchOps   = 512
	maxBatchBytes = 128 << 10
)

// Batch is a list of operations that are sent together: one command per partition, in parallel.
// Operations in the same partition take effect in the order in which they were added. There is no
// ordering between partitions. Operations on an eventual space that is open in this process run
// locally, before the others: see [OpenEventual].
//
// A Batch is not safe for concurrent use. It can be reused after Reset.
type Batch struct {
	g      *Grid
	atomic bool
	unfit  int // the first operation on a key that was rejected when it was added, 1-based; 0: none
	// withheld is why Run has sent nothing: space.ErrAborted because of unfit, or the error of every operation.
	withheld error
	// partitions is the grid's partition count, or 0 if not known yet. A batch may be created before
	// its grid is formed.
	partitions int
	steps      []batchStep

	lookups []cluster.Lookup
	queries bool // a lookup has a query
	joined  joinedReads
	ops     []space.Op
	links   []opLink       // parallel to ops
	results []space.Result // of ops that ran on the single-member fast path
	firsts  []int          // each partition's first op, 1-based, in order of addition
	lasts   []int          // by partition: its last op, 1-based; 0: none

	local      []localOp
	views      *view.Table // valid if viewsKnown
	viewsKnown bool

	// borrowed marks a batch from this package's pool. copies means that results must be copied.
	borrowed, copies bool

	staged bool // all that did not run on the fast path is in the outbox
	direct cluster.Direct
	piece  partitionScratch
	outbox batchOutbox
	// syncErr is set if the fast path ran operations but their sync to disk was not confirmed.
	syncErr struct{ read, write error }
}

// batchStep is an operation as the caller indexes it.
type batchStep struct {
	op     int // index in ops, 1-based; 0: a lookup, local, or rejected
	lookup int
	local  int // index in local, 1-based
	refuse error
	// query is set if a read of an entry stands for an OpStructure.
	query *structure.Query
}

// opLink links an operation to the next one in its partition, and to its result.
type opLink struct {
	partition space.PartitionID
	joined    bool          // it shares a command with the previous one: see Batch.Join
	next      int           // 1-based; 0: none
	call      *cluster.Call // nil: the result is in results
	at        int           // index in the call
}

// NewBatch returns an empty batch whose operations succeed or fail independently. Operations on
// keys that are added before the grid is formed fail with ErrUnavailable: see [Grid.Ready].
func (g *Grid) NewBatch() *Batch { return &Batch{g: g} }

// formed reports whether the partition count is known, so that keys can be routed.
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

// growPartitions extends lasts to the given number of partitions.
func (b *Batch) growPartitions(partitions int) {
	b.lasts = append(b.lasts, make([]int, max(partitions-len(b.lasts), 0))...)
}

// refuseUnfit is Refuse for an error that fails an atomic batch as a whole.
func (b *Batch) refuseUnfit(err error) int {
	b.unfit = cmp.Or(b.unfit, len(b.steps)+1)
	return b.Refuse(err)
}

// refuseAll makes err the outcome of the batch and of all its operations.
func (b *Batch) refuseAll(err error) {
	b.withheld = err
	for i := range b.steps {
		b.steps[i].refuse = err
	}
}

// borrow returns an empty batch from the pool, for a few operations. Release it after reading its
// results.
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

// NewAtomicBatch returns an empty batch whose operations take effect together or not at all. They
// must all be in one partition: see [ErrCrossPartition].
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
	clear(b.local)
	b.local, b.views, b.viewsKnown = b.local[:0], nil, false
	b.steps, b.lookups, b.ops, b.links = b.steps[:0], b.lookups[:0], b.ops[:0], b.links[:0]
	b.results, b.firsts, b.staged = b.results[:0], b.firsts[:0], false
	b.unfit, b.withheld, b.syncErr.read, b.syncErr.write = 0, nil, nil, nil
	b.joined.ranges, b.queries = b.joined.ranges[:0], false
	b.direct.Forget()
	b.outbox.reset()
}

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.steps) }

// Do adds an operation on a key and returns its index in the batch. Do not modify the operation's
// slices until the batch has run.
//
// The fields that it writes are validated against the space's key field and declared fields: see
// [space.Definition]. If they do not match, its result is ErrInvalid. A remote handle first fetches the
// definition again, so Do may then block for up to a second.
func (b *Batch) Do(op space.Op) int {
	if op.Code == space.OpStructure {
		return b.doStructure(&op)
	}
	op.Key = b.g.storedKey(op.Space, op.Key)
	if op.Kind == space.KindFields || len(op.Mutations) > 0 && op.Mutations[0].Field != "" || b.g.testsSQLTypes(&op) {
		if err := b.g.validateOp(&op); err != nil {
			return b.refuseUnfit(err)
		}
	}
	if !b.formed() {
		return b.refuseUnfit(errUnformed)
	}
	if v := b.eventualView(op.Space); v != nil && len(op.Key) > 0 {
		return b.addLocal(v, &op)
	}
	*b.add(b.g.partitionOf(op.Space, op.Key)) = op
	return len(b.steps) - 1
}

// DoIn adds an operation for a given partition and returns its index. Use it for operations without
// a key. The operation is not validated against the space's declared fields.
//
// An operation on a key of another partition fails with ErrInvalid, unless it reads or takes an
// entry that an older release misplaced there.
func (b *Batch) DoIn(p space.PartitionID, op space.Op) int {
	// The leader would reject the partition's whole command; this rejects only the one operation.
	if op.Code != space.OpRead && op.Code != space.OpTake && b.formed() && !b.g.together(op.Space) {
		if err := op.CheckPartition(p, b.partitions); err != nil {
			return b.refuseUnfit(err)
		}
	}
	if v := b.eventualView(op.Space); v != nil && len(op.Key) > 0 {
		return b.addLocal(v, &op)
	}
	*b.add(p) = op
	return len(b.steps) - 1
}

// Set adds an unconditional write of raw bytes with the space's default lease, and returns its
// index. It is a cheaper form of [Batch.Do] for the most common operation. Do not modify key or
// value until the batch has run.
func (b *Batch) Set(id space.ID, key, value []byte) int {
	if !b.formed() {
		return b.refuseUnfit(errUnformed)
	}
	if v := b.eventualView(id); v != nil {
		return b.addLocal(v, &space.Op{Code: space.OpWrite, Space: id, Key: key, Value: value})
	}
	op := b.add(b.g.partitionOf(id, key))
	op.Code, op.Space, op.Key, op.Kind, op.Value = space.OpWrite, id, key, space.KindBytes, value
	return len(b.steps) - 1
}

// add appends an empty operation and returns it for the caller to fill in.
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

// Get adds a read of a key and returns its index. The read sees the operations added before it, and
// none of those added after it, unless it follows a [Batch.GetMany].
func (b *Batch) Get(id space.ID, key []byte) int {
	if !b.formed() {
		return b.refuseUnfit(errUnformed)
	}
	if len(key) > space.MaxKeyBytes {
		return b.refuseUnfit(handle.LongKey(key))
	}
	key = b.g.storedKey(id, key)
	if v := b.eventualView(id); v != nil {
		return b.addLocal(v, &space.Op{Code: space.OpRead, Space: id, Key: key})
	}
	p := b.g.partitionOf(id, key)
	if b.atomic || b.lasts[p] > 0 && len(b.joined.ranges) == 0 {
		return b.DoIn(p, space.Op{Code: space.OpRead, Space: id, Key: key})
	}
	b.steps = append(b.steps, batchStep{lookup: len(b.lookups)})
	b.lookups = append(b.lookups, cluster.Lookup{}) // filled in place, since it is large to copy
	get := &b.lookups[len(b.lookups)-1].Get
	get.Partition, get.Space, get.Key = p, id, key
	return len(b.steps) - 1
}

// Refuse adds a placeholder whose result is err, so that later results keep their indexes.
func (b *Batch) Refuse(err error) int {
	b.steps = append(b.steps, batchStep{refuse: err})
	return len(b.steps) - 1
}

// Run executes the batch. It blocks until the outcome of every operation is known or ctx ends. It
// returns only ErrCrossPartition or nil: get the outcome of each operation from [Batch.Result].
func (g *Grid) Run(ctx context.Context, b *Batch) error { return g.run(ctx, b, false) }

// run implements Run. The operations of a joint batch share one command but may fail independently.
func (g *Grid) run(ctx context.Context, b *Batch, joint bool) error {
	if b.atomic && len(b.firsts) > 1 {
		b.withheld = ErrCrossPartition
		return ErrCrossPartition
	}
	if b.unfit > 0 && b.atomic && !joint {
		b.withheld = space.ErrAborted
		for i := range b.steps {
			b.steps[i].refuse = cmp.Or(b.steps[i].refuse, space.ErrAborted)
		}
		return nil
	}
	// Running a batch again resends the same requests, which is harmless.
	if !b.staged {
		b.staged, b.copies = true, !b.borrowed && g.copiesFor(ctx)
		if !b.borrowed && !b.atomic && len(b.lookups) > 0 {
			options := hosting.OptionsOf(ctx)
			if options.NoTouch {
				b.leaveUntouched()
			}
			if len(b.ops) == 0 && options.LocalReads != 0 {
				return g.runLocal(ctx, b)
			}
		}
		if g.gate != nil && !b.permitted(access.From(ctx)) {
			return nil
		}
		if len(b.local) > 0 && (!b.runLocalOps(ctx, joint) || len(b.local) == len(b.steps)) {
			return nil
		}
		b.prepare(ctx, joint)
	}
	b.outbox.sendShielded(ctx, b)
	b.syncErr.read, b.syncErr.write = b.direct.Logged(ctx)
	if len(b.joined.ranges) > 0 {
		b.readJoined(ctx)
	}
	b.readAllPages(ctx, cluster.Linearizable)
	return nil
}

// leaveUntouched keeps the lookups from counting as uses. Members of earlier releases track none, and lack the flag.
func (b *Batch) leaveUntouched() {
	known := b.g.router.State().Level >= space.LevelEviction
	for i := range b.lookups {
		b.lookups[i].Untouched = known
	}
}

// prepare runs what it can on the single-member fast path, and puts the rest into the outbox. It leaves
// out the lookups that readJoined answers.
func (b *Batch) prepare(ctx context.Context, joint bool) {
	all := b.lookups
	if len(b.joined.ranges) > 0 {
		if len(b.ops) == 0 {
			return
		}
		b.lookups = all[:b.firstJoined()]
	}
	if b.atomic || b.g.node == nil || ctx.Err() != nil || b.writesToView() || !b.runDirectly(ctx, b.g.node) {
		b.stage(joint)
	}
	b.lookups = all
}

// runLocal is Run for a batch of reads that may be stale.
func (g *Grid) runLocal(ctx context.Context, b *Batch) error {
	if g.gate != nil && !b.permitted(access.From(ctx)) {
		return nil
	}
	b.runLocalOps(ctx, false)
	b.stage(false)
	if rest := g.readViews(ctx, b.outbox.lookups); len(rest) > 0 {
		g.router.Read(ctx, cluster.Local, rest)
		b.readAllPages(ctx, cluster.Local)
	}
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
