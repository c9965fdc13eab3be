package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// unprepared is how statements are sent through a pooler, which may give every transaction
// another session: one that was prepared would be missing there, or be there already.
const unprepared = pgx.QueryExecModeCacheDescribe

// newPool returns the writer's connections, none of which is made yet.
func (w *Writer) newPool() (*pgxpool.Pool, error) {
	pc, err := w.cfg.poolConfig()
	if err != nil {
		return nil, err
	}
	pc.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		if w.pooled.Load() {
			c.DefaultQueryExecMode = unprepared
		}
		return nil
	}
	pc.AfterConnect = w.met
	// The connection by which a pooler was noticed is replaced before it is used.
	pc.PrepareConn = func(_ context.Context, conn *pgx.Conn) (bool, error) {
		return !w.pooled.Load() || conn.Config().DefaultQueryExecMode == unprepared, nil
	}
	pool, err := pgxpool.NewWithConfig(context.Background(), pc)
	if err != nil {
		return nil, fmt.Errorf("postgres: %w", err)
	}
	return pool, nil
}

// begin runs fn in a transaction with the given modes of BEGIN. Its time limits are its own, for
// a pooler refuses them as parameters of a connection and passes those of a session on to others.
// By the second, a writer that is gone without a word does not keep its locks.
func (w *Writer) begin(ctx context.Context, modes string, fn func(pgx.Tx) error) error {
	sql := fmt.Sprintf("BEGIN %s; SET LOCAL statement_timeout = %d; SET LOCAL idle_in_transaction_session_timeout = %[2]d",
		modes, max(1, w.cfg.StatementTimeout.Milliseconds()))
	if slices.ContainsFunc(w.cfg.Mappings, func(m Mapping) bool { return m.Existing }) {
		// Existing tables get money in text form, and floats are compared in theirs.
		sql += "; SET LOCAL lc_monetary = 'C'; SET LOCAL extra_float_digits = 3"
	}
	return w.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		defer w.watchStalled(ctx)()
		if pgtable.HasTransactionTimeout(conn.Conn().PgConn()) {
			sql += "; SET LOCAL transaction_timeout = 0" // it would end every attempt at a long load or resync
		}
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: sql}, fn)
	})
}
