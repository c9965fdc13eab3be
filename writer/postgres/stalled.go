package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// stalledAfter is how long a session of the sink may wait for its client while it blocks another. A live writer sends
	// its next statement within milliseconds. If it is ended by mistake, its transaction is rolled back and retried.
	stalledAfter = 3 * time.Second
	// stalledEvery is how often a transaction that is under way looks for such a session.
	stalledEvery = time.Second

	// endStalled ends the sessions that have the role and the application name of this one, hold a lock on the watermarks
	// $1 or the advisory lock $2, have waited for their client for $3 seconds, and block another session of that name.
	endStalled = `WITH own AS MATERIALIZED (
			SELECT pid, wait_event_type, state_change FROM pg_stat_activity
			WHERE datname = current_database() AND usename = session_user AND application_name = current_setting('application_name')
		), stalled AS MATERIALIZED (
			SELECT pid FROM own WHERE wait_event_type = 'Client' AND state_change < now() - make_interval(secs => $3)
				AND pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM own WHERE wait_event_type = 'Lock')
				AND pid IN (SELECT pid FROM pg_locks WHERE granted AND (relation = to_regclass($1)
					OR locktype = 'advisory' AND (classid::bigint << 32 | objid::bigint) = $2))
		) SELECT pid FROM stalled WHERE pg_terminate_backend(pid)`
)

// watchStalled ends the session of a member that has frozen or been cut off in a transaction, if others wait for it. Its
// locks would otherwise last until its timeout. A role may end its own sessions, so this needs no privilege. The result
// stops the watch and waits for it.
func (w *Writer) watchStalled(ctx context.Context) (stop func()) {
	if w.cfg.ReadOnly {
		return func() {}
	}
	// The query is not cancelled by stop, which would cost its connection. Only the wait for a free one is.
	waiting, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-waiting.Done():
				return
			case <-time.After(stalledEvery):
			}
			if conn, err := w.pool.Acquire(waiting); err == nil {
				w.endStalled(ctx, conn.Conn())
				conn.Release()
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

func (w *Writer) endStalled(ctx context.Context, conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(ctx, w.cfg.ConnectTimeout)
	defer cancel()
	var pid int32
	// If this fails, the session's own timeout remains.
	if conn.QueryRow(ctx, endStalled, tableName{w.cfg.Schema, "watermark"}.quoted(), int64(schemaLock), stalledAfter.Seconds()).Scan(&pid) == nil {
		w.log.Warn("postgres: a session of the sink had stalled in a transaction, and has been ended", "sink", w.cfg.Name, "process", pid)
	}
}
