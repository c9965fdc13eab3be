package readers

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// limitsEvery is the interval at which a host looks whether the limits of its spaces have to be compared with their tables.
const limitsEvery = 500 * time.Millisecond

// followLimits keeps the limits of the reader's spaces equal to those of their tables until ctx ends. While a
// table cannot be read, its space keeps the limits that it has.
func (r *run) followLimits(ctx context.Context) {
	var compared lastStamp
	for failing := false; backoff.Pause(ctx, limitsEvery); {
		db := r.db.Load()
		if db == nil || r.reader.Removing {
			continue
		}
		stamp := r.definitionsStamp(db.stamps(ctx))
		if compared.covers(stamp) {
			continue
		}
		var err error
		for i := range db.tables {
			err = errors.Join(err, r.updateLimits(ctx, db, i))
		}
		if err != nil && !failing && ctx.Err() == nil {
			r.log.Warn("the limits of a space cannot be compared with its table, and stay as they are", "err", err)
		}
		failing = err != nil
		compared.record(stamp, !failing)
	}
}

func (r *run) updateLimits(ctx context.Context, db *database, table int) error {
	limiter, ok := db.Source.(source.Limiter)
	def, exists := r.router.State().Space(db.tables[table].Space)
	if !ok || !exists || def.Source.Number != r.reader.Number {
		return nil
	}
	limits, err := db.limits(ctx, limiter, table)
	if err != nil || limits == def.Source.Limits {
		return err
	}
	if _, err := r.router.Control(ctx, &control.SetLimits{Space: def.ID, Reader: r.reader.Number, Limits: limits}); err != nil {
		return err
	}
	r.log.Info("the limits of a space have followed its table", "space", def.Name)
	return nil
}
