package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// watchPause is how often a writer looks whether its server is still the same, should
// nothing be written: about as long as people wait before they look into a database that
// they have restored.
const watchPause = 5 * time.Second

// met is called with every new connection. All connections to a server end with it, so
// that the first one to the next server tells. Whatever puts data back, a restored copy
// as well as a standby that takes over, has another start time; a database that was
// dropped and made again has another number.
//
// A pooler is known by the process number that it makes up for the connection.
func (w *Writer) met(ctx context.Context, conn *pgx.Conn) error {
	var server string
	var process uint32
	err := conn.QueryRow(ctx, `SELECT extract(epoch FROM pg_postmaster_start_time())::text || ' ' || oid, pg_backend_pid()
		FROM pg_database WHERE datname = current_database()`, pgx.QueryExecModeExec).Scan(&server, &process)
	if err != nil {
		return fmt.Errorf("postgres: ask the server when it was started: %w", err)
	}
	if process != conn.PgConn().PID() {
		w.pooled.Store(true)
	}
	if before := w.server.Swap(&server); before != nil && *before != server {
		w.setBack("a different server is answering, or the server has restarted")
	}
	return nil
}

// setBack tells that the database may have less than it had. No lock is held.
func (w *Writer) setBack(why string) {
	if w.cfg.OnSetBack == nil {
		return
	}
	w.log.Info("postgres: every partition is asked again how far it has come", "sink", w.cfg.Name, "why", why)
	w.cfg.OnSetBack()
}

// watch looks at the tables now and then until the writer is closed. It uses a connection
// for that: if it is broken, the pool makes another, and met sees the server. One to a
// pooler outlives the server, and is asked again.
func (w *Writer) watch(settled int64) {
	tick := time.NewTicker(watchPause)
	defer tick.Stop()
	for {
		select {
		case <-w.life.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(w.life, w.cfg.ConnectTimeout)
		if w.pooled.Load() {
			_ = w.pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return w.met(ctx, c.Conn()) }) // the next call has the same trouble
		}
		_ = w.look(ctx) // the next round looks again
		settled = w.lookAtLetters(ctx, settled)
		cancel()
	}
}

// look has the tables checked anew if one was dropped or replaced since. Whoever did that
// told nobody, and another member may have made the table again: then no call fails here.
// It changes nothing itself: who pauses the sink to work on its tables is alone with them.
func (w *Writer) look(ctx context.Context) error {
	c := w.checked()
	if c == nil {
		_ = w.pool.Ping(ctx) // a server that is away is the trouble of the next call
		return nil
	}
	var names []string
	var oids []uint32
	for _, l := range c.layouts() {
		names, oids = append(names, l.table.quoted()), append(oids, l.oid)
	}
	var others bool
	err := w.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM unnest($1::text[], $2::oid[]) AS x(name, oid)
		WHERE to_regclass(x.name)::oid IS DISTINCT FROM x.oid)`, names, oids).Scan(&others)
	if err == nil && others {
		w.forget()
		w.setBack("a table is gone, or another one")
	}
	return err
}

// lookAtLetters returns how often letters have been settled, and tells if that differs from
// before: another member may have settled those of partitions that are fed from here.
func (w *Writer) lookAtLetters(ctx context.Context, before int64) (settled int64) {
	c := w.checked()
	if c == nil || w.pool.QueryRow(ctx, c.sql.settled).Scan(&settled) != nil {
		return before
	}
	if settled != before {
		w.cfg.OnSetBack()
	}
	return settled
}
