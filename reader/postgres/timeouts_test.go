package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// None of the server's time limits applies to a load, to replication or to an import. The limit on
// transactions exists from PostgreSQL 17.
func TestServerTimeoutsAreLifted(t *testing.T) {
	f := newFixture(t, `CREATE TABLE t (id int PRIMARY KEY);
	CREATE VIEW limits AS SELECT name, setting FROM pg_settings WHERE name IN ('statement_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout');
	DO $$ DECLARE n text; BEGIN
		FOR n IN SELECT name FROM limits LOOP EXECUTE format('ALTER DATABASE %I SET %I = 3600000', current_database(), n); END LOOP;
	END $$`)
	const inForce = "SELECT name FROM limits WHERE setting <> '0'"
	db := f.add("tables: [{table: t}]")
	s, err := db.Snapshot(t.Context(), true)
	f.must(err)
	defer s.Close()
	stream, err := db.connectReplication(t.Context())
	f.must(err)
	defer disconnect(stream)
	for name, conn := range map[string]*pgconn.PgConn{"a load": s.(*snapshot).conn.PgConn(), "replication": stream} {
		results, err := conn.Exec(t.Context(), inForce).ReadAll()
		if f.must(err); len(results[0].Rows) > 0 {
			t.Errorf("%s is subject to %s", name, results[0].Rows)
		}
	}
	scanner, err := pgtable.OpenScanner(t.Context(), f.dsn, "", inForce)
	f.must(err)
	defer scanner.Close()
	scanner.Start(t.Context(), nil)
	if row, err := scanner.Next(); row != nil || err != nil {
		t.Errorf("an import is subject to %s: %v", row, err)
	}
}
