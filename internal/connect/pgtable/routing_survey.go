package pgtable

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// maxUntaggableValues limits the examples for one table.
	maxUntaggableValues = 5
	// surveyTimeout limits the scan of one table.
	surveyTimeout = 10 * time.Second

	// untaggableQuery counts the rows of the table %[1]s whose column %[2]s cannot be a {tag}, and lists the first $1 such values.
	untaggableQuery = `
SELECT coalesce(sum(n), 0)::bigint, (array_agg(v ORDER BY v))[:$1]
FROM (SELECT left(%[2]s::text, 64) AS v, count(*) AS n FROM %[1]s WHERE %[2]s::text = '' OR strpos(%[2]s::text, '}') > 0 GROUP BY 1) x`
)

// Untaggable describes the rows of a table whose routing value cannot be a {tag}.
type Untaggable struct {
	Rows   int64
	Values []string // the first few
}

// CountUntaggable scans the table for the rows that a reader would leave out if it were routed by a column, for which
// WhyNoRouting must find no reason. Only a text column needs the database.
func (t *StructTable) CountUntaggable(ctx context.Context, dsn, column string) (found Untaggable, err error) {
	c := t.described.Column(column)
	if c.Type.kind != kindText {
		return found, nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var failed error
	err = connected(ctx, dsn, func(conn *pgx.Conn) error {
		failed = conn.QueryRow(ctx, fmt.Sprintf(untaggableQuery, t.described.SQL(), c.SQL()), maxUntaggableValues).Scan(&found.Rows, &found.Values)
		return nil // its error is not about the catalog
	})
	if err != nil {
		return found, err
	}
	return found, failed
}
