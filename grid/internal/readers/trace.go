package readers

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// trace answers source.DoTrace, for the user of ctx. It changes nothing, so a paused reader answers too.
func (m *Manager) trace(ctx context.Context, request []byte) (traced source.Traced, err error) {
	var q source.TraceRequest
	if err := json.Unmarshal(request, &q); err != nil {
		return traced, invalid(err)
	}
	if len(q.Rows) > source.MaxTracedRows {
		return traced, invalid(fmt.Errorf("at most %d rows can be compared at once", source.MaxTracedRows))
	}
	reader, err := m.named(q.Reader)
	if err != nil {
		return traced, err
	}
	_, db, err := m.finder(reader)
	if err != nil {
		return traced, fmt.Errorf("%w: %w", cluster.ErrUnavailable, err)
	}
	who := access.From(ctx)
	hidden := func(name string) bool { return who.May(access.Need{Right: access.Read, Name: name}) != nil }
	ctx = access.With(ctx, nil)
	for _, row := range q.Rows {
		table := slices.IndexFunc(db.tables, func(t source.Table) bool { return t.Space == row.Space })
		if table < 0 || hidden(row.Space) || !validKey(row.Key) {
			continue
		}
		if row, err = m.compareRow(ctx, db, table, row.Key); err != nil {
			return traced, fmt.Errorf("%w: %w", cluster.ErrUnavailable, err)
		}
		traced.Rows = append(traced.Rows, row)
	}
	tracer, ok := db.Source.(source.Tracer)
	if !ok || q.Entry.Space != "" && hidden(q.Entry.Space) {
		return traced, nil
	}
	all, err := tracer.Trace(ctx, q.Entry, q.RequestID)
	if err != nil {
		return traced, fmt.Errorf("%w: %w", cluster.ErrUnavailable, err)
	}
	for _, r := range all {
		if r.Entries = slices.DeleteFunc(r.Entries, func(e source.TracedEntry) bool { return hidden(e.Space) }); len(r.Entries) > 0 {
			traced.Rejections = append(traced.Rejections, r)
		}
	}
	return traced, nil
}

// compareRow reads a row and then its entry, so a write in between shows in the entry's version.
func (m *Manager) compareRow(ctx context.Context, db *database, table int, key []byte) (source.TracedRow, error) {
	result := source.TracedRow{Space: db.tables[table].Space, Key: key}
	def, ok := m.router.State().Space(result.Space)
	if !ok {
		return result, fmt.Errorf("space %s is being created or removed", result.Space)
	}
	row, err := traceRow(ctx, db, table, def, &result)
	if err != nil {
		return result, err
	}
	entries, err := readEntries(ctx, m.router, def.ID, [][]byte{key})
	if err != nil {
		return result, err
	}
	result.Version = uint64(entries[0].Version)
	for name, value := range msgp.EachField(entries[0].Value) {
		column, ok := msgp.Field(row, string(name))
		if !ok {
			column = msgp.AppendNil(nil)
		}
		if result.HasRow && !bytes.Equal(value, column) {
			result.Differs = append(result.Differs, string(name))
		}
	}
	return result, nil
}

// traceRow returns the row that traced names, and notes whether there is one. In a table that the grid writes, it also finds a
// row outside of the reader's where.
func traceRow(ctx context.Context, db *database, table int, def *space.Definition, traced *source.TracedRow) ([]byte, error) {
	t, keys := &db.tables[table], [][]byte{traced.Key}
	traced.Partial = t.Where != ""
	if from, ok := db.rereader(); ok && traced.Partial && t.Owner == source.OwnerGrid {
		found, err := from.Reread(ctx, def.Source.Reader, table, def.ID, keys)
		if err != nil {
			return nil, err
		}
		row, exists := found.Rows[string(traced.Key)]
		traced.HasRow = exists
		return row.Value, nil
	}
	rows, err := db.lookUp(ctx, table, keys)
	row, exists := rows[string(traced.Key)]
	traced.HasRow, traced.Hidden = exists, traced.Partial
	return row, err
}
