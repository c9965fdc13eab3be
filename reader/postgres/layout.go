package postgres

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// loadState is what the grid stores with a load, as JSON. Following compares the database with it.
type loadState struct {
	System   string        `json:"system"`
	Timeline int32         `json:"timeline"`
	Tables   []tableLayout `json:"tables"` // zero for a table that is not followed
}

// tableLayout fingerprints what can change a table's rows without a record in the replication stream.
type tableLayout struct {
	OID uint32 `json:"oid"`
	// Files changes when a partition is added or removed, and when a table is truncated or rewritten.
	Files string `json:"files"`
	// Numbers changes when a mapped column is replaced, and Columns when one is altered in any way.
	Numbers     string `json:"numbers"`
	Columns     string `json:"columns"`
	Publication string `json:"publication"`
	// Settings changes with the settings that select rows and columns, and Types with the name of a mapped
	// column or the way in which it is converted. Both are empty in the state of version 0.5.0.
	Settings string `json:"settings,omitempty"`
	Types    string `json:"types,omitempty"`
	// Labels changes with the labels of the enums in the mapped columns. It is empty without any, and in the state of version 0.6.0.
	Labels string `json:"labels,omitempty"`
	// Listed has the attnum of each column that the settings list, to tell a renamed one from a dropped one.
	Listed []int `json:"listed,omitempty"`
	// Where changes with the where of a table that the grid writes. It is empty without one, and in the state of version 0.7.0.
	Where string `json:"where,omitempty"`
	// Moved says that a table is stale because Where has changed.
	Moved bool `json:"moved,omitempty"`
	// Stale is set until the grid has read the table again.
	Stale bool `json:"stale,omitempty"`
}

// readLayouts returns the layout of each followed table.
func (db *database) readLayouts(ctx context.Context, q pgtable.Querier, tables []*table) ([]tableLayout, error) {
	layouts := make([]tableLayout, len(tables))
	for i, t := range tables {
		if t == nil || !t.streamed() {
			continue
		}
		var columns []string
		for _, c := range t.codec.Columns {
			columns = append(columns, c.Name)
		}
		rows, err := q.Query(ctx, pgtable.LayoutQuery, t.codec.Table.OID, t.codec.Table.SQL(), columns, db.publication())
		if err == nil {
			l := &layouts[i]
			*l = t.layoutOfSettings(&db.config.Tables[i])
			_, err = pgx.ForEachRow(rows, []any{&l.OID, &l.Files, &l.Numbers, &l.Columns, &l.Publication, &l.Labels}, func() error { return nil })
		}
		if err != nil {
			return nil, fmt.Errorf("read the catalog for %s: %w", t, err)
		}
	}
	return layouts, nil
}

// layoutOfSettings returns the part of a layout that needs no query. c holds the settings as they are stored.
func (t *table) layoutOfSettings(c *tableConfig) tableLayout {
	if t.Follow { // the grid has its own record of such a table's columns
		return tableLayout{Where: because(c.Where != "" && c.Load != loadOnMiss, fingerprint([]string{c.Where}))}
	}
	settings, types := append([]string{c.Space, c.Where}, c.Key...), []string{}
	var listed []int
	for _, column := range c.Columns {
		settings, listed = append(settings, column.Name), append(listed, t.numbers[column.Name])
	}
	for _, column := range t.codec.Columns {
		types = append(types, column.Name, column.Type.Cast, column.Type.Field("").Type.String())
	}
	return tableLayout{Settings: fingerprint(settings), Types: fingerprint(types), Listed: listed}
}

func fingerprint(texts []string) string {
	const keptBytes = 8
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", texts))
	return hex.EncodeToString(sum[:keptBytes])
}

// continues reports whether the entries of t have changed only through the stream since an earlier
// layout. New files alone are harmless for a plain table: VACUUM FULL keeps the rows, and TRUNCATE
// is in the stream. The truncation of a single partition is not.
func (l *tableLayout) continues(earlier *tableLayout, t *table) bool {
	if t.Follow {
		return l.OID == earlier.OID && l.Publication == earlier.Publication && (l.Files == earlier.Files || t.codec.Table.Kind != 'p')
	}
	same := l.OID == earlier.OID && l.Publication == earlier.Publication && l.Numbers == earlier.Numbers &&
		l.Settings == earlier.Settings && l.Types == earlier.Types && (l.Labels == earlier.Labels || earlier.Labels == "")
	return same && (l.Files == earlier.Files || l.Columns == earlier.Columns && t.codec.Table.Kind != 'p')
}
