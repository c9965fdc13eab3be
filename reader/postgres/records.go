package postgres

import (
	"bytes"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// The sink of a reader with shared tables leaves records in the tables shared_row and rejection. It creates those with its
// first write, so a missing table has no records.

const (
	ofSink = `sink = (SELECT id FROM spacegrid.sink WHERE name = $1)`

	recordsQuery      = `SELECT key, seq, rejected FROM spacegrid.shared_row WHERE ` + ofSink + ` AND space = $2 AND key = ANY ($3)`
	recordedKeysQuery = `SELECT key FROM spacegrid.shared_row WHERE ` + ofSink + ` AND space = $2 ORDER BY rejected DESC LIMIT $3`
	// forgetRowsQuery skips locked records, so it never waits for the sink and cannot be part of a deadlock.
	forgetRowsQuery = `
DELETE FROM spacegrid.shared_row WHERE ctid = ANY (ARRAY(SELECT ctid FROM spacegrid.shared_row WHERE ` + ofSink + ` AND space = $2
	AND (key, seq) IN (SELECT k, s FROM unnest($3::bytea[], $4::bigint[]) AS u (k, s)) FOR UPDATE SKIP LOCKED))`

	// rejectionsQuery returns up to 1,024 jobs, and ends with the one that reaches 4 MiB.
	rejectionsQuery = `
SELECT id, queue, job FROM (SELECT id, queue, job, at, sum(length(job)) OVER (ORDER BY at, id) - length(job) AS before
	FROM spacegrid.rejection WHERE ` + ofSink + ` AND job IS NOT NULL ORDER BY at, id LIMIT 1024) r WHERE before < 4 << 20 ORDER BY at, id`
	// forgetRejectionsQuery keeps the transactions whose jobs lack values.
	forgetRejectionsQuery = `
WITH kept AS (UPDATE spacegrid.rejection SET job = NULL WHERE ` + ofSink + ` AND id = ANY ($2) AND whole IS NOT NULL)
DELETE FROM spacegrid.rejection WHERE ` + ofSink + ` AND id = ANY ($2) AND whole IS NULL`
	detachQuery = `UPDATE spacegrid.watermark SET history = $2 WHERE ` + ofSink + ` AND history <> ''`
)

var _ source.Sharer = (*database)(nil)

func (db *database) readRecords(ctx context.Context, id space.ID, keys [][]byte) (map[string]source.RowRecord, error) {
	records := map[string]source.RowRecord{}
	if !db.config.shares() {
		return records, nil
	}
	var key []byte
	var r source.RowRecord
	rows, err := db.pool.Query(ctx, recordsQuery, db.name, int32(id), keys)
	if err == nil {
		_, err = pgx.ForEachRow(rows, []any{&key, &r.Seq, &r.Rejected}, func() error { records[string(key)] = r; return nil })
	}
	return records, recordsError(err)
}

// RecordedKeys implements source.Sharer.
func (db *database) RecordedKeys(ctx context.Context, id space.ID, limit int) (keys [][]byte, err error) {
	if !db.config.shares() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := db.pool.Query(ctx, recordedKeysQuery, db.name, int32(id), limit)
	if err == nil {
		keys, err = pgx.CollectRows(rows, pgx.RowTo[[]byte])
	}
	return keys, recordsError(err)
}

// ForgetRows implements source.Sharer.
func (db *database) ForgetRows(ctx context.Context, id space.ID, records map[string]source.RowRecord) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	keys, seqs := make([][]byte, 0, len(records)), make([]int64, 0, len(records))
	for key, r := range records {
		keys, seqs = append(keys, []byte(key)), append(seqs, int64(r.Seq))
	}
	_, err := db.pool.Exec(ctx, forgetRowsQuery, db.name, int32(id), keys, seqs)
	return recordsError(err)
}

// Rejections implements source.Sharer. It also finds those of a table that an alteration has left out.
func (db *database) Rejections(ctx context.Context) (all []source.Rejection, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if exists := db.config.shares(); !exists {
		if err := db.pool.QueryRow(ctx, pgtable.HasOutboxQuery).Scan(&exists); err != nil || !exists {
			return nil, recordsError(err)
		}
	}
	rows, err := db.pool.Query(ctx, rejectionsQuery, db.name)
	if err == nil {
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[source.Rejection])
	}
	return all, recordsError(err)
}

// ForgetRejections implements source.Sharer.
func (db *database) ForgetRejections(ctx context.Context, ids []string) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := db.pool.Exec(ctx, forgetRejectionsQuery, db.name, ids)
	return recordsError(err)
}

// Detach implements source.Sharer.
func (db *database) Detach(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := db.pool.Exec(ctx, detachQuery, db.name, bytes.Repeat([]byte{0xff}, len(space.History{})))
	return recordsError(err)
}

func recordsError(err error) error {
	if err == nil || sqlState(err) == undefinedTable {
		return nil
	}
	return fmt.Errorf("the sink's records of shared tables are not available: %w", err)
}
