package grid

import (
	"context"
	"errors"
)

// RunJoint carries out an atomic batch whose operations may fail one by one:
// those that succeed are seen together or not at all, a failed one changes
// nothing. It fails as Run does.
//
// The batch waits as a whole for the locks of transactions. If its results exceed the 4 MiB of one
// reply, nothing takes effect: one operation has the result ErrTooLarge, the others
// [space.ErrAborted]. Below [space.LevelAtomic] such an operation fails alone, as does one that
// meets a lock.
func (g *Grid) RunJoint(ctx context.Context, b *Batch) error {
	if !b.atomic {
		return errors.New("grid: only an atomic batch can be joint (see NewAtomicBatch)")
	}
	return g.run(ctx, b, true)
}

// Join keeps the operations that were added from a place on together: those of one partition
// take effect at one moment, also if one has to wait for the lock of a transaction (from
// [space.LevelAtomic] on). They still fail one by one. If they exceed [space.MaxOps] or
// [space.MaxCommandBytes] in one partition, all of those have the result ErrTooLarge.
// It does not apply to [Batch.Get].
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
