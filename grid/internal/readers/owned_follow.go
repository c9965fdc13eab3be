package readers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// The replication stream only names the keys of a table that the grid writes. This file passes them to its rereader.

// rereaderOf blocks until a table with Follow has its rereader, which it then keeps.
func (o *ownedTables) rereaderOf(ctx context.Context, table int) (*rereader, error) {
	for {
		stepped := o.rounds.Changed()
		o.followedMu.Lock()
		x := o.followed[table]
		o.followedMu.Unlock()
		if x != nil {
			return x, nil
		}
		select {
		case <-stepped:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (o *ownedTables) addFollowed(x *rereader) {
	o.followedMu.Lock()
	defer o.followedMu.Unlock()
	o.followed[x.table] = x
}

func (o *ownedTables) followedRereaders() []*rereader {
	o.followedMu.Lock()
	defer o.followedMu.Unlock()
	return slices.Collect(maps.Values(o.followed))
}

// describe completes a status by what concerns the followed tables of the grid.
func (o *ownedTables) describe(s *overview.Reader) {
	db, waiting := o.db.Load(), o.outbox.lastReport().waiting
	o.outbox.rejections.describe(s)
	for i := 0; db != nil && i < len(s.Tables); i++ {
		t := &s.Tables[i]
		if t.Follow, t.Rejected = db.tables[i].Follow, waiting[t.Space]; db.tables[i].Shared {
			t.Owner = string(source.OwnerShared)
		}
	}
}

// restartStream makes a new replication slot if no load has done so, because the grid has all tables already.
func (r *run) restartStream(ctx context.Context, db *database, w *writer) error {
	if r.lost == nil && w.resumable() != 0 {
		return nil
	}
	if !w.snapshot.stored {
		if _, err := w.commit(ctx, w.snapshotBatch(), unchanged); err != nil {
			return err
		}
	}
	snapshot, err := db.Snapshot(ctx, true)
	if err != nil {
		return err
	}
	if r.lost != nil {
		r.progress.reloaded(r.lost)
	}
	return errors.Join(r.loadSnapshot(ctx, db, w, snapshot, make([][]bool, len(db.tables)), true), snapshot.Close())
}

// detachSink precedes a reload, by which an operator keeps the tables. The changelog may still have the writes that they
// lack, and a resync would put those over what SQL has written to a shared table. It blocks until the database answers.
func (r *run) detachSink(ctx context.Context) error {
	for pause := minRetry; ; pause = min(2*pause, maxRetry) {
		db, err := r.open(r.reader.Name, r.reader.Kind, r.reader.Config)
		if err == nil {
			if records, ok := db.Source.(source.Sharer); ok && db.shares() {
				err = records.Detach(ctx)
			}
			r.close(db)
		}
		if err == nil {
			r.progress.update(func(s *overview.Reader) { s.Trouble = "" })
			return nil
		}
		if r.progress.fail(err); !backoff.Pause(ctx, pause) {
			return ctx.Err()
		}
	}
}

// readChanged has the rows of events read again, in the tables that the grid writes.
func (f *follower) readChanged(ctx context.Context, events []source.Event) error {
	keys, truncated := map[int][][]byte{}, map[int]bool{}
	for i := range events {
		switch e := &events[i]; {
		case e.Op == source.Commit || !f.w.tables[e.Table].Follow:
		case e.Op == source.Truncate:
			truncated[e.Table] = true
		case validKey(e.Key) && e.At > f.w.positions[f.w.partitionOf(e.Key)].at:
			keys[e.Table] = append(keys[e.Table], e.Key)
		}
	}
	for table := range f.w.tables {
		if keys[table] == nil && !truncated[table] {
			continue
		}
		x, err := f.owned.rereaderOf(ctx, table)
		if err != nil {
			return err
		}
		if truncated[table] {
			x.sweepAgain()
		}
		if err := x.readNamed(ctx, keys[table]); err != nil {
			return err
		}
	}
	return nil
}

// flushBeforeRefresh precedes refreshWritten, once for all tables. The flush compares the watermarks first, and brings a
// database that is behind up to date or waits for the operator.
func (f *follower) flushBeforeRefresh(ctx context.Context, table int) error {
	if _, err := f.owned.rereaderOf(ctx, table); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if err := f.Grid.FlushSink(ctx, f.reader.Name); err != nil {
		return fmt.Errorf("the reader waits for its sink: %w", err)
	}
	return nil
}

// refreshWritten is refresh for a table that the grid writes, whose changes the stream may have missed.
func (f *follower) refreshWritten(ctx context.Context, db *database, table int) error {
	x, err := f.owned.rereaderOf(ctx, table)
	if err != nil {
		return err
	}
	pruning, err := f.pruneAnnounced(ctx, &f.reader)
	if err != nil {
		return err
	}
	for cursor := [][]byte(nil); ; {
		rows, next, err := db.Page(ctx, table, cursor) // the first also publishes the table
		if err != nil {
			return err
		}
		if pruning {
			break
		}
		if err := x.readMissing(ctx, rows); err != nil {
			return err
		}
		if cursor = next; next == nil {
			break
		}
	}
	x.sweepAgain()
	return nil
}

// removeOutside removes the entries whose rows a new where leaves out, as if SQL had moved them there. An entry with a
// write on its way goes once the sink has stored that.
func (f *follower) removeOutside(ctx context.Context, table int) error {
	x, err := f.owned.rereaderOf(ctx, table)
	if err != nil {
		return err
	}
	return scan(ctx, f.router, x.def.ID, nil, func(entries []space.Entry) error {
		keys := make([][]byte, len(entries))
		for i := range entries {
			keys[i] = entries[i].Key
		}
		return x.readNamed(ctx, keys)
	})
}

// readMissing gives entries to those rows that have none.
func (x *rereader) readMissing(ctx context.Context, rows []source.Row) error {
	keys := make([][]byte, len(rows))
	for i := range rows {
		keys[i] = rows[i].Key
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return !validKey(key) })
	entries, err := readEntries(ctx, x.router, x.def.ID, keys)
	if err != nil {
		return err
	}
	var missing [][]byte
	for i := range entries {
		if entries[i].Version == 0 {
			missing = append(missing, keys[i])
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if err := x.awaitMemory(ctx); err != nil {
		return err
	}
	return x.readNamed(ctx, missing)
}
