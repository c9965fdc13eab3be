package verifier

import (
	"bytes"
	"context"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

// followQueue is how many entries a watch may be ahead of their reservations. It is also the largest page.
const followQueue = 4096

// follow reserves the unique values of all entries of a reader's space, and then of each that changes, until the watch fails.
func (v *Verifier) follow(ctx context.Context, def *space.Definition) (err error) {
	w, err := v.Handle.Watch(ctx, def.Name, handle.WatchOptions{})
	if err != nil {
		return err
	}
	queue := make(chan space.Entry, followQueue)
	var wg sync.WaitGroup
	wg.Go(func() { v.reserveQueued(ctx, def, queue) })
	defer wg.Wait()
	defer close(queue)
	for e, err := range w.Events(ctx) {
		if err != nil {
			return err
		}
		if e.Entry.Value != nil && setsUniqueValue(def, e.Before.Value, e.Entry.Value) {
			queue <- space.Entry{Key: bytes.Clone(e.Entry.Key), Value: bytes.Clone(e.Entry.Value)}
		}
	}
	return ctx.Err()
}

func setsUniqueValue(def *space.Definition, before, after []byte) bool {
	for i := range def.Constraints {
		if u := &def.Constraints[i]; u.Kind == space.Unique && !bytes.Equal(constraint.Reservation(def, u, before), constraint.Reservation(def, u, after)) {
			return true
		}
	}
	return false
}

// reserveQueued takes entries from the queue, as many at once as are waiting, until that is closed. A page that fails is tried
// again.
func (v *Verifier) reserveQueued(ctx context.Context, def *space.Definition, queue <-chan space.Entry) {
	for first := range queue {
		page := []space.Entry{first}
		for range len(queue) {
			page = append(page, <-queue)
		}
		for i := range def.Constraints {
			if u := &def.Constraints[i]; u.Kind == space.Unique && ctx.Err() == nil {
				v.retry(ctx, def, func() error { return v.reserveRows(ctx, def, u, page) })
			}
		}
	}
}

// reserveRows is verifyPage for rows, which the database has checked. If the grid has acknowledged another entry with the
// value of a row, the database will refuse that one. The row then needs the reservation, so it takes it now.
func (v *Verifier) reserveRows(ctx context.Context, def *space.Definition, u *space.Constraint, page []space.Entry) error {
	unsettled, err := v.reserve(ctx, def, u, page)
	for i := 0; i < len(unsettled) && err == nil; i++ {
		err = v.Transact(ctx, func(tx constraint.Txn) error { return constraint.Seize(tx, def, u, unsettled[i]) })
	}
	return err
}
