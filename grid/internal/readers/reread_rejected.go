package readers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// restoredPatience is how long a wait for the reader waits for a sink that is paused or behind: see passRestores.
const restoredPatience = 2 * time.Second

// passRestores has the sink pass the changes by which entries have got their rows back, once for each wait for the reader. It
// reports whether the next round can then remove their records. Until that, the sink rejects what refers to those entries.
func (x *rereader) passRestores(ctx context.Context, round uint64) (again bool) {
	var restored bool
	x.withKeys(func(w *waitingKeys) {
		for _, k := range w.keys {
			restored = restored || k.restored != 0 && k.due == k.restored
		}
	})
	if !restored || x.passed == round {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, restoredPatience)
	defer cancel()
	x.passed = round
	return x.Grid.FlushSink(ctx, x.reader.Name) == nil
}

// restoreRejected gives the entries of rejected writes their rows back, for a host that runs no rereaders because its reader
// is being removed. The sink must have been flushed.
func (r *run) restoreRejected(ctx context.Context, db *database) error {
	from, rereads := db.rereader()
	records, ok := db.Source.(source.Sharer)
	if !rereads || !ok || !db.shares() || r.pause.paused {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	for i, t := range db.tables {
		def, ok := r.router.State().Space(t.Space)
		if !ok || t.Owner != source.OwnerGrid {
			continue
		}
		keys, err := records.RecordedKeys(ctx, def.ID, 1)
		if err == nil && len(keys) > 0 {
			err = r.newRereader(db, from, i, def, make(chan struct{}, 1)).readRecorded(ctx)
		}
		if err != nil {
			return fmt.Errorf("entries of table %s may still have rejected writes: %w", t.Name, err)
		}
	}
	return nil
}

// readRecorded runs a new rereader, without its sweep, until it has read the keys of which the sink has records.
func (x *rereader) readRecorded(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	x.swept = x.mu.epoch
	x.setPlan(rereadPlan{policy: &rereadPolicy{all: true, follows: true}, round: 1})
	running.Go(func() { x.loop(ctx) })
	for x.lastReport().round == 0 {
		select {
		case <-x.reported:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if differences := x.lastReport().differences; len(differences) > 0 {
		return errors.New(differences[0])
	}
	return nil
}
