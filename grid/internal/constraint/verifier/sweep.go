package verifier

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// sweepInterval is how often the reservations are counted.
	sweepInterval = 5 * time.Second
	// A sweep reads all reservations and their holders. So it begins only once they outnumber the values that the entries
	// can have by a share of 1/staleShare, and by minStale.
	staleShare, minStale = 4, 1024
	// releasesTogether is how many reservations one transaction removes.
	releasesTogether = 32
)

// sweep removes stale reservations until ctx ends.
func (v *Verifier) sweep(ctx context.Context, id space.ID) {
	for backoff.Pause(ctx, sweepInterval) {
		due, err := v.sweepDue(ctx, id)
		if err == nil && due {
			err = v.scan(ctx, id, func(page []space.Entry) error { return v.release(ctx, page) })
		}
		if err != nil && ctx.Err() == nil {
			v.Log.Debug("stale reservations of unique values are not removed; trying again", "err", err)
		}
	}
}

func (v *Verifier) sweepDue(ctx context.Context, id space.ID) (bool, error) {
	reservations, err := v.Count(ctx, id)
	if err != nil || reservations < minStale {
		return false, err
	}
	var values int64
	for _, def := range v.Router.State().Spaces {
		for _, c := range def.Constraints {
			if c.Kind != space.Unique || def.Source.ReadOnly {
				continue
			}
			entries, err := v.Count(ctx, def.ID)
			if err != nil {
				return false, err
			}
			values += entries
		}
	}
	return reservations >= values+values/staleShare+minStale, nil
}

// staleReservation is one that a read outside a transaction has found stale. def is nil if its space has been dropped.
type staleReservation struct {
	def *space.Definition
	key []byte
}

// release removes the stale ones among some reservations.
func (v *Verifier) release(ctx context.Context, page []space.Entry) error {
	stale, err := v.findStale(ctx, page)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(stale, releasesTogether) {
		// A claimed holder may fail the transaction. The next sweep tries again.
		_ = v.Transact(ctx, func(tx constraint.Txn) (err error) {
			for i := 0; i < len(some) && err == nil; i++ {
				err = constraint.Release(tx, some[i].def, some[i].key)
			}
			return err
		})
	}
	return ctx.Err()
}

func (v *Verifier) findStale(ctx context.Context, page []space.Entry) (stale []staleReservation, err error) {
	// The state is at least as new as the reservations, so that no constraint of theirs is unknown.
	if err := v.Router.Agree(ctx); err != nil {
		return nil, err
	}
	var lookups []*router.Lookup
	var read []staleReservation
	for i := range page {
		def, _ := v.Router.State().SpaceByID(access.ReservedFor(page[i].Key))
		if def == nil {
			stale = append(stale, staleReservation{key: page[i].Key})
			continue
		}
		lookups, read = append(lookups, v.lookup(def.ID, page[i].Value)), append(read, staleReservation{def, page[i].Key})
	}
	if err := v.read(ctx, lookups); err != nil {
		return nil, err
	}
	for i, l := range lookups {
		if !constraint.Holds(read[i].def, l.Found.Entry.Value, read[i].key) {
			stale = append(stale, read[i])
		}
	}
	return stale, nil
}
