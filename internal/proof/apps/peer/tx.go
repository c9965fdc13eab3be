package peer

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

// errRecorded ends a transaction whose request has a response already.
var errRecorded = errors.New("peer: the request is a repetition")

// Tx is a transaction of ordinary statements. They are queued and pipelined, so a transaction takes one round trip for each
// time that the application needs a result, and one for the commit.
type Tx struct {
	pgx.Batch
	conn *pgx.Conn
}

// transact runs f and records its response, unless the request has one. A request without an id only reads, from one snapshot.
func transact(ctx context.Context, conn *pgx.Conn, id string, f func(*Tx) ([]byte, error)) ([]byte, error) {
	tx := &Tx{conn: conn}
	var recorded []byte
	if id == "" {
		tx.Queue("BEGIN READ ONLY, ISOLATION LEVEL REPEATABLE READ")
	} else {
		tx.Queue("BEGIN")
		tx.Queue("SELECT pg_advisory_xact_lock(hashtextextended($1, 0))", id)
		tx.Queue("SELECT response FROM requests WHERE id = $1", id).Query(func(rows pgx.Rows) error {
			if !rows.Next() {
				return nil
			}
			return errors.Join(errRecorded, rows.Scan(&recorded))
		})
	}
	response, err := f(tx)
	if err == nil {
		if id != "" {
			tx.Queue("INSERT INTO requests (id, response) VALUES ($1, $2)", id, string(response))
		}
		tx.Queue("COMMIT")
		err = tx.Send(ctx)
	}
	if err == nil {
		return response, nil
	}
	if _, failed := conn.Exec(ctx, "ROLLBACK"); failed != nil {
		return nil, failed
	}
	if errors.Is(err, errRecorded) {
		return recorded, nil
	}
	return nil, err
}

// Send runs the queued statements in one round trip, and returns the first error.
func (tx *Tx) Send(ctx context.Context) error {
	queued := tx.Batch
	tx.Batch = pgx.Batch{}
	return tx.conn.SendBatch(ctx, &queued).Close()
}

// Into returns the callback for QueuedQuery.QueryRow that scans the row. Send fails with pgx.ErrNoRows if there is none.
func Into(columns ...any) func(pgx.Row) error {
	return func(row pgx.Row) error { return row.Scan(columns...) }
}
