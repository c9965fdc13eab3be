package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// activityQuery is all that an idle reader asks. The snapshot changes with the end of every transaction that has written.
const activityQuery = `
SELECT concat(pg_current_snapshot(), ' ', extract(epoch FROM pg_postmaster_start_time())),
	concat(CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END, ' ', (SELECT restart_lsn FROM pg_get_replication_slots() WHERE slot_name = $1)),
	current_setting('synchronous_standby_names')`

// catalogStampQuery fingerprints the catalog's rows about the tables named in $1 and their partitions, and all domains, enums,
// triggers and publications. It takes no lock on the tables. The xmin of a catalog row changes whenever the row does.
const catalogStampQuery = `
WITH RECURSIVE roots AS MATERIALIZED (SELECT to_regclass(name)::oid AS id FROM unnest($1::text[]) name),
tree(id) AS (TABLE roots UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id)
SELECT md5(concat(ARRAY(TABLE roots),
	ARRAY(SELECT concat_ws(':', oid, xmin, relfilenode, relhasrules) FROM pg_class WHERE oid = ANY (ids) ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_attribute WHERE attrelid = ANY (ids) AND attnum > 0 ORDER BY attrelid, attnum),
	ARRAY(SELECT concat(xmin, ':', indexrelid::regclass) FROM pg_index WHERE indrelid = ANY (ids) ORDER BY indexrelid),
	ARRAY(SELECT xmin FROM pg_rewrite WHERE ev_class = ANY (ids) ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_attrdef WHERE adrelid = ANY (ids) ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_constraint WHERE conrelid = ANY (ids) OR confrelid = ANY (ids) OR contypid <> 0 ORDER BY oid),
	ARRAY(SELECT concat(t.xmin, ':', (SELECT p.xmin FROM pg_proc p WHERE p.oid = tgfoid)) FROM pg_trigger t WHERE NOT tgisinternal ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_type WHERE oid >= ` + firstUserOID + ` AND typtype IN ('d', 'e') ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_enum ORDER BY oid),
	ARRAY(SELECT xmin FROM pg_publication ORDER BY oid),
	ARRAY(SELECT oid FROM pg_publication_rel ORDER BY oid)))
FROM (SELECT array_agg(id) FROM tree) AS family(ids)`

// activity is the row of activityQuery.
type activity struct{ Snapshot, Log, Standbys string }

// catalogStamp is the last result of catalogStampQuery.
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
		texts, err := queryAll(ctx, db, pgx.RowTo[string], catalogStampQuery, quotedNames(db.config.Tables))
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
