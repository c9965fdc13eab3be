package readers

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// A load sends a batch when it has loadBytes, or loadOps for one partition. Larger ones would delay
	// the writes of clients, which share the log.
	loadBytes = 1 << 20
	loadOps   = 2048
	// memoryEvery is how often a load looks at the members' memory.
	memoryEvery = 2 * time.Second
)

// load brings the tables that partitions lack. If the reader cannot resume, those are all that the
// database owns. If it can, those are left to a refresh, which does not stop the others.
func (r *run) load(ctx context.Context, db *database, w *writer) error {
	restart := db.followed() && (r.lost != nil || w.resumable() == 0)
	todo := make([][]bool, len(db.tables)) // for each table, the partitions to load
	pending := false
	for i, t := range db.tables {
		todo[i] = w.unloaded(i)
		loaded := !slices.Contains(todo[i], true)
		if t.Owner == source.OwnerDatabase {
			todo[i], loaded = w.partitions(func(*position) bool { return restart }), loaded && !restart
		}
		pending = pending || slices.Contains(todo[i], true)
		r.progress.setLoaded(i, loaded)
	}
	if !pending {
		return nil
	}
	r.progress.update(func(s *overview.Reader) { s.State = overview.ReaderLoading })
	var estimating sync.WaitGroup
	estimating.Go(func() { r.progress.setEstimates(db.estimateRows(ctx)) })
	err := r.prepareSink(ctx, db, w, todo)
	if estimating.Wait(); err != nil {
		return err
	}
	if restart && !w.snapshot.stored {
		if _, err := w.commit(ctx, w.snapshotBatch(), unchanged); err != nil {
			return err
		}
	}
	snapshot, err := db.Snapshot(ctx, restart)
	if err != nil {
		return err
	}
	if r.lost != nil {
		r.progress.reloaded(r.lost)
	}
	err = r.loadSnapshot(ctx, db, w, snapshot, todo, restart)
	return errors.Join(err, snapshot.Close())
}

// estimateRows returns about how many rows each table has, or nil. That is only for the progress, so it leaves it to the
// snapshot to report what is wrong.
func (db *database) estimateRows(ctx context.Context) (rows []int64) {
	if estimator, ok := db.Source.(source.Estimator); ok {
		rows, _ = estimator.EstimateRows(ctx)
		return rows
	}
	if _, described, err := db.Check(ctx); err == nil {
		for i := range described {
			rows = append(rows, described[i].Rows)
		}
	}
	return rows
}

// prepareSink readies the sink for the load of tables that the grid owns. The resync makes it accept
// partitions that have lost their data, and writes nothing of them, because they are emptied first.
// A partition that has another such table has lost nothing, and a resync would rewrite that table's rows.
// The flush ensures that the load reads everything that the grid has written before.
func (r *run) prepareSink(ctx context.Context, db *database, w *writer, todo [][]bool) error {
	needed := false
	bare := w.partitions(func(*position) bool { return true }) // without any table of the grid
	for i, t := range db.tables {
		if t.Owner != source.OwnerGrid {
			continue
		}
		for p := range bare {
			bare[p] = bare[p] && todo[i][p]
		}
		if slices.Contains(todo[i], true) {
			if err := w.empty(ctx, i, todo[i]); err != nil {
				return err
			}
			needed = true
		}
	}
	if !needed {
		return nil
	}
	return awaitSink(ctx, slices.Contains(bare, true), r.flushSink, r.sinkProgress)
}

// loadSnapshot loads tables from a snapshot. With restart, the partitions then continue at its position.
func (r *run) loadSnapshot(ctx context.Context, db *database, w *writer, snapshot source.Snapshot, todo [][]bool, restart bool) error {
	if restart {
		if _, err := w.commit(ctx, w.newBatch(), func(_ int, at *position) bool { at.load, at.at = 0, 0; return true }); err != nil {
			return err
		}
		r.lost = nil
	}
	for i, t := range db.tables {
		if !slices.Contains(todo[i], true) {
			continue
		}
		versions, err := w.begin(ctx, i, todo[i])
		if err == nil && t.Scanned() {
			err = r.copyRows(ctx, w, snapshot, i, todo[i])
		}
		if err == nil {
			err = w.sweep(ctx, i, versions)
		}
		if err == nil {
			if w.reportLetters(); t.Constraints && w.leftOut[w.spaces[i]] != 0 {
				r.owned.awaitLeftOut(ctx) // before the first write
			}
			err = w.finish(ctx, i, todo[i])
		}
		if err != nil {
			return fmt.Errorf("load of table %s: %w", t.Name, err)
		}
		r.progress.setLoaded(i, true)
		r.log.Info("a table is loaded", "table", t.Name, "space", t.Space)
	}
	if !restart {
		return nil
	}
	w.snapshot.load, w.snapshot.state = uint64(rand.Uint32())+1, slices.Clone(snapshot.State())
	_, err := w.commit(ctx, w.snapshotBatch(), func(_ int, at *position) bool {
		at.load, at.at, at.refreshes = w.snapshot.load, snapshot.Position(), w.snapshot.refreshes
		return true
	})
	return err
}

// copyRows writes a table's rows to some partitions. It uses double buffering: the scan fills one batch
// while the other is in flight, so memory does not grow with the table.
func (r *run) copyRows(ctx context.Context, w *writer, snapshot source.Snapshot, table int, in []bool) error {
	filling, sending := w.newBatch(), w.newBatch()
	sent := make(chan error, 1) // holds the result of the last batch, unless that is in flight
	sent <- nil
	rows, checked := int64(0), time.Now()
	flush := func() error {
		err := <-sent
		if err == nil && time.Since(checked) > memoryEvery {
			err, checked = r.awaitMemory(ctx), time.Now()
		}
		if err != nil {
			sent <- err
			return err
		}
		filling, sending = sending, filling
		filling.reset()
		go func(b *batch, rows int64) {
			_, err := w.commit(ctx, b, unchanged)
			if err == nil {
				r.progress.update(func(s *overview.Reader) { s.Tables[table].Rows, s.Trouble = rows, "" })
			}
			sent <- err
		}(sending, rows)
		return nil
	}
	err := snapshot.Scan(ctx, table, func(row *source.Row) error {
		if p := w.partitionOf(row.Key); in[p] {
			if err := w.put(filling, p, table, row); err != nil {
				return err
			}
		}
		if rows++; len(filling.data) < loadBytes && filling.most < loadOps {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	if last := <-sent; last != nil {
		return last
	}
	return err
}

// awaitMemory blocks while a member's memory is nearly full.
func (r *run) awaitMemory(ctx context.Context) error {
	for {
		member, room, ok := r.leastRoom(ctx, pausePercent)
		if !ok || room > 0 {
			return nil
		}
		r.progress.fail(fmt.Errorf("the load is paused, because member %s uses more than %d%% of its memory: free or add memory, or remove the reader", member, pausePercent))
		if !backoff.Pause(ctx, memoryEvery) {
			return ctx.Err()
		}
	}
}
