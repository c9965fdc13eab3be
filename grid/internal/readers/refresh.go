package readers

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// maxWindowKeys limits the keys that a pageWindow holds. Beyond it the page is read again.
const maxWindowKeys = 100_000

// A refresh reads a followed table again while its space serves and all tables are followed. It is an
// incremental snapshot, as in DBLog: it opens a window, reads a page, waits until the follower has passed
// the end of the log, and writes the rows that the log has not changed within the window. So a page never
// replaces a newer row, and rows that are equal to their entries cause no change. A second pass goes
// through the entries in the same way, and removes those without a row.

// pageWindow collects the keys of a table that the log changes while a page is read.
type pageWindow struct {
	table   int
	changed map[string]bool
	void    bool // there were too many keys, or the table was truncated
}

// note takes in an event that is being applied. x may be nil.
func (x *pageWindow) note(e *source.Event) {
	if x == nil || x.void || e.Table != x.table {
		return
	}
	x.changed[string(e.Key)] = true
	x.void = e.Op == source.Truncate || len(x.changed) > maxWindowKeys
}

// beginMigration asks the source which followed tables are stale, and stores that before any of their
// rows are followed, so that an interrupted refresh is repeated.
func (r *run) beginMigration(ctx context.Context, db *database, w *writer) (source.Migration, error) {
	restored := slices.ContainsFunc(w.positions, func(p position) bool { return p.refreshes != w.snapshot.refreshes })
	stale := make([]bool, len(db.tables))
	for i, t := range db.tables {
		stale[i] = t.Owner == source.OwnerDatabase && (restored || slices.Contains(w.unloaded(i), true)) || t.Follow && restored
	}
	m, err := db.Migrate(ctx, w.snapshot.state, stale)
	if err != nil || bytes.Equal(m.Begun, w.snapshot.state) {
		return m, err
	}
	w.snapshot.state = m.Begun
	_, err = w.commit(ctx, w.snapshotBatch(), unchanged)
	return m, err
}

// refreshAll refreshes the stale tables, one after the other.
func (f *follower) refreshAll(ctx context.Context, db *database, m *source.Migration) error {
	if !slices.Contains(m.Stale, true) {
		return nil
	}
	// Changes from before the table was altered must not count as newer than a page.
	if err := f.awaitHead(ctx, db); err != nil {
		return err
	}
	flushed := false
	for i, stale := range m.Stale {
		if !stale {
			continue
		}
		var err error
		refresh := f.refresh
		if db.tables[i].Follow {
			if refresh = f.refreshWritten; !flushed {
				err, flushed = f.flushBeforeRefresh(ctx, i), true
			}
		}
		if err == nil && i < len(m.Moved) && m.Moved[i] { // first, so that memory never has the rows of both conditions
			err = f.removeOutside(ctx, i)
		}
		if err == nil {
			err = refresh(ctx, db, i)
		}
		if err != nil {
			return fmt.Errorf("refresh of table %s: %w", db.tables[i].Name, err)
		}
		f.log.Info("a table has been read again", "table", db.tables[i].Name, "space", db.tables[i].Space)
	}
	return f.withWriter(ctx, func(w *writer) error {
		if err := f.recordUnfit(ctx, w); err != nil {
			return err
		}
		w.snapshot.state, w.snapshot.refreshes = m.Done, w.snapshot.refreshes+1
		_, err := w.commit(ctx, w.snapshotBatch(), func(_ int, at *position) bool { at.refreshes = w.snapshot.refreshes; return true })
		return err
	})
}

// refresh makes a space equal to its table. Partitions that lack the table are emptied first, and
// answer "loading" until it is copied.
func (f *follower) refresh(ctx context.Context, db *database, table int) error {
	var added bool
	err := f.withWriter(ctx, func(w *writer) error {
		unloaded := w.unloaded(table)
		added = !slices.Contains(unloaded, false)
		if err := w.empty(ctx, table, unloaded); err != nil {
			return err
		}
		return w.dropLetters(ctx, w.spaces[table], w.partitions(func(*position) bool { return true }))
	})
	if err == nil {
		err = f.copyPages(ctx, db, table)
	}
	if err == nil {
		err = f.withWriter(ctx, func(w *writer) error { return w.finish(ctx, table, w.unloaded(table)) })
	}
	if err != nil {
		return err
	}
	if f.progress.setLoaded(table, true); added {
		return nil
	}
	return f.checkEntries(ctx, db, table)
}

func (f *follower) copyPages(ctx context.Context, db *database, table int) error {
	var cursor, next [][]byte
	var rows []source.Row
	for copied, checked := int64(0), time.Now(); ; cursor = next {
		err := f.applyPage(ctx, db, table, func() (_ []source.Row, gone [][]byte, err error) {
			rows, next, err = db.Page(ctx, table, cursor)
			return rows, nil, err
		})
		if err == nil && time.Since(checked) > memoryEvery {
			err, checked = f.awaitMemory(ctx), time.Now()
		}
		copied += int64(len(rows))
		f.progress.update(func(s *overview.Reader) { s.Tables[table].Rows = copied })
		if err != nil || next == nil {
			return err
		}
	}
}

// checkEntries removes the entries that have no row. If the table is loaded on a miss, it also rewrites the others.
func (f *follower) checkEntries(ctx context.Context, db *database, table int) error {
	return scan(ctx, f.router, f.w.spaces[table], nil, func(entries []space.Entry) error {
		keys := make([][]byte, len(entries))
		for i := range entries {
			keys[i] = entries[i].Key
		}
		return f.applyPage(ctx, db, table, func() (rows []source.Row, gone [][]byte, err error) {
			rows, err = db.Lookup(ctx, table, keys)
			found := make(map[string]bool, len(rows))
			for i := range rows {
				found[string(rows[i].Key)] = true
			}
			if !db.tables[table].OnMiss {
				rows = nil
			}
			return rows, slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return found[string(key)] }), err
		})
	})
}

// applyPage calls read within a window, and then writes its rows and deletes its keys, except those that
// the log has changed meanwhile.
func (f *follower) applyPage(ctx context.Context, db *database, table int, read func() (rows []source.Row, gone [][]byte, err error)) error {
	for {
		window := &pageWindow{table: table, changed: map[string]bool{}}
		if err := f.withWriter(ctx, func(*writer) error { f.window = window; return nil }); err != nil {
			return err
		}
		rows, gone, err := read()
		if err == nil && len(rows)+len(gone) > 0 {
			err = f.awaitHead(ctx, db)
		}
		if err != nil {
			return err
		}
		err = f.withWriter(ctx, func(w *writer) error {
			if f.window = nil; window.void {
				return nil
			}
			return f.writePage(ctx, w, window, rows, gone)
		})
		if err != nil || !window.void {
			return err
		}
	}
}

func (f *follower) writePage(ctx context.Context, w *writer, window *pageWindow, rows []source.Row, gone [][]byte) error {
	b := w.newBatch()
	for _, key := range gone {
		if !window.changed[string(key)] {
			w.remove(b, w.partitionOf(key), window.table, key)
		}
	}
	for i := range rows {
		if window.changed[string(rows[i].Key)] {
			continue
		}
		if err := w.put(b, w.partitionOf(rows[i].Key), window.table, &rows[i]); err != nil {
			return err
		}
		if len(b.data) >= loadBytes {
			if _, err := w.commit(ctx, b, unchanged); err != nil {
				return err
			}
			b.reset()
		}
	}
	_, err := w.commit(ctx, b, unchanged)
	w.reportLetters()
	return err
}

// awaitHead blocks until the follower has applied what the database has committed so far.
func (f *follower) awaitHead(ctx context.Context, db *database) error {
	log, err := db.Log(ctx)
	for err == nil {
		advanced := f.advanced.Changed()
		if f.reached.Load() >= uint64(log.Head) {
			break
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}
