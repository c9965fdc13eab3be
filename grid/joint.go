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
func (g *Grid) RunJoint(ctx context.Context, b *Batch) error {
	if !b.atomic {
		return errors.New("grid: only an atomic batch can be joint (see NewAtomicBatch)")
	}
	return g.run(ctx, b, true)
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
