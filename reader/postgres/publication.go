package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// generatedVersion is the first release that refuses updates of a published table unless the generated
// columns of its replica identity are published too.
const generatedVersion = 180000

const publishGenerated = "publish_generated_columns = stored"

const (
	// publishLockWait is the longest that adding a table to the publication delays its writers, and
	// publishPause the time until the next try.
	publishLockWait = "200ms"
	publishPause    = 2 * time.Second
)

// publishedQuery reports whether publication $1 has every change to table $2.$3, with the columns $4.
// Row filters and column lists are read through jsonb, because they do not exist before version 15.
const publishedQuery = `
SELECT EXISTS (SELECT FROM pg_publication p JOIN pg_publication_tables t USING (pubname)
	WHERE pubname = $1 AND schemaname = $2 AND tablename = $3 AND pubinsert AND pubupdate AND pubdelete AND pubtruncate
	AND to_jsonb(t)->>'rowfilter' IS NULL AND coalesce(to_jsonb(t)->'attnames' ?& $4::text[], true))`

// othersQuery lists the tables of publication $1 that are not in $2, for a statement.
const othersQuery = `
SELECT coalesce(string_agg(prrelid::regclass::text, ', '), '') FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
WHERE pubname = $1 AND prrelid <> ALL ($2::oid[])`

// createPublication returns the statement that publishes the followed tables. It has no row filter
// and no column list, because with those PostgreSQL can refuse the application's updates.
func (s *server) createPublication(name string, tables []*table) string {
	var names []string
	for _, t := range tables {
		if t != nil && t.streamed() {
			names = append(names, t.codec.Table.SQL())
		}
	}
	options := "publish_via_partition_root = true"
	if s.version >= generatedVersion {
		options += ", " + publishGenerated
	}
	return fmt.Sprintf("CREATE PUBLICATION %s FOR TABLE %s WITH (%s)", quote(name), strings.Join(names, ", "), options)
}

// checkPublication verifies a publication that the settings name. Tables may be nil.
func (db *database) checkPublication(ctx context.Context, tables []*table) error {
	if db.config.Publication == "" {
		return nil
	}
	var missing []string
	for _, t := range tables {
		if t == nil || !t.streamed() {
			continue
		}
		published, err := db.published(ctx, t)
		if err != nil {
			return err
		}
		if !published {
			missing = append(missing, t.String())
		}
	}
	if len(missing) == 0 {
		return nil
	}
	s, err := db.describeServer(ctx)
	if err != nil {
		return err
	}
	return fmt.Errorf("publication %s does not exist, or lacks changes to %s; the owner of the tables defines it with: %s",
		db.config.Publication, strings.Join(missing, " and "), s.createPublication(db.config.Publication, tables))
}

// published reports whether the publication has every change to a table.
func (db *database) published(ctx context.Context, t *table) (published bool, err error) {
	var columns []string
	for _, c := range t.codec.Columns {
		if !c.Generated {
			columns = append(columns, c.Name)
		}
	}
	if err := db.pool.QueryRow(ctx, publishedQuery, db.publication(), t.codec.Table.Schema, t.codec.Table.Name, columns).Scan(&published); err != nil {
		return false, fmt.Errorf("read publication %s: %w", db.publication(), err)
	}
	return published, nil
}

func (db *database) hazards(ctx context.Context) (hazards []pgtable.Hazard, err error) {
	rows, err := db.pool.Query(ctx, pgtable.HazardQuery, db.publication())
	if err == nil {
		hazards, err = pgx.CollectRows(rows, pgx.RowToStructByPos[pgtable.Hazard])
	}
	if err != nil {
		return nil, fmt.Errorf("read publication %s: %w", db.publication(), err)
	}
	return hazards, nil
}

// checkGeneratedPublished refuses a publication of the user's that lacks publishGenerated where a table needs it.
func (db *database) checkGeneratedPublished(ctx context.Context) error {
	hazards, err := db.hazards(ctx)
	for _, h := range hazards {
		if !h.Unpublishable {
			return fmt.Errorf("publication %s makes UPDATE and DELETE of table %s fail, because its replica identity has a generated column; run: ALTER PUBLICATION %s SET (%s)",
				db.publication(), h.Table, quote(db.publication()), publishGenerated)
		}
	}
	return err
}

// removeHazards keeps the reader's own publication from making the application's updates fail after DDL.
// A table that cannot be published is taken out until it is repaired.
func (db *database) removeHazards(ctx context.Context) error {
	if db.config.Publication != "" {
		return nil
	}
	hazards, err := db.hazards(ctx)
	for _, h := range hazards {
		change := "SET (" + publishGenerated + ")"
		if h.Unpublishable {
			change = "DROP TABLE " + h.Table
		}
		db.logger.WarnContext(ctx, "altering the publication, which makes updates of a table fail", "table", h.Table, "change", change)
		if err := db.alterPublication(ctx, change); err != nil {
			return err
		}
	}
	return err
}

// unpublishOthers takes the tables that are no longer followed out of the reader's own publication.
func (db *database) unpublishOthers(ctx context.Context, layouts []tableLayout) error {
	if db.config.Publication != "" {
		return nil
	}
	var kept []uint32
	for i := range layouts {
		kept = append(kept, layouts[i].OID)
	}
	var others string
	if err := db.pool.QueryRow(ctx, othersQuery, db.slot, kept).Scan(&others); err != nil || others == "" {
		return err
	}
	return db.alterPublication(ctx, "DROP TABLE "+others)
}

// publishMissing adds the followed tables that the reader's own publication lacks, and then fails with
// source.ErrTablesChanged. It waits for as long as their writers do not let it in.
func (db *database) publishMissing(ctx context.Context) error {
	if db.config.Publication != "" {
		return nil
	}
	stamps, err := db.Stamps(ctx, 0)
	if err != nil || db.publishedAt.Load() == stamps.Catalog {
		return err
	}
	tables, err := db.prepareToFollow(ctx)
	if err != nil {
		return err
	}
	var result error
	for _, t := range tables {
		if t == nil {
			continue
		}
		published, err := db.published(ctx, t)
		if err == nil && !published {
			result, err = source.ErrTablesChanged, db.publish(ctx, t)
		}
		if err != nil {
			return err
		}
	}
	if result == nil {
		db.publishedAt.Store(stamps.Catalog)
	}
	return result
}

// publish adds a table at a moment without open writers. Releases before May 2025 otherwise keep
// treating it as unpublished after such a writer has committed. The lock delays writes, so it is tried
// only once the earlier writers are gone, and only briefly.
func (db *database) publish(ctx context.Context, t *table) error {
	for {
		if err := db.awaitWriters(ctx, t); err != nil {
			return err
		}
		name := t.codec.Table.SQL()
		err := db.alterPublication(ctx, fmt.Sprintf("ADD TABLE %s; SET LOCAL lock_timeout = '%s'; LOCK TABLE %[1]s IN SHARE MODE", name, publishLockWait))
		if sqlState(err) != lockNotAvailable || !backoff.Pause(ctx, publishPause) {
			return err
		}
	}
}

func (db *database) alterPublication(ctx context.Context, change string) error {
	if _, err := db.pool.Exec(ctx, limitLockWait+"ALTER PUBLICATION "+db.slot+" "+change); err != nil {
		return fmt.Errorf("alter publication %s (%s): %w", db.slot, change, err)
	}
	return nil
}
