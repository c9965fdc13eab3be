package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/datapump"
)

const (
	// lockTimeout is how long an ordered batch waits for a lock before it says so and starts again.
	lockTimeout = 2 * time.Second
	// blockerEvery is how often a batch that is under way is asked whom it waits for.
	blockerEvery = lockTimeout / 3

	blockersQuery = `SELECT string_agg(format('process %s (user %s, application %L, in its transaction since %s)',
			pid, usename, application_name, coalesce(date_trunc('second', xact_start)::text, 'an unknown time')), ' and ')
		FROM pg_stat_activity WHERE pid = ANY (pg_blocking_pids($1))`
)

// blockedError names the row that an ordered sink waits for, and who has locked it.
type blockedError struct{ what, by string }

func (e *blockedError) Error() string {
	return fmt.Sprintf("postgres: %s is locked by %s; it and all later transactions wait (end that transaction, if need be with pg_terminate_backend)", e.what, e.by)
}

func (*blockedError) Is(target error) bool { return target == datapump.ErrBlocked }

// blockerWatch asks on another connection which sessions a transaction waits for. After a lock timeout it is too late.
type blockerWatch struct {
	w    *Writer
	stop func() // waits for the goroutine
	last string // the latest answer that named any; read after stop
}

// watchBlockers limits the transaction's waits for locks, and starts a watch.
func (o *orderedSession) watchBlockers() (*blockerWatch, error) {
	var pid int32
	if err := o.tx.QueryRow(o.ctx, "SELECT pg_backend_pid() FROM set_config('lock_timeout', $1, true)", lockTimeout.String()).Scan(&pid); err != nil {
		return nil, err
	}
	if _, err := o.tx.Exec(o.ctx, "SET CONSTRAINTS ALL DEFERRED"); err != nil {
		return nil, err
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	b := &blockerWatch{w: o.w, stop: func() { close(done); wg.Wait() }}
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(blockerEvery):
			}
			ctx, cancel := context.WithTimeout(o.ctx, lockTimeout)
			var by *string
			if o.w.pool.QueryRow(ctx, blockersQuery, pid).Scan(&by) == nil && by != nil {
				b.last = *by
			}
			cancel()
		}
	})
	return b, nil
}

// tuplePattern finds the tuple in the context of a lock timeout, in any language.
var tuplePattern = regexp.MustCompile(`\(\d+,\d+\)`)

// explain turns a lock timeout into a *blockedError, and returns other errors as they are. b may be nil.
func (b *blockerWatch) explain(ctx context.Context, err error) error {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if b == nil || !ok || pg.Code != lockNotAvailable {
		return err
	}
	blocked := &blockedError{what: "a row or a table", by: cmp.Or(b.last, "another session")}
	if e, ok := errors.AsType[*stepError](err); ok {
		l := e.step.layout
		blocked.what = "table " + l.table.String() + ", or one that its constraints or triggers use,"
		if key := b.lockedKey(ctx, e, pg.Where); key != "" {
			blocked.what = fmt.Sprintf("row %s of table %s", key, l.table)
		}
	}
	return blocked
}

// lockedKey returns the key of the row at which a statement has timed out, or "" if that is not in its own table.
func (b *blockerWatch) lockedKey(ctx context.Context, e *stepError, where string) string {
	l, tuple := e.step.layout, tuplePattern.FindString(where)
	if tuple == "" || strings.Contains(where, "\n") || l.existing == nil { // further lines are those of a trigger
		return ""
	}
	if e.rows == 1 {
		return string(e.step.change.Key)
	}
	var key string
	sql := fmt.Sprintf("SELECT concat_ws(':', %s) FROM %s t WHERE ctid = $1::text::tid LIMIT 1", l.keySelection(), l.table.quoted())
	_ = b.w.pool.QueryRow(ctx, sql, tuple).Scan(&key) // without it, the table is named
	return key
}
