package pgtable

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"
)

// HasTransactionTimeout reports whether the server knows the setting transaction_timeout, which came
// with PostgreSQL 17. It makes no request.
func HasTransactionTimeout(conn *pgconn.PgConn) bool {
	var major int
	_, err := fmt.Sscanf(conn.ParameterStatus("server_version"), "%d", &major)
	return err == nil && major >= 17
}

// NoTimeouts returns a select list that turns off the server's limits on the duration of statements and
// transactions: for the current transaction if local is set, and otherwise for the session.
func NoTimeouts(conn *pgconn.PgConn, local bool) string {
	list := fmt.Sprintf("set_config('statement_timeout', '0', %t), set_config('idle_in_transaction_session_timeout', '0', %[1]t)", local)
	if HasTransactionTimeout(conn) {
		list += fmt.Sprintf(", set_config('transaction_timeout', '0', %t)", local)
	}
	return list
}
