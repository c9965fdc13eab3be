package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// layoutQuery fingerprints the table $1, whose name is $2, its columns $3 and its part in publication $4.
// The xmin of a catalog row changes whenever the row does.
const layoutQuery = treeQuery + `
SELECT coalesce(to_regclass($2)::oid, 0),
	(SELECT left(md5(coalesce(string_agg(concat(oid, ':', relfilenode), ',' ORDER BY oid), '')), 16) FROM tree JOIN pg_class USING (oid)),
	left(md5(coalesce(string_agg(attnum::text, ',' ORDER BY attname), '')), 16),
	left(md5(coalesce(string_agg(xmin::text, ',' ORDER BY attname), '')), 16),
	coalesce((SELECT concat(p.oid, ':', p.xmin, ':', r.oid) FROM pg_publication p
		LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = $1 WHERE pubname = $4), '')
FROM pg_attribute WHERE attrelid = $1 AND attname = ANY ($3::text[])`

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
}

// readLayouts returns the layout of each followed table.
func (db *database) readLayouts(ctx context.Context, q pgtable.Querier, tables []*table) ([]tableLayout, error) {
	layouts := make([]tableLayout, len(tables))
	for i, t := range tables {
		if t == nil || !t.followed() {
			continue
		}
		var columns []string
		for _, c := range t.codec.Columns {
			columns = append(columns, c.Name)
		}
		rows, err := q.Query(ctx, layoutQuery, t.codec.Table.OID, t.codec.Table.SQL(), columns, db.publication())
		if err == nil {
			layouts[i], err = pgx.CollectOneRow(rows, pgx.RowToStructByPos[tableLayout])
		}
		if err != nil {
			return nil, fmt.Errorf("read the catalog for %s: %w", t, err)
		}
	}
	return layouts, nil
}

// continues fails with source.ErrPositionLost if rows of t may have changed outside the stream since
// the load. New files alone are harmless for a plain table: VACUUM FULL keeps the rows, and TRUNCATE
// is in the stream. The truncation of a single partition is not.
func (now tableLayout) continues(loaded tableLayout, t *table) error {
	switch {
	case now.OID != loaded.OID:
		return positionLost("%s was replaced", t)
	case now.Publication != loaded.Publication:
		return positionLost("the publication of %s was changed or dropped", t)
	case now.Numbers != loaded.Numbers, now.Columns != loaded.Columns && now.Files != loaded.Files:
		return positionLost("a column of %s was replaced or rewritten", t)
	case now.Files != loaded.Files && t.codec.Table.Kind == 'p':
		return positionLost("a partition of %s was added, removed, truncated or rewritten", t)
	}
	return nil
}
