package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// statusInterval is the time between confirmations, and between looks at the catalog.
	statusInterval = time.Second
	// senderTimeout is how long the server waits for a confirmation. It answers within half of that
	// even when it is busy, so silenceTimeout without a message means that the connection is dead.
	senderTimeout  = "60s"
	silenceTimeout = 60 * time.Second
	// maxQueuedEvents and maxQueuedBytes limit the events that are decoded before they are delivered.
	// A larger transaction is delivered in parts.
	maxQueuedEvents = 256
	maxQueuedBytes  = 4 << 20
	// visibilityPoll is the pause between looks at a transaction that is logged but not yet visible.
	visibilityPoll = 2 * time.Millisecond
)

// visibleQuery reports whether a new query sees all transactions in $1. The log has only the low 32
// bits of their IDs, so each is compared with the snapshot modulo 2^32.
const visibleQuery = `
SELECT bool_and((pg_snapshot_xmax(s)::text::bigint - id - 1) & 4294967295 < 2147483648
	AND NOT EXISTS (SELECT FROM pg_snapshot_xip(s) x WHERE x::text::bigint & 4294967295 = id))
FROM pg_current_snapshot() s, unnest($1::bigint[]) id`

// follower is one run of Follow. It has three goroutines: receive owns the decoder and reads from
// the stream, confirm writes to the stream, and watchCatalog uses the pool.
type follower struct {
	db      *database
	loaded  loadState
	stream  *pgconn.PgConn
	decoder decoder
	fn      func(*source.Event) error
}

// Follow implements source.Source.
func (db *database) Follow(ctx context.Context, from source.Position, state []byte, confirmed func() source.Position, fn func(*source.Event) error) error {
	f := &follower{db: db, fn: fn, decoder: decoder{relations: map[uint32]*relation{}, committed: from}}
	if err := json.Unmarshal(state, &f.loaded); err != nil || len(f.loaded.Tables) != len(db.config.Tables) {
		return positionLost("the last load was of other tables")
	}
	for i := range f.loaded.Tables {
		f.decoder.paged = append(f.decoder.paged, f.loaded.Tables[i].Stale)
	}
	var err error
	if f.decoder.tables, err = db.prepareToFollow(ctx); err != nil {
		return err
	}
	err = f.run(ctx, from, confirmed)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(f.checkStamps(ctx), source.ErrTablesChanged) {
		return source.ErrTablesChanged // which explains a query that has failed
	}
	return err
}

func (f *follower) run(ctx context.Context, from source.Position, confirmed func() source.Position) (err error) {
	if f.stream, err = f.db.connectReplication(ctx); err != nil {
		return err
	}
	defer disconnect(f.stream)
	if err := f.start(ctx, from); err != nil {
		return err
	}
	group, running := errgroup.WithContext(ctx)
	defer context.AfterFunc(running, func() { f.stream.Conn().Close() })()
	group.Go(func() error { return f.receive(running) })
	group.Go(func() error { return f.confirm(running, confirmed) })
	group.Go(func() error { return f.watchCatalog(running) })
	return group.Wait()
}

// protectApplication ends whatever lets following delay or fail the statements of the database's other users.
func (db *database) protectApplication(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if err := db.removeHazards(ctx); err != nil {
		return err
	}
	return db.checkNotSynchronous(ctx)
}

// prepareToFollow returns the followed tables, or what keeps them from being followed.
func (db *database) prepareToFollow(ctx context.Context) ([]*table, error) {
	if err := db.protectApplication(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	tables, err := db.describeTables(ctx, db.pool, describeCurrent, (*tableConfig).streamed)
	if err != nil {
		return nil, err
	}
	return tables, db.checkPublication(ctx, tables)
}

// start begins streaming, if the server still has every change after from.
func (f *follower) start(ctx context.Context, from source.Position) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	switch system, err := pglogrepl.IdentifySystem(ctx, f.stream); {
	case err != nil:
		return fmt.Errorf("identify the server: %w", err)
	case system.SystemID != f.loaded.System:
		return positionLost("the server is not the one that was loaded")
	case system.Timeline != f.loaded.Timeline || source.Position(system.XLogPos) < from:
		return positionLost("the server has failed over or was restored")
	}
	if err := f.db.checkSlotHas(ctx, from); err != nil {
		return err
	}
	if err := f.checkLayouts(ctx); err != nil {
		return err
	}
	if err := f.db.releaseSlot(ctx); err != nil {
		return err
	}
	options := []string{"proto_version '1'", "publication_names '" + strings.ReplaceAll(quote(f.db.publication()), "'", "''") + "'"}
	if f.db.config.followsWritten() {
		options = append(options, "messages 'true'")
	}
	if err := pglogrepl.StartReplication(ctx, f.stream, f.db.slot, pglogrepl.LSN(from), pglogrepl.StartReplicationOptions{PluginArgs: options}); err != nil {
		return fmt.Errorf("start replication from slot %s: %w", f.db.slot, err)
	}
	// Only now that the slot is held can no other session advance or replace it.
	return f.db.checkSlotHas(ctx, from)
}

// checkLayouts fails unless the tables have changed only through the stream.
func (f *follower) checkLayouts(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if err := f.checkStamps(ctx); err != nil {
		return err
	}
	layouts, err := f.db.readLayouts(ctx, f.db.pool, f.decoder.tables)
	for i := range layouts {
		if t := f.decoder.tables[i]; t != nil && !layouts[i].continues(&f.loaded.Tables[i], t) {
			return source.ErrTablesChanged
		}
	}
	return err
}

// checkStamps fails with source.ErrTablesChanged if the decoder's columns are out of date.
func (f *follower) checkStamps(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	stamps, err := readStamps(ctx, f.db.pool, f.db.config.Tables...)
	for i, stamp := range stamps {
		if t := f.decoder.tables[i]; t != nil && t.stamp != stamp {
			return source.ErrTablesChanged
		}
	}
	return err
}

// watchCatalog polls for DDL, which the stream shows only with a table's next change, if at all. It shares the stamps that the
// host reads once in an interval, and looks at them more often so as to add little delay.
func (f *follower) watchCatalog(ctx context.Context) error {
	const looks = 4
	var checked string
	return every(ctx, f.db.interval/looks, func() error {
		stamps, err := f.db.Stamps(ctx, f.db.interval*3/2)
		if err != nil || stamps.Catalog == checked {
			return err
		}
		checked = stamps.Catalog
		if err := f.db.protectApplication(ctx); err != nil {
			return err
		}
		return f.checkLayouts(ctx)
	})
}

// confirm reports the grid's position, also while fn blocks. The server answers with a keepalive.
func (f *follower) confirm(ctx context.Context, confirmed func() source.Position) error {
	return every(ctx, f.db.interval, func() error {
		status := pglogrepl.StandbyStatusUpdate{WALWritePosition: pglogrepl.LSN(confirmed()), ReplyRequested: true}
		if err := pglogrepl.SendStandbyStatusUpdate(ctx, f.stream, status); err != nil {
			return fmt.Errorf("confirm the position of slot %s: %w", f.db.slot, err)
		}
		return nil
	})
}

// every calls fn at an interval until it fails or ctx ends.
func every(ctx context.Context, interval time.Duration, fn func() error) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
			if err := fn(); err != nil {
				return err
			}
		}
	}
}

// receive decodes the stream. It delivers the queue when no more input is buffered, so a lone change
// is never delayed, and a backlog shares its queries. It bypasses PgConn, which is not safe for
// the concurrent writes of confirm.
func (f *follower) receive(ctx context.Context) error {
	frontend := f.stream.Frontend()
	for {
		if frontend.ReadBufferLen() == 0 || len(f.decoder.queue) >= maxQueuedEvents || f.decoder.queuedBytes >= maxQueuedBytes {
			if err := f.deliver(ctx); err != nil {
				return err
			}
		}
		if err := f.stream.Conn().SetReadDeadline(time.Now().Add(silenceTimeout)); err != nil {
			return err
		}
		m, err := frontend.Receive()
		switch m := m.(type) {
		case *pgproto3.CopyData:
			err = f.decode(m.Data)
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			err = errors.New("the server has ended the stream")
		}
		if err != nil {
			return fmt.Errorf("follow slot %s: %w", f.db.slot, err)
		}
	}
}

func (f *follower) decode(data []byte) error {
	if len(data) == 0 {
		return errors.New("the server sent an empty message")
	}
	if data[0] == pglogrepl.PrimaryKeepaliveMessageByteID {
		keepalive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		f.decoder.keepalive(keepalive.ServerWALEnd)
		return err
	}
	record, err := pglogrepl.ParseXLogData(data[1:])
	if err != nil {
		return err
	}
	m, err := pglogrepl.Parse(record.WALData)
	if err != nil {
		return err
	}
	return f.decoder.message(m)
}

// deliver completes the queued events and passes them on. An incomplete row that is no longer in the
// table, or does not match its where, becomes a Delete.
func (f *follower) deliver(ctx context.Context) error {
	current, err := f.readIncomplete(ctx)
	if err != nil {
		return err
	}
	for i := range f.decoder.queue {
		e := &f.decoder.queue[i]
		if e.incomplete {
			if row, ok := current[rowID{e.Table, string(e.Key)}]; ok {
				e.Row = row
			} else {
				e.Op = source.Delete
			}
		}
		if err := f.fn(&e.Event); err != nil {
			return err
		}
	}
	f.decoder.reset()
	return nil
}

type rowID struct {
	table int
	key   string
}

// readIncomplete reads the queue's incomplete rows, with one query for each table.
func (f *follower) readIncomplete(ctx context.Context) (map[rowID]source.Row, error) {
	if len(f.decoder.awaited) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if err := f.awaitVisible(ctx); err != nil {
		return nil, fmt.Errorf("wait until queries see a committed transaction, which may be waiting for a synchronous standby: %w", err)
	}
	keys := map[int][][]byte{}
	for _, e := range f.decoder.queue {
		if e.incomplete {
			keys[e.Table] = append(keys[e.Table], e.Key)
		}
	}
	current := map[rowID]source.Row{}
	for i := range keys {
		rows, err := f.db.readRows(ctx, f.decoder.tables[i], keys[i])
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			current[rowID{i, string(row.Key)}] = row
		}
	}
	return current, nil
}

// awaitVisible waits until queries see the queued transactions. PostgreSQL streams a commit as soon
// as it is flushed, which is earlier. A row read in between, here or for a miss, would be the old
// one, and no later event would correct it.
func (f *follower) awaitVisible(ctx context.Context) error {
	for {
		var visible bool
		if err := f.db.pool.QueryRow(ctx, visibleQuery, f.decoder.awaited).Scan(&visible); err != nil || visible {
			return err
		}
		time.Sleep(visibilityPoll)
	}
}
