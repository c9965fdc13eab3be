package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// traceQuery returns the last $5 rejections of sink $1 that have written key $3 of space $2, or have the request id $4. Each has
// up to $6 of its entries, the wanted one first.
const traceQuery = `
SELECT rejection, min(at), coalesce(min(method), ''), coalesce(min(request_id), ''), min(reason),
	(array_agg(space ORDER BY (space, key) <> ($2, $3), space, key))[:$6], (array_agg(key ORDER BY (space, key) <> ($2, $3), space, key))[:$6]
FROM spacegrid.rejected_write WHERE ` + ofSink + ` AND (rejection, at) IN (
	SELECT rejection, at FROM spacegrid.rejected_write WHERE ` + ofSink + ` AND ((space, key) = ($2, $3) OR request_id = $4)
	GROUP BY rejection, at ORDER BY at DESC LIMIT $5)
GROUP BY rejection ORDER BY min(at), rejection`

var _ source.Tracer = (*database)(nil)

// Trace implements source.Tracer. A database in which no table has ever been shared has no rejections.
func (db *database) Trace(ctx context.Context, entry source.TracedEntry, requestID string) ([]source.TracedRejection, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	all, err := queryAll(ctx, db, func(row pgx.CollectableRow) (r source.TracedRejection, err error) {
		var spaces, keys []string
		err = row.Scan(&r.ID, &r.At, &r.Method, &r.RequestID, &r.Reason, &spaces, &keys)
		for i := range min(len(spaces), len(keys)) {
			r.Entries = append(r.Entries, source.TracedEntry{Space: spaces[i], Key: keys[i]})
		}
		return r, err
	}, traceQuery, db.name, entry.Space, entry.Key, requestID, source.MaxTracedRejections, source.MaxTracedEntries)
	if err != nil && sqlState(err) != undefinedTable {
		return nil, fmt.Errorf("read the trace of rejections: %w", err)
	}
	return all, nil
}
