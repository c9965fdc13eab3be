package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// SQLSTATEs and their classes.
const (
	dataException         = "22"
	integrityViolation    = "23"
	invalidStatement      = "42" // which includes a missing table or column
	insufficientPrivilege = "42501"
	lockNotAvailable      = "55P03"
)

const (
	// releasePoll is the pause between looks at a slot whose session has been told to end.
	releasePoll  = 20 * time.Millisecond
	walPageBytes = 8192
)

const slotQuery = `
SELECT coalesce(database = current_database(), false), coalesce(active_pid, 0), wal_status IS NOT DISTINCT FROM 'lost',
	coalesce(confirmed_flush_lsn - '0/0', 0)::bigint, coalesce(pg_current_wal_lsn() - restart_lsn, 0)::bigint
FROM pg_replication_slots WHERE slot_name = $1`

// slotState is a row of pg_replication_slots.
type slotState struct {
	local       bool // it belongs to this database; names are shared by the whole server
	pid         int  // of the session that uses it, or 0
	invalidated bool
	confirmed   source.Position
	retained    int64
}

// readSlot returns nil if the slot does not exist.
func (db *database) readSlot(ctx context.Context) (*slotState, error) {
	s := new(slotState)
	switch err := db.pool.QueryRow(ctx, slotQuery, db.slot).Scan(&s.local, &s.pid, &s.invalidated, &s.confirmed, &s.retained); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read replication slot %s: %w", db.slot, err)
	case !s.local:
		return nil, fmt.Errorf("replication slot %s belongs to another database of this server; give the reader another name", db.slot)
	}
	return s, nil
}

// checkSlotUnused refuses a slot that another grid follows. An idle one is left over from a grid
// that lost its data, and the load replaces it.
func (db *database) checkSlotUnused(ctx context.Context) error {
	if !db.config.follows() {
		return nil
	}
	s, err := db.readSlot(ctx)
	if s != nil && s.pid != 0 {
		return fmt.Errorf("replication slot %s is in use, probably by a reader of the same name in another grid; give this reader another name", db.slot)
	}
	return err
}

// checkSlotHas fails with source.ErrPositionLost unless the slot has every change after from.
// START_REPLICATION would silently start at the slot's position instead.
func (db *database) checkSlotHas(ctx context.Context, from source.Position) error {
	switch s, err := db.readSlot(ctx); {
	case err != nil:
		return err
	case s == nil:
		return positionLost("replication slot %s is gone", db.slot)
	case s.invalidated:
		return positionLost("replication slot %s fell behind by more than max_slot_wal_keep_size", db.slot)
	case s.confirmed > from:
		return positionLost("replication slot %s is at %s, ahead of the grid at %s", db.slot, pglogrepl.LSN(s.confirmed), pglogrepl.LSN(from))
	}
	return nil
}

// releaseSlot ends the session that uses the slot, and waits for that. The session is that of an
// earlier host, which would hold the slot until its timeout if it is frozen or cut off.
func (db *database) releaseSlot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for {
		s, err := db.readSlot(ctx)
		if s == nil || s.pid == 0 {
			return err
		}
		if _, err := db.pool.Exec(ctx, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1", db.slot); err != nil {
			return fmt.Errorf("end process %d, which uses replication slot %s: %w", s.pid, db.slot, err)
		}
		time.Sleep(releasePoll)
	}
}

// Remove implements source.Source. It fails while rejected transactions have yet to become jobs.
func (db *database) Remove(ctx context.Context) error {
	switch waiting, err := db.Rejections(ctx); {
	case err != nil:
		return err
	case len(waiting) > 0:
		return fmt.Errorf("rejected transactions of space %s have yet to be put into their queue", waiting[0].Space)
	}
	return db.dropSlot(ctx)
}

// dropSlot drops the slot and the publication, unless the settings name that.
func (db *database) dropSlot(ctx context.Context) error {
	if err := db.releaseSlot(ctx); err != nil {
		return err
	}
	if _, err := db.pool.Exec(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1", db.slot); err != nil {
		return fmt.Errorf("drop replication slot %s: %w", db.slot, err)
	}
	if db.config.Publication != "" {
		return nil
	}
	if _, err := db.pool.Exec(ctx, "DROP PUBLICATION IF EXISTS "+db.slot); err != nil {
		return fmt.Errorf("drop publication %s: %w", db.slot, err)
	}
	return nil
}

// Log implements source.Source.
func (db *database) Log(ctx context.Context) (log source.Log, err error) {
	s, err := db.readSlot(ctx)
	if err != nil {
		return log, err
	}
	if s != nil {
		log.Retained = s.retained
	}
	err = db.pool.QueryRow(ctx, "SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint").Scan(&log.Head)
	if err == nil && log.Head%walPageBytes == 0 {
		// The server flushes uncommitted work by whole pages, so the head may be inside a record. An
		// empty transaction makes it flush the rest, which an idle server would leave for 15 seconds.
		_, err = db.pool.Exec(ctx, "SELECT pg_current_xact_id()")
	}
	return log, err
}

// VisibleHead implements source.AsyncCommitter, for transactions with synchronous_commit = off. If the log has records that are not
// flushed, the query takes a transaction ID. Its commit record then follows them, and makes the server flush them.
func (db *database) VisibleHead(ctx context.Context) (head source.Position, err error) {
	err = db.pool.QueryRow(ctx, `SELECT (CASE WHEN inserted <= flushed THEN flushed WHEN pg_current_xact_id() IS NOT NULL THEN inserted END - '0/0')::bigint
		FROM pg_current_wal_insert_lsn() inserted, pg_current_wal_flush_lsn() flushed`).Scan(&head)
	return head, err
}
