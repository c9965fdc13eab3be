package verifier

import (
	"bytes"
	"context"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// followQueue is how many entries the stream may be ahead of their reservations. It is also the largest page.
const followQueue = 4096

// follow reserves the unique values of all entries of a reader's space, and then of each that the reader changes, until the
// stream fails. A client's transaction has reserved its own, because a partition that has the constraints refuses any other
// write. Those from before that are left to verify.
func (v *Verifier) follow(ctx context.Context, def *space.Definition) error {
	queue, r := make(chan space.Entry, followQueue), &rivals{holders: map[rival]string{}}
	var wg sync.WaitGroup
	wg.Go(func() { v.reserveQueued(ctx, def, queue, r) })
	defer wg.Wait()
	defer close(queue)
	q := rpc.FollowRequest{Space: def.ID, From: make([]rpc.FollowFrom, len(v.Router.State().Table))}
	for p := range q.From {
		q.From[p].Partition = space.PartitionID(p)
	}
	return v.Router.Follow(ctx, q, func(it rpc.FollowItem) error {
		for _, e := range unreserved(def, &it) {
			queue <- e
		}
		for i := range it.Changes {
			if key := it.Changes[i].Key; r.watches(key) {
				queue <- space.Entry{Key: bytes.Clone(key)} // without a value, it reserves nothing
			}
		}
		return nil
	})
}

// unreserved returns copies of the entries in an item whose unique values may lack their reservations.
func unreserved(def *space.Definition, it *rpc.FollowItem) (entries []space.Entry) {
	add := func(key, before, value []byte) {
		if value != nil && setsUniqueValue(def, before, value) {
			entries = append(entries, space.Entry{Key: bytes.Clone(key), Value: bytes.Clone(value)})
		}
	}
	for i := range it.Entries {
		add(it.Entries[i].Key, nil, it.Entries[i].Value)
	}
	for i := range it.Changes {
		c := &it.Changes[i]
		if (c.Op == space.Written || c.Op == space.Updated || c.Op == space.Released) && !def.Source.WritesBack(c) {
			add(c.Key, c.Before, c.Value)
		}
	}
	return entries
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
func (v *Verifier) reserveQueued(ctx context.Context, def *space.Definition, queue <-chan space.Entry, r *rivals) {
	for first := range queue {
		page := []space.Entry{first}
		for range len(queue) {
			page = append(page, <-queue)
		}
		for i := range def.Constraints {
			if u := &def.Constraints[i]; u.Kind == space.Unique && ctx.Err() == nil {
				v.retry(ctx, def, func() error { return v.reserveRows(ctx, def, u, page, r) })
			}
		}
		r.noteChanges(page)
		v.retry(ctx, def, func() error { return v.settleRivals(ctx, def, r) })
	}
}

// reserveRows is verifyPage for rows, which the database has checked. If the grid has acknowledged another entry with the
// value of a row, the database will refuse that one. The row then needs the reservation, so it takes it now. The
// other entry becomes a rival, since the first page of a stream does not tell the two apart.
func (v *Verifier) reserveRows(ctx context.Context, def *space.Definition, u *space.Constraint, page []space.Entry, r *rivals) error {
	unsettled, err := v.reserve(ctx, def, u, page)
	for i := 0; i < len(unsettled) && err == nil; i++ {
		err = v.Transact(ctx, func(tx constraint.Txn) error {
			displaced, err := constraint.Seize(tx, def, u, unsettled[i])
			if displaced != nil { // also if this attempt fails, since its commit may be in doubt
				r.add(rival{u, string(displaced)})
			}
			return err
		})
	}
	return err
}
