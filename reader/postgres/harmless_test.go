package postgres

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// A followed table with a generated column stays writable for its application, whatever its replica identity.
func TestGeneratedColumnWithFullIdentity(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE TABLE a (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED);
		ALTER TABLE a REPLICA IDENTITY FULL; INSERT INTO a VALUES (1, 1), (2, 2)`)
	m := f.load(f.add("tables: [{table: a}]")).follow()
	m.expect("UPDATE a SET n = 5 WHERE id = 1; DELETE FROM a WHERE id = 2", "put 0/1, delete 0/2")
}

// What no publication can cover is refused before anything is created, and so is a publication of the
// user's that already makes updates fail.
func TestUnpublishableGeneratedColumns(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE TABLE a (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED);
		ALTER TABLE a REPLICA IDENTITY FULL; CREATE PUBLICATION own FOR TABLE a`)
	if f.number("SELECT current_setting('server_version_num')::int") < 180000 {
		t.Skip("these rules begin with PostgreSQL 18")
	}
	_, _, err := f.open(f.dsn, "publication: own\ntables: [{table: a}]").Check(t.Context())
	f.wantError(err, "publish_generated_columns = stored")
	f.exec("DROP PUBLICATION own", "ALTER TABLE a ADD thrice int GENERATED ALWAYS AS (3 * n) VIRTUAL")
	_, _, err = f.open(f.dsn, "tables: [{table: a}]").Check(t.Context())
	f.wantError(err, "virtual", "ALTER TABLE a REPLICA IDENTITY DEFAULT")
	if _, err := f.open(f.dsn, "tables: [{table: a}]").Snapshot(t.Context(), true); err == nil || f.number(createdQuery) != 0 {
		t.Errorf("a load has created a slot or a publication: %v", err)
	}
}

// A table with only a unique key is advised to use that index as its replica identity.
func TestIdentityAdvice(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int NOT NULL UNIQUE)")
	_, _, err := f.open(f.dsn, "tables: [{table: a}]").Check(t.Context())
	f.wantError(err, `ALTER TABLE a REPLICA IDENTITY USING INDEX "a_id_key"`)
}

// A reader never acts as a synchronous standby: it is refused, and a running one disconnects.
func TestNeverASynchronousStandby(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off", "synchronous_commit = local")
	t.Cleanup(func() { server.Close() })
	f := connect(t, server.DSN("postgres"))
	f.exec("CREATE TABLE a (id int PRIMARY KEY)")
	setStandbys := func(names string) {
		f.exec(fmt.Sprintf("ALTER SYSTEM SET synchronous_standby_names = '%s'", names), "SELECT pg_reload_conf()")
		f.eventually("the setting", func() bool {
			return f.number("SELECT count(*) WHERE current_setting('synchronous_standby_names') = $1", names) == 1
		})
	}
	db := f.add("tables: [{table: a}]")
	for _, names := range []string{"*", `ANY 1 (s1, "*")`, `FIRST 1 (s1, "Spacegrid reader shop-1")`} {
		setStandbys(names)
		_, _, err := f.open(f.dsn, "tables: [{table: a}]").Check(t.Context())
		f.wantError(err, "synchronous_standby_names")
		f.add("tables: [{table: a, owner: grid}]")
	}
	setStandbys(`2 (spacegrid, "a*")`)
	m := f.load(db).follow()
	m.expect("INSERT INTO a VALUES (1)", "put 0/1")
	setStandbys("*")
	f.wantError(m.end(), "synchronous_standby_names")
	f.wantError(m.follow().end(), "synchronous_standby_names")
	f.eventually("the end of the session", func() bool { return f.number("SELECT count(*) FROM pg_stat_replication") == 0 })
}

// A table that the sink could not write is refused by the check.
func TestUnwritableTables(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE ROLE clerk LOGIN; CREATE SCHEMA spacegrid;
		CREATE TABLE computed (n int, id int GENERATED ALWAYS AS (n + 1) STORED PRIMARY KEY);
		CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE);
		GRANT ALL ON computed, deferred TO clerk; ALTER ROLE clerk SET default_transaction_read_only = on`)
	_, _, err := f.open(f.dsn+" user=clerk", "tables: [{table: computed, owner: grid}, {table: deferred, owner: grid}]").Check(t.Context())
	f.wantError(err, "key column id of table computed is generated", "table deferred is deferrable", "ON SCHEMA spacegrid TO clerk", "read-only")
}

// DDL after which the reader's publication would make updates fail takes the table out of it, and a
// publication that does not publish generated columns begins to when it must.
func TestPublicationFollowsDDL(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a VALUES (1, 1)")
	db := f.add("tables: [{table: a}]")
	cases := []string{"ALTER TABLE a REPLICA IDENTITY NOTHING"}
	if f.number("SELECT current_setting('server_version_num')::int") >= generatedVersion {
		cases = append(cases, "ALTER PUBLICATION "+db.slot+" SET (publish_generated_columns = none); ALTER TABLE a ADD s int GENERATED ALWAYS AS (n) STORED",
			"ALTER TABLE a ADD v int GENERATED ALWAYS AS (n) VIRTUAL")
	}
	for _, ddl := range cases {
		f.exec("ALTER TABLE a REPLICA IDENTITY FULL")
		m := f.load(db).follow()
		m.catchUp()
		f.exec(ddl)
		m.end()
		m.follow().end() // the first run may have ended before it looked at the publication
		f.exec("UPDATE a SET n = n + 1")
	}
}
