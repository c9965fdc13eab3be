package grid

import (
	"cmp"
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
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

// Entry returns what the read at a place of the batch found, or its error. It is
// Result for reads, without an allocation for each.
func (b *Batch) Entry(at int) (space.Entry, error) {
	if s := &b.steps[at]; s.refuse == nil && s.op == 0 {
		l := &b.lookups[s.lookup]
		if err := cmp.Or(l.Err, b.unlogged.read); err != nil {
			return space.Entry{}, err
		}
		return l.Found.Entry, l.Found.Code.Err()
	}
	r, err := b.Result(at)
	if err != nil {
		return space.Entry{}, err
	}
	return r.Entries[0], nil
}
