package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// claimsQuery lists those of the tables $1 that a sink of the schema %[1]s has claimed, except the sink $2. As in the sink,
// a claim counts only while its table has the same name.
const claimsQuery = `
SELECT m.name, s.name, m.relation FROM %[1]s.mapped m JOIN %[1]s.sink s ON s.id = m.sink
	JOIN ` + pgtable.NamedRelations + ` c ON c.oid = m.relation AND c.qualified = m.name
WHERE m.relation IN (SELECT to_regclass(x)::oid FROM unnest($1::text[]) x) AND s.name <> $2 ORDER BY 1`

const releaseQuery = `DELETE FROM spacegrid.mapped WHERE sink IN (SELECT id FROM spacegrid.sink WHERE name = $1)`

var _ source.Claimer = (*database)(nil)

// CheckClaims implements source.Claimer.
func (db *database) CheckClaims(ctx context.Context, sink string) error {
	var written []string
	for i := range db.config.Tables {
		if t := &db.config.Tables[i]; !t.followed() {
			written = append(written, t.quoted)
		}
	}
	if written == nil {
		return nil
	}
	var schemas []string
	rows, err := db.pool.Query(ctx, pgtable.SinkSchemasQuery)
	if err == nil {
		schemas, err = pgx.CollectRows(rows, pgx.RowTo[string])
	}
	var p problems
	for _, schema := range schemas {
		var own, table, owner string
		var oid uint32
		if schema == "spacegrid" {
			own = sink
		}
		if rows, err = db.pool.Query(ctx, fmt.Sprintf(claimsQuery, schema), written, own); err == nil {
			_, err = pgx.ForEachRow(rows, []any{&table, &owner, &oid}, func() error {
				p.addf("table %s belongs to the sink or reader %q; remove that first, or if it is gone for good, run: DELETE FROM %s.mapped WHERE relation = %d",
					table, owner, schema, oid)
				return nil
			})
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		p.addf("find the sinks that write the tables: %w", err)
	}
	return p.err()
}

// ReleaseClaims implements source.Claimer.
func (db *database) ReleaseClaims(ctx context.Context, sink string) error {
	if _, err := db.pool.Exec(ctx, releaseQuery, sink); err != nil && sqlState(err) != undefinedTable {
		return fmt.Errorf("release the tables of sink %s: %w", sink, err)
	}
	return nil
}
