package postgres_test

import (
	"math/rand/v2"
	"testing"

	"github.com/spacegrid/spacegrid/writer/postgres"
)

// The writer's own time limits replace the server's. The limit on transactions exists from PostgreSQL 17.
func TestServerTimeoutsAreReplaced(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	db := look(t, dsn)
	db.exec(`CREATE VIEW limits AS SELECT name, setting FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout');
	CREATE TABLE seen (LIKE limits);
	CREATE FUNCTION record_limits() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.seen TABLE public.limits; END';
	CREATE EVENT TRIGGER record_limits ON ddl_command_end EXECUTE FUNCTION record_limits();
	DO $$ DECLARE n text; BEGIN
		FOR n IN SELECT name FROM limits LOOP EXECUTE format('ALTER DATABASE %I SET %I = 3600000', current_database(), n); END LOOP;
	END $$`)
	src := source(1)
	src.Random(rand.New(rand.NewPCG(1, 1)), 5)
	flush(t, feed(t, open(t, postgres.Config{DSN: postgres.DSN(dsn)}), src))
	if !one[bool](db, "SELECT bool_and(setting <> '3600000') FROM seen") {
		t.Error("a transaction of the writer is subject to a limit of the server")
	}
}
