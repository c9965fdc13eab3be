package pgschema

import (
	"context"

	"github.com/jackc/pgx/v5"
)

const (
	// dimensionsQuery has the number of dimensions with which each column of the table $1 was declared.
	dimensionsQuery = `SELECT attndims::int FROM unnest($2::text[]) WITH ORDINALITY c(name, at) JOIN pg_attribute ON attrelid = $1 AND attname = name ORDER BY at`

	// untaggedQuery lists the exclusion constraints of the table $1, and its unique indexes that have an expression or a condition.
	untaggedQuery = `
SELECT relname::text, indisexclusion, coalesce(pg_get_constraintdef(c.oid, true), substring(pg_get_indexdef(indexrelid, 0, true) FROM ' USING \w+ (.*)'))
FROM pg_index JOIN pg_class i ON i.oid = indexrelid LEFT JOIN pg_constraint c ON conindid = indexrelid AND contype = 'x'
WHERE indrelid = $1 AND (indisexclusion OR indisunique AND (indexprs IS NOT NULL OR indpred IS NOT NULL)) ORDER BY relname`
)

// StructDetails is what only the writer of a struct needs to know of a table.
type StructDetails struct {
	// Dimensions has an item for each column. It is as declared, which the values of an array need not follow.
	Dimensions []int
	Untagged   []UntaggedIndex
}

// UntaggedIndex is an index that refuses writes by more than the equality of whole columns.
type UntaggedIndex struct {
	Name      string
	Exclusion bool
	SQL       string
}

func (t *Table) readStructDetails(ctx context.Context, conn *pgx.Conn) (err error) {
	names := make([]string, len(t.Columns))
	for i := range t.Columns {
		names[i] = t.Columns[i].Name
	}
	if t.Dimensions, err = collect(ctx, conn, pgx.RowTo[int], dimensionsQuery, t.OID, names); err == nil {
		t.Untagged, err = collect(ctx, conn, pgx.RowToStructByPos[UntaggedIndex], untaggedQuery, t.OID)
	}
	return err
}
