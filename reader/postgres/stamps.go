package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// activityQuery is all that an idle reader asks. The snapshot changes with the end of every transaction that has written.
const activityQuery = `
SELECT concat(pg_current_snapshot(), ' ', extract(epoch FROM pg_postmaster_start_time())),
	concat(CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END, ' ', (SELECT restart_lsn FROM pg_get_replication_slots() WHERE slot_name = $1)),
	current_setting('synchronous_standby_names')`

// activity is the row of activityQuery.
type activity struct{ Snapshot, Log, Standbys string }

// catalogStamp is the last result of pgtable.CatalogStampQuery.
type catalogStamp struct {
	text     string
	snapshot string // of the activity before it
	// A recheck changes the stamp although the text is the same. One follows any write within recheckEvery.
	rechecks    int
	recheckedAt time.Time
	written     bool // since then
}

var _ source.Stamper = (*database)(nil)

// Stamps implements source.Stamper. It takes one query, and a second one if any transaction has written since the last.
func (db *database) Stamps(ctx context.Context, maxAge time.Duration) (source.Stamps, error) {
	return db.stamps.get(ctx, maxAge, db.readActivity)
}

func (db *database) readActivity(ctx context.Context) (source.Stamps, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := queryAll(ctx, db, pgx.RowToStructByPos[activity], activityQuery, db.slot)
	if err != nil {
		return source.Stamps{}, fmt.Errorf("ask the server for changes: %w", err)
	}
	now, c := rows[0], &db.catalog
	if now.Snapshot != c.snapshot {
		texts, err := queryAll(ctx, db, pgx.RowTo[string], pgtable.CatalogStampQuery, quotedNames(db.config.Tables))
		if err != nil {
			return source.Stamps{}, fmt.Errorf("read the catalog: %w", err)
		}
		c.text, c.snapshot, c.written = texts[0], now.Snapshot, true
	}
	if c.written && time.Since(c.recheckedAt) > recheckEvery {
		c.rechecks, c.recheckedAt, c.written = c.rechecks+1, time.Now(), false
	}
	return source.Stamps{Rows: now.Snapshot, Log: now.Log, Catalog: fmt.Sprintf("%s %d %s", c.text, c.rechecks, now.Standbys)}, nil
}
