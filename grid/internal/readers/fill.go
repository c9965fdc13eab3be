package readers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// maxFillRounds limits how often a fill tries an entry that clients keep writing, before it starts over.
const maxFillRounds = 100

// fill brings the entries of a table that the grid owns up to date with its columns. Entries are newer
// than their rows, so it only copies the values of added columns into those that lack them or have zero,
// as a struct writes an optional field, and removes the fields of dropped ones. Each write is a
// compare-and-set, and is not written behind.
type fill struct {
	table          int
	id             space.ID
	added, removed []string
	columns        map[string]int // of the tableRecord afterwards
}

// pendingFills returns the fills that the adopted layouts need.
func (w *writer) pendingFills() (fills []fill) {
	for i, id := range w.spaces {
		t := w.records[id]
		if t == nil || t.layout == nil || w.tables[i].Owner != source.OwnerGrid {
			continue
		}
		f := fill{table: i, id: id, added: t.unfilled, columns: maps.Clone(t.columns)}
		for name, number := range t.columns {
			named := slices.IndexFunc(t.layout.Columns, func(c source.Column) bool { return c.Name == name })
			if named >= 0 && t.layout.Columns[named].Mapped {
				continue
			}
			// The field of a column that was renamed, or that a restored table lacks, stays. It may be the only copy of a write.
			if delete(f.columns, name); named >= 0 || slices.Contains(t.layout.Dropped, number) {
				f.removed = append(f.removed, name)
			}
		}
		if len(f.added) > 0 || len(f.columns) < len(t.columns) {
			fills = append(fills, f)
		}
	}
	return fills
}

// fillAll runs fills, and ends the migration. It retries them in place, so that following goes on meanwhile.
func (r *run) fillAll(ctx context.Context, db *database, fills []fill, withWriter func(context.Context, func(*writer) error) error) error {
	for i := range fills {
		f := &fills[i]
		for pause := minRetry; ; pause = min(2*pause, maxRetry) {
			err := scan(ctx, r.router, f.id, nil, func(entries []space.Entry) error { return r.fillPage(ctx, db, f, entries) })
			if err == nil && len(f.added) > 0 && db.tables[f.table].Shared {
				err = r.flushSink(ctx, false) // changes from before the fill need columnrule.Added, which ends with it
			}
			if err == nil {
				break
			}
			r.progress.setMigrateIssue(fmt.Sprintf("the entries of table %s do not match its columns yet: %v", db.tables[f.table].Name, err))
			if !backoff.Pause(ctx, pause) {
				return ctx.Err()
			}
			r.progress.setMigrateIssue("")
		}
		err := withWriter(ctx, func(w *writer) error {
			w.records[f.id].columns, w.records[f.id].unfilled = f.columns, nil
			return w.storeRecord(ctx, f.id)
		})
		if err != nil {
			return err
		}
		r.log.Info("a space matches its altered table", "table", db.tables[f.table].Name, "added", f.added, "removed", f.removed)
	}
	r.progress.setMigrating(false)
	return nil
}

func (r *run) fillPage(ctx context.Context, db *database, f *fill, entries []space.Entry) error {
	var keys [][]byte
	scanned := map[string][]byte{}
	for i := range entries {
		has := func(name string) bool { return field(entries[i].Value, name) != nil }
		unset := func(name string) bool { return !has(name) || msgp.IsZero(field(entries[i].Value, name)) }
		if slices.ContainsFunc(f.removed, has) || slices.ContainsFunc(f.added, unset) {
			keys, scanned[string(entries[i].Key)] = append(keys, entries[i].Key), entries[i].Value
		}
	}
	if len(keys) == 0 {
		return nil
	}
	// Afterwards the rows are those of these entries, and not of earlier ones with the same keys.
	if err := r.flushSink(ctx, false); err != nil {
		return err
	}
	rows, err := db.lookUp(ctx, f.table, keys)
	for round := 0; err == nil && len(keys) > 0; round++ {
		if round == maxFillRounds {
			return fmt.Errorf("key %.64q keeps changing", keys[0])
		}
		keys, err = r.fillKeys(ctx, f, keys, scanned, rows)
	}
	return err
}

// fillKeys reads entries and writes their edited values. It returns the keys that a client wrote in between.
func (r *run) fillKeys(ctx context.Context, f *fill, keys [][]byte, scanned, rows map[string][]byte) (again [][]byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	entries, err := readEntries(ctx, r.router, f.id, keys)
	if err != nil {
		return nil, err
	}
	var calls []*cluster.Call
	for i := range entries {
		e := &entries[i]
		if e.Version == 0 {
			continue
		}
		value, err := f.edit(e.Value, scanned[string(keys[i])], rows[string(keys[i])])
		if err != nil {
			return nil, fmt.Errorf("key %.64q: %w", keys[i], err)
		}
		if !bytes.Equal(value, e.Value) {
			calls = append(calls, &cluster.Call{Partition: space.PartitionOf(keys[i], len(r.router.State().Table)), Ops: []space.Op{
				{Code: space.OpPutRow, Space: f.id, Target: r.reader.Number, Kind: space.KindFields, Key: keys[i], Value: value, Match: e.Version},
			}})
		}
	}
	r.router.Do(ctx, slices.Clone(calls))
	for _, c := range calls {
		if c.Err == nil {
			c.Err = c.Reply.Err()
		}
		if errors.Is(c.Err, space.ErrConflict) {
			again = append(again, c.Ops[0].Key)
		} else if c.Err != nil {
			return nil, fmt.Errorf("key %.64q: %w", c.Ops[0].Key, c.Err)
		}
	}
	return again, nil
}

// edit returns an entry's new value. row is nil if there is none. A NULL is not copied, because an
// absent field means the same. scanned is the entry from before the row was read: a zero that it
// lacks is a later write, and stays.
func (f *fill) edit(value, scanned, row []byte) (_ []byte, err error) {
	for _, name := range f.removed {
		if value, err = msgp.UnsetField(nil, value, name); err != nil {
			return nil, err
		}
	}
	for _, name := range f.added {
		switch old, column := field(value, name), field(row, name); {
		case column == nil, bytes.Equal(old, column):
		case old != nil && (!msgp.IsZero(old) || !bytes.Equal(old, field(scanned, name))):
		case msgp.KindOf(column) != msgp.Nil:
			value, err = msgp.SetField(nil, value, name, column)
		case old != nil:
			value, err = msgp.UnsetField(nil, value, name)
		}
		if err != nil {
			return nil, err
		}
	}
	return value, nil
}
