package pgtable

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// connectTimeout bounds the making of a connection, unless the connection string sets a limit.
const connectTimeout = 10 * time.Second

// Scanner streams the rows of a table or a query from one read-only transaction. It holds one row
// at a time. It is used by one goroutine.
type Scanner struct {
	// Table describes the table, or the result of the query.
	Table *Table

	conn   *pgx.Conn
	query  string
	result *pgconn.ResultReader
}

// OpenScanner connects and describes a table, or a query if table is empty. The caller must close
// the scanner. Errors do not contain the password.
func OpenScanner(ctx context.Context, dsn, table, query string) (_ *Scanner, err error) {
	cfg, err := pgx.ParseConfig(dsn)
	if err != nil {
		return nil, errors.New("the connection string cannot be read; use a URL such as postgres://user@host/database, or words such as host=… dbname=…")
	}
	if cfg.ConnectTimeout == 0 {
		cfg.ConnectTimeout = connectTimeout
	}
	cfg.DefaultQueryExecMode = pgx.QueryExecModeDescribeExec // leaves no statements in a pooler's session
	s := &Scanner{query: strings.TrimRight(query, "; \t\r\n")}
	if s.conn, err = pgx.ConnectConfig(ctx, cfg); err != nil {
		return nil, err
	}
	// The server's timeouts would count the time that the caller spends on the rows.
	_, err = s.conn.Exec(ctx, "BEGIN READ ONLY; "+SetLocal()+", "+NoTimeouts(s.conn.PgConn(), true))
	switch {
	case err != nil:
	case table != "":
		s.Table, err = Describe(ctx, s.conn, table)
	default:
		s.Table, err = DescribeQuery(ctx, s.conn, s.query)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Start begins to read the columns of a codec for s.Table. The scan ends when ctx does.
func (s *Scanner) Start(ctx context.Context, c *Codec) {
	sql := s.query
	if sql == "" {
		sql = fmt.Sprintf("SELECT %s FROM %s", c.SelectList(), s.Table.SQL())
	}
	s.result = s.conn.PgConn().ExecParams(ctx, sql, nil, nil, nil, nil)
}

// Next returns the next row, which is valid until the following call, or nil after the last.
func (s *Scanner) Next() ([][]byte, error) {
	if s.result.NextRow() {
		return s.result.Values(), nil
	}
	if _, err := s.result.Close(); err != nil {
		return nil, fmt.Errorf("read %s: %w", s.Table, err)
	}
	return nil, nil
}

// Close drops the connection without reading the remaining rows.
func (s *Scanner) Close() { _ = s.conn.PgConn().Conn().Close() }
