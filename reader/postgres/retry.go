package postgres

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// retryRead calls read, and once more on a new connection if the server has ended its session. The pool checks only
// connections that have been idle for a second, and a restart or a pooler ends all of them at once.
func (db *database) retryRead(ctx context.Context, read func() error) error {
	err := read()
	if ctx.Err() != nil || !sessionEnded(err) {
		return err
	}
	db.pool.Reset()
	return read()
}

func connectFailed(err error) bool {
	_, failed := errors.AsType[*pgconn.ConnectError](err)
	return failed
}

// sessionEnded reports whether an error is that of a connection which was established, and has broken.
func sessionEnded(err error) bool {
	if connectFailed(err) {
		return false
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Severity == "FATAL" || e.SeverityUnlocalized == "FATAL" // poolers send only the former
	}
	_, network := errors.AsType[*net.OpError](err)
	return network || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || errors.Is(err, pgconn.ErrConnClosed)
}

// queryAll returns the rows of a query that changes nothing, with retryRead.
func queryAll[T any](ctx context.Context, db *database, scan pgx.RowToFunc[T], query string, args ...any) (all []T, err error) {
	err = db.retryRead(ctx, func() error {
		rows, err := db.pool.Query(ctx, query, args...)
		if err == nil {
			all, err = pgx.CollectRows(rows, scan)
		}
		return err
	})
	return all, err
}
