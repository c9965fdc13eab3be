package transfer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/entry/redisdata"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// dumpBatchBytes is how much a batch writes at most, apart from its last step. It bounds the importer's memory.
const dumpBatchBytes = 4 << 20

var errRemovedMidway = errors.New("it was deleted or evicted while it was being written")

// dumpStep is a step of a key of the dump.
type dumpStep struct {
	redisdata.Step
	record *rdb.Record
	at     int // in the batch, where the removal of the key precedes it if it needs one
}

// dumpWriter writes steps in batches.
type dumpWriter struct {
	g            *grid.Grid
	batch        *grid.Batch
	timeout      time.Duration
	steps        []dumpStep
	size, weight int
	written      *int // keys
	// unfinished has the keys of several steps that have been sent in part, each with its space.
	unfinished map[*rdb.Record]space.ID
}

func (w *dumpWriter) add(ctx context.Context, s dumpStep) error {
	w.steps, w.size, w.weight = append(w.steps, s), w.size+len(s.Op.Value), w.weight+1+s.Elements/elementsInARow
	if w.weight < ImportBatch && w.size < dumpBatchBytes {
		return nil
	}
	return w.flush(ctx)
}

// flush writes the steps so far, and returns the first failure. Steps of other keys may have been written after it.
func (w *dumpWriter) flush(ctx context.Context) (failed error) {
	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	now := time.Now()
	for i := range w.steps {
		s := &w.steps[i]
		if s.Op.Lease = leaseUntil(s.record, now); s.Adds() {
			w.batch.Do(space.Op{Code: space.OpTake, Space: s.Op.Space, Key: s.Op.Key})
		}
		if s.at = w.batch.Do(s.Op); s.First && !s.Last {
			w.unfinished[s.record] = s.Op.Space
		}
	}
	if err := w.g.Run(ctx, w.batch); err != nil {
		return err
	}
	var broken *rdb.Record
	for i := range w.steps {
		s := &w.steps[i]
		switch err := w.outcome(s); {
		case err != nil:
			if broken = s.record; failed == nil {
				failed = fmt.Errorf("%s: %w", describeKey(s.record), err)
			}
		case s.Last && s.record != broken:
			*w.written++
			delete(w.unfinished, s.record)
		}
	}
	clear(w.steps)
	w.batch.Reset()
	w.steps, w.size, w.weight = w.steps[:0], 0, 0
	return failed
}

// removeUnfinished deletes the keys that a failed import has written in part, and says what became of each. It goes on
// after an interrupt, for the time of one request.
func (w *dumpWriter) removeUnfinished(ctx context.Context) (notes []string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.timeout)
	defer cancel()
	for r, id := range w.unfinished {
		b := w.g.NewBatch()
		at := b.Do(space.Op{Code: space.OpTake, Space: id, Key: r.Name})
		err := w.g.Run(ctx, b)
		if err == nil {
			_, err = b.Result(at)
		}
		if err != nil && !errors.Is(err, space.ErrNotFound) {
			notes = append(notes, fmt.Sprintf("warning: %s may be incomplete, and could not be deleted: %v", describeKey(r), err))
		} else {
			notes = append(notes, "left out: "+describeKey(r)+": it was written only in part, and is deleted")
		}
	}
	slices.Sort(notes)
	return notes
}

func (w *dumpWriter) outcome(s *dumpStep) error {
	if s.Adds() {
		if _, err := w.batch.Result(s.at - 1); err != nil && !errors.Is(err, space.ErrNotFound) {
			return err
		}
	}
	r, err := w.batch.Result(s.at)
	if err != nil || s.First {
		return err
	}
	added, err := structop.Result(nil, &r) // only a read needs its request
	if err == nil && !added.Existed && !expired(s.record) {
		return errRemovedMidway
	}
	return err
}

// leaseUntil returns the lease of a key. Each step has one, so the rest of a key that expires between two steps expires too.
func leaseUntil(r *rdb.Record, now time.Time) time.Duration {
	if !r.Expires {
		return space.Forever
	}
	return max(time.UnixMilli(min(r.ExpiresAt, math.MaxInt64/2)).Sub(now), 1)
}
