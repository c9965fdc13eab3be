package grid

import (
	"context"
	"errors"
)

// RunJoint executes an atomic batch whose operations may fail independently. Those that succeed
// become visible together, and a failed one changes nothing. It returns the same errors as Run.
//
// The whole batch waits for locks held by transactions. If its results exceed the 4 MiB of one
// reply, nothing takes effect: one operation reports ErrTooLarge and the others [space.ErrAborted].
// Below [space.LevelAtomic] such an operation fails alone, as does one that hits a lock.
//
// Deprecated: It is internal to the grid.
func (g *Grid) RunJoint(ctx context.Context, b *Batch) error {
	if !b.atomic {
		return errors.New("grid: only an atomic batch can be joint (see NewAtomicBatch)")
	}
	return g.run(ctx, b, true)
}

// Join groups the operations from index from onwards. Those in the same partition take effect at
// the same instant, even if one must wait for a transaction's lock (from [space.LevelAtomic] on).
// They still fail independently. If they exceed [space.MaxOps] or [space.MaxCommandBytes] in one
// partition, all operations in that partition report ErrTooLarge. Join does not apply to
// [Batch.Get].
func (b *Batch) Join(from int) {
	for _, s := range b.steps[from:] {
		if s.op == 0 {
			continue
		}
		if next := b.links[s.op-1].next; next > 0 {
			b.links[next-1].joined = true
		}
	}
}
