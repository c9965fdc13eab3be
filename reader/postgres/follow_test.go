package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable/pgtabletest"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// large is a value that PostgreSQL stores outside its row.
const large = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 400) n)"

// A row that is inserted around the start of a load is in the load or in the stream, and never in both.
func TestLoadDuringWrites(t *testing.T) {
	f := newFixture(t, "CREATE TABLE a (id serial PRIMARY KEY)")
	db, writer := f.add("tables: [{table: a}]"), connect(t, f.dsn)
	done := make(chan error)
	go func() {
		_, err := writer.conn.Exec(t.Context(), "DO 'BEGIN FOR i IN 1..1000000 LOOP INSERT INTO a DEFAULT VALUES; COMMIT; END LOOP; END'")
		done <- err
	}()
	f.eventually("inserts", func() bool { return f.number("SELECT count(*) FROM a") > 0 })
	m := f.load(db, fmt.Sprintf("SELECT pg_cancel_backend(%d)", writer.conn.PgConn().PID()))
	<-done
	loaded := len(m.rows)
	if streamed, rows := strings.Count(m.follow().catchUp(), "put"), f.number("SELECT count(*) FROM a"); int64(loaded+streamed) != rows {
		t.Errorf("%d rows were loaded and %d streamed, but the table has %d", loaded, streamed, rows)
	}
}

// Each kind of change arrives as its events, in order and once, also after a resume.
func TestLoadThenFollow(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE TABLE a (id int PRIMARY KEY, v text); INSERT INTO a VALUES (1, 'one'), (2, NULL);
		CREATE TABLE b (x text, y int, PRIMARY KEY (x, y))`)
	m := f.load(f.add("tables: [{table: a}, {table: b}]"), "INSERT INTO a VALUES (3, '')")
	if len(m.rows) != 2 || m.rows["0/1"] != `{"v":"one","id":1}` {
		t.Fatalf("loaded %v", m.rows)
	}
	m.follow().expect("INSERT INTO b VALUES ('p,q', 1)", "put 0/3, put 1/p,q:1")
	m.expect("UPDATE a SET v = 'uno' WHERE id = 1; DELETE FROM a WHERE id = 2", "put 0/1, delete 0/2")
	m.expect("UPDATE b SET y = 2", "delete 1/p,q:1, put 1/p,q:2")
	m.expect("BEGIN; DELETE FROM a; ROLLBACK", "")
	m.stop()
	f.exec("TRUNCATE b; INSERT INTO b VALUES ('', 0)", "VACUUM FULL a")
	m.follow().expect("INSERT INTO a VALUES (4, 'four')", "truncate 1/, put 1/:0, put 0/4")
	m.expect("INSERT INTO a VALUES (5, repeat('x', 1100000))", "put 0/5")
	if !strings.HasPrefix(m.rows["0/5"], "error: ") {
		t.Errorf("a row over the limit is %.40s", m.rows["0/5"])
	}
	f.exec("INSERT INTO b SELECT 'many', generate_series(1, 5000)")
	m.catchUp()
	m.requireEqual()
}

// COPY, the stream and a look-up give the same entry for every type, whatever the role's settings.
func TestEveryTypeByEveryRoute(t *testing.T) {
	t.Parallel()
	f := newFixture(t, pgtabletest.EveryType)
	for _, setting := range []string{"TimeZone = 'Asia/Tokyo'", "DateStyle = German", "bytea_output = escape", "extra_float_digits = -3", "IntervalStyle = postgres_verbose"} {
		f.exec("ALTER DATABASE " + f.conn.Config().Database + " SET " + setting)
	}
	for range 2 { // a generated column makes the follower look rows up; without it they come from the log
		m := f.load(f.add("tables: [{table: every_type}]")).follow()
		f.exec("UPDATE every_type SET id = id + 100")
		if events := m.catchUp(); strings.Count(events, "put") != 9 {
			t.Errorf("events: %s", events)
		}
		m.requireEqual()
		m.stop()
		f.exec("ALTER TABLE every_type DROP IF EXISTS doubled")
	}
}

// An update keeps a large value that the log omits, also when the key changes.
func TestUnchangedLargeValue(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY, n int, doc text); INSERT INTO a VALUES (1, 0, "+large+")")
	m := f.load(f.add("tables: [{table: a}]")).follow()
	m.expect("UPDATE a SET n = 1", "put 0/1")
	m.expect("UPDATE a SET id = 2", "delete 0/1, put 0/2")
	m.expect("UPDATE a SET n = 2; UPDATE a SET id = 3", "delete 0/2, delete 0/2, put 0/3")
	m.expect("ALTER TABLE a REPLICA IDENTITY FULL; UPDATE a SET n = 3; UPDATE a SET id = 4", "put 0/3, delete 0/3, put 0/4")
}

// Rows enter and leave the space as they start and stop to match where, even by an unmapped column.
func TestWhere(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY, status text); INSERT INTO a VALUES (1, 'open'), (2, 'closed')")
	m := f.load(f.add(`tables: [{table: a, columns: [{name: id}], where: "status = 'open' OR a.id > 9 -- or new"}]`)).follow()
	if len(m.rows) != 1 {
		t.Fatalf("loaded %v", m.rows)
	}
	m.expect("UPDATE a SET status = 'open' WHERE id = 2", "put 0/2")
	m.expect("UPDATE a SET status = NULL WHERE id = 1", "delete 0/1")
	m.expect("INSERT INTO a VALUES (3, 'closed'), (10, 'closed')", "delete 0/3, put 0/10")
}

// A row is not read back before queries can see its transaction, although the stream has it earlier.
func TestCommitThatIsNotYetVisible(t *testing.T) {
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a VALUES (1, 0)")
	m := f.load(f.add(`tables: [{table: a, where: "n >= 0"}]`)).follow()
	writer := connect(t, f.dsn)
	writer.exec("SET synchronous_commit = on")
	done := make(chan error)
	go func() {
		_, err := writer.conn.Exec(t.Context(), "UPDATE a SET n = 1")
		done <- err
	}()
	f.eventually("the commit to be streamed", func() bool {
		return f.number(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
			AND (query LIKE '%pg_snapshot_xip%' OR query LIKE '%AS keys%')`) > 0
	})
	time.Sleep(20 * time.Millisecond)
	f.number("SELECT count(pg_cancel_backend($1))", writer.conn.PgConn().PID())
	f.must(<-done)
	m.expect("SELECT", "put 0/1")
}

// The slot advances to what the grid has confirmed and no further, also if only other tables change.
func TestConfirmation(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE other (id int)")
	m := f.load(f.add("tables: [{table: a}]"))
	loaded := m.position
	m.follow().expect("INSERT INTO other SELECT generate_series(1, 100)", "")
	replied := "SELECT count(*) FROM pg_stat_replication JOIN pg_replication_slots ON pid = active_pid WHERE slot_name = $1 AND reply_time > $2"
	since := time.Now()
	f.eventually("a status", func() bool { return f.number(replied, m.db.slot, since) == 1 })
	confirmed := func() source.Position {
		s, err := m.db.readSlot(t.Context())
		f.must(err)
		return s.confirmed
	}
	if got := confirmed(); got != loaded {
		t.Fatalf("the slot is at %d, but the grid has only %d", got, loaded)
	}
	m.mu.Lock() // which also blocks the delivery of events
	stored := m.position
	f.exec("INSERT INTO a VALUES (1)")
	m.confirmed.Store(uint64(stored))
	f.eventually("the confirmation", func() bool { return confirmed() == stored })
	m.mu.Unlock()
	if log, err := m.db.Log(t.Context()); err != nil || log.Retained <= 0 {
		t.Errorf("log %+v, %v", log, err)
	}

	m.stop()
	m.position = loaded // as in a grid that was restored
	f.wantError(m.follow().end(), source.ErrPositionLost.Error(), "ahead of the grid")
}

// A new host takes the slot from one that is stuck, and Remove drops everything while it is in use.
func TestTakeoverAndRemove(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY)")
	old := f.load(f.add("tables: [{table: a}]"))
	m := &mirror{fixture: f, db: old.db, state: old.state, position: old.position, rows: map[string]string{}}
	old.follow().expect("INSERT INTO a VALUES (1)", "put 0/1")
	_, _, err := m.db.Check(t.Context())
	f.wantError(err, "is in use")
	m.follow().expect("INSERT INTO a VALUES (2)", "put 0/1, put 0/2")
	f.wantError(old.end(), "slot")
	f.must(m.db.Remove(t.Context()))
	f.must(m.db.Remove(t.Context()))
	if m.end() == nil || f.number(createdQuery) != 0 {
		t.Error("the slot or the publication is left")
	}
	f.wantError(m.follow().end(), source.ErrPositionLost.Error(), "is gone")
}

// A partitioned table is followed as one, also when a row moves between partitions.
func TestPartitionedTable(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE TABLE a (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
		CREATE TABLE low PARTITION OF a FOR VALUES FROM (0) TO (10);
		CREATE TABLE high (v text, id int PRIMARY KEY); ALTER TABLE a ATTACH PARTITION high FOR VALUES FROM (10) TO (20);
		INSERT INTO a VALUES (1, 'x'), (11, 'y')`)
	m := f.load(f.add("tables: [{table: a}]")).follow()
	m.expect("UPDATE a SET id = 12 WHERE id = 1", "delete 0/1, put 0/12")
	m.expect("UPDATE high SET id = 13 WHERE id = 11", "delete 0/11, put 0/13")
	for _, ddl := range []string{"TRUNCATE high", "ALTER TABLE a DETACH PARTITION low", "ALTER TABLE a ATTACH PARTITION low DEFAULT"} {
		f.exec(ddl)
		if f.wantError(m.end(), source.ErrTablesChanged.Error()); !m.migrate() {
			t.Errorf("the table is not stale after %s", ddl)
		}
		m.requireEqual()
	}
	m.catchUp()
	f.exec("ALTER TABLE high REPLICA IDENTITY NOTHING")
	m.stop()
	_, _, err := m.db.Check(t.Context())
	f.wantError(err, "ALTER TABLE high REPLICA IDENTITY DEFAULT")
}

// Following resumes after a crash of the server, but not on a server that was restored or replaced.
// The server starts without logical replication, which the check names.
func TestServerFaults(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "fsync = off")
	t.Cleanup(func() { server.Close() })
	f := connect(t, server.DSN("postgres"))
	f.exec("CREATE TABLE a (id int PRIMARY KEY)", "ALTER SYSTEM SET wal_level = logical")
	_, _, err := f.open(f.dsn, "tables: [{table: a}]").Check(t.Context())
	f.wantError(err, "wal_level is replica")
	restart := func() {
		f.must(server.Restart())
		f.conn = connect(t, f.dsn).conn
	}
	f.must(server.Stop())
	restart()

	m := f.load(f.add("tables: [{table: a}]")).follow()
	m.expect("INSERT INTO a VALUES (1)", "put 0/1")
	f.must(server.Kill())
	if err := m.end(); errors.Is(err, source.ErrPositionLost) {
		t.Fatal(err)
	}
	restore, err := server.Save()
	f.must(err)
	restart()
	m.db.pool.Reset()
	m.follow().expect("INSERT INTO a VALUES (2); SELECT pg_switch_wal()", "put 0/2")
	m.stop()
	f.must(server.Kill())
	f.must(restore())
	restart()
	m.db.pool.Reset()
	f.wantError(m.follow().end(), source.ErrPositionLost.Error(), "restored")

	m.db = f.open(newFixture(t, "CREATE TABLE a (id int PRIMARY KEY)").dsn, "tables: [{table: a}]")
	f.wantError(m.follow().end(), source.ErrPositionLost.Error(), "not the one")
}
