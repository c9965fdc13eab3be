package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// limitLockWait turns a long wait for a lock into an error, which the reader's status then shows.
const limitLockWait = "SET LOCAL lock_timeout = '30s'; "

// snapshot is a repeatable-read transaction on a connection of its own.
type snapshot struct {
	conn     *pgx.Conn
	tables   []*table
	position source.Position
	state    []byte
}

// Snapshot implements source.Source.
func (db *database) Snapshot(ctx context.Context, restart bool) (source.Snapshot, error) {
	conn, err := pgx.ConnectConfig(ctx, db.pool.Config().ConnConfig)
	if err != nil {
		return nil, err
	}
	s := &snapshot{conn: conn}
	if restart && db.config.follows() {
		err = s.beginAtNewSlot(ctx, db)
	} else {
		err = s.begin(ctx, db, "")
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// beginAtNewSlot replaces the publication and the slot, and begins in the slot's snapshot.
func (s *snapshot) beginAtNewSlot(ctx context.Context, db *database) error {
	// The tables are checked first: publishing one without a replica identity makes its updates fail.
	tables, err := db.describeTables(ctx, s.conn, describeCurrent, anyTable)
	if err != nil {
		return err
	}
	if err := db.checkPublication(ctx, tables); err != nil {
		return err
	}
	host, err := db.describeServer(ctx)
	if err != nil {
		return err
	}
	stream, err := db.connectReplication(ctx)
	if err != nil {
		return err
	}
	defer disconnect(stream) // the exported snapshot must last only until it is imported
	system, err := pglogrepl.IdentifySystem(ctx, stream)
	if err != nil {
		return fmt.Errorf("identify the server: %w", err)
	}
	if err := db.dropSlot(ctx); err != nil {
		return err
	}
	if db.config.Publication == "" {
		if _, err := s.conn.Exec(ctx, limitLockWait+host.createPublication(db.slot, tables)); err != nil {
			return fmt.Errorf("create publication %s, which waits for DDL and VACUUM on its tables: %w", db.slot, err)
		}
	}
	db.logger.InfoContext(ctx, "creating the replication slot, which waits for the database's open transactions", "slot", db.slot)
	slot, err := pglogrepl.CreateReplicationSlot(ctx, stream, db.slot, "pgoutput", pglogrepl.CreateReplicationSlotOptions{SnapshotAction: "EXPORT_SNAPSHOT"})
	if err != nil {
		return fmt.Errorf("create replication slot %s: %w", db.slot, err)
	}
	start, err := pglogrepl.ParseLSN(slot.ConsistentPoint)
	if err != nil {
		return err
	}
	if err := s.begin(ctx, db, slot.SnapshotName); err != nil {
		return err
	}
	layouts, err := db.readLayouts(ctx, s.conn, s.tables)
	if err != nil {
		return err
	}
	for i, t := range s.tables {
		layouts[i].Stale = t.Follow // its entries may be older than the slot
	}
	s.position = source.Position(start)
	s.state, err = json.Marshal(loadState{System: system.SystemID, Timeline: system.Timeline, Tables: layouts})
	return err
}

// begin starts the transaction, in an exported snapshot if one is named, and locks the tables
// against DDL. A table that is rewritten after a snapshot was taken looks empty in it.
func (s *snapshot) begin(ctx context.Context, db *database, exported string) (err error) {
	sql := "BEGIN ISOLATION LEVEL REPEATABLE READ; "
	if exported != "" {
		sql += "SET TRANSACTION SNAPSHOT '" + exported + "'; "
	}
	if _, err := s.conn.Exec(ctx, sql+limitLockWait+beginReading(s.conn.PgConn())); err != nil {
		return fmt.Errorf("begin a snapshot: %w", err)
	}
	if s.tables, err = db.describeTables(ctx, s.conn, describeCurrent, anyTable); err != nil {
		return err
	}
	return s.lockTables(ctx)
}

// Position implements source.Snapshot.
func (s *snapshot) Position() source.Position { return s.position }

// State implements source.Snapshot.
func (s *snapshot) State() []byte { return s.state }

// Scan implements source.Snapshot.
func (s *snapshot) Scan(ctx context.Context, table int, fn func(*source.Row) error) error {
	t := s.tables[table]
	return t.copyRows(ctx, s.conn.PgConn(), t.selectRows(), fn)
}

// Close implements source.Snapshot.
func (s *snapshot) Close() error {
	disconnect(s.conn.PgConn())
	return nil
}

// copyRows streams the result of a query for the mapped columns, one row at a time. While fn
// blocks, TCP backpressure stops the server.
func (t *table) copyRows(ctx context.Context, conn *pgconn.PgConn, query string, fn func(*source.Row) error) error {
	w := &rowWriter{table: t, fn: fn}
	if _, err := conn.CopyTo(ctx, w, "COPY ("+query+") TO STDOUT"); err != nil {
		return fmt.Errorf("copy %s: %w", t, err)
	}
	return nil
}

// rowWriter converts the output of COPY. The protocol has one message, and so one Write, for each row.
type rowWriter struct {
	table   *table
	fn      func(*source.Row) error
	line    []byte // a copy, because splitting unescapes in place
	columns [][]byte
	row     source.Row
}

func (w *rowWriter) Write(line []byte) (int, error) {
	w.line = append(w.line[:0], line...)
	w.columns = pgtable.SplitCopyLine(w.columns[:0], w.line)
	w.table.convert(&w.row, w.columns)
	return len(line), w.fn(&w.row)
}
