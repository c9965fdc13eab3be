package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// ErrClosed is returned by calls on a closed Writer.
var ErrClosed = errors.New("postgres: closed")

// SchemaError is returned when a table is not as the writer needs it. It lasts
// until somebody changes the database or the configuration; every call tries anew.
type SchemaError struct {
	Table   string
	Problem string
	Hint    string // what to do
	Err     error  // what the database said; nil if the writer noticed by itself
}

// Error says what is wrong and what to do.
func (e *SchemaError) Error() string {
	return fmt.Sprintf("postgres: table %s: %s (%s)", e.Table, e.Problem, e.Hint)
}

// Unwrap gives access to what the database said.
func (e *SchemaError) Unwrap() error { return e.Err }

// fault is one value that a column cannot hold, found before the database was
// asked.
type fault struct {
	column string
	reason string
}

// Error names the column, if the fault is of one.
func (f *fault) Error() string {
	if f.column == "" {
		return f.reason
	}
	return fmt.Sprintf("column %s: %s", f.column, f.reason)
}

// forGood reports whether the database refuses a row whatever is tried: its
// constraints, types, triggers, policies or limits on one row say so. A trigger may raise
// any code, so it is the troubles of the server and of the tables that are listed.
func forGood(err error) bool {
	if _, ok := errors.AsType[*fault](err); ok {
		return true
	}
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || len(pg.Code) != 5 || pg.SeverityUnlocalized != "ERROR" {
		return false
	}
	if pg.Code == "40001" || pg.Code == "40P01" { // these ask for a retry, whoever raises them
		return false
	}
	switch pg.Routine { // unlike the message, it is the same in every language
	case "exec_stmt_raise", "ExecWithCheckOptions": // RAISE; row-level security
		return true
	}
	switch pg.Code[:2] {
	case "08", "26", "28", "3D", // the connection and its session
		"25", "2D", "3B", "40", "55", "57", "72", // the transaction, locks, timeouts
		"53", "58", "F0", "HV", "XX", // the server
		"0A", "3F", "42": // tables and privileges
		return false
	}
	return pg.Code != "54001" // the server's stack: the statement, not the row
}

// duplicateReason ends the reason of a letter that duplicate was true of.
const duplicateReason = "(SQLSTATE 23505)"

// duplicate reports whether a row is refused because another one has its unique value.
func duplicate(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "23505"
}

// otherRowsCodes are the SQLSTATEs of ofOtherRows. From PostgreSQL 18 on, RESTRICT has 23001 instead of 23503.
var otherRowsCodes = []string{"23001", "23503", "23505", "23P01"}

// ofOtherRows reports whether a row is refused because of others: for a foreign key, or
// because another row has a value that only one may have.
func ofOtherRows(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(otherRowsCodes, pg.Code)
}

// explain gives errors of the database that an operator has to settle their
// words, and leaves the others as they are.
func explain(err error) error {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || len(pg.Code) != 5 || forGood(err) {
		return err
	}
	switch {
	case pg.Code == "42501" && strings.Contains(pg.Message, "for database"):
		return &SchemaError{Table: tableOf(pg), Problem: pg.Message, Hint: "grant the writer's role CREATE on the database, or create the sink's schema for it", Err: err}
	case pg.Code == "42501":
		return &SchemaError{Table: tableOf(pg), Problem: pg.Message, Hint: "grant the writer's role what it needs", Err: err}
	case pg.Code[:2] == "42", pg.Code[:2] == "3F", pg.Code == "0A000":
		return &SchemaError{Table: tableOf(pg), Problem: pg.Message, Hint: "put the table back as the writer's configuration says, or change that", Err: err}
	case pg.Code == "25006":
		return fmt.Errorf("postgres: the database is read-only (let the connection string lead to the primary, target_session_attrs=read-write): %w", err)
	case pg.Code[:2] == "53":
		return fmt.Errorf("postgres: the server has run out of something (disk, memory or connections): %w", err)
	}
	return err
}

func tableOf(pg *pgconn.PgError) string {
	if pg.TableName == "" {
		return "of the writer"
	}
	if pg.SchemaName == "" {
		return pg.TableName
	}
	return pg.SchemaName + "." + pg.TableName
}
