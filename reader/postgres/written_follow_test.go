package postgres_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// openSingle opens a grid of one member.
func openSingle(t *testing.T) *grid.Grid {
	t.Helper()
	var c grid.Config
	configureOwned(&c)
	g, err := grid.Open(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() }) // the databases are gone by then
	return g
}

// newWritten adds the reader t for a database, and waits for it. tables are its settings, which include a table t.
func newWritten(t *testing.T, g *grid.Grid, dsn, schema, tables string) *owned {
	t.Helper()
	o := &owned{shop: shopOn(t, dsn), name: "t"}
	o.g = g
	o.sql(schema)
	o.must(g.AddReader(o.bounded(), o.name, sinkkinds.Postgres, o.withTables(tables)))
	o.wait()
	return o
}

// onSingle is newWritten for a new grid and a new database, whose slot is dropped at the end.
func onSingle(t *testing.T, schema, tables string) *owned {
	t.Helper()
	dsn := postgres.Shared.Server(t).NewDatabase(t)
	return newWritten(t, openSingle(t), dsn, schema, tables)
}

func (o *owned) withTables(tables string) string {
	return fmt.Sprintf("dsn: file:%s\ntables: [%s]", o.dsnFile, tables)
}

func (o *owned) remove() {
	o.Helper()
	o.must(o.g.RemoveReader(o.bounded(), o.name, false))
	o.wantRow("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()", "0")
}

// dropSlots drops the replication slots that meet a condition, even if a reader keeps taking them.
func (o *owned) dropSlots(condition string) {
	o.Helper()
	o.sql(`DO $$ DECLARE s record; BEGIN FOR s IN SELECT slot_name FROM pg_replication_slots WHERE ` + condition + ` LOOP LOOP BEGIN
		PERFORM pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = s.slot_name;
		PERFORM pg_drop_replication_slot(s.slot_name); EXIT;
		EXCEPTION WHEN object_in_use THEN PERFORM pg_sleep(0.01); WHEN undefined_object THEN EXIT; END; END LOOP; END LOOP; END $$`)
}

func (o *owned) absent(key string) bool {
	o.Helper()
	err := o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		_, err := tx.Read(o.name, []byte(key))
		return err
	})
	if !errors.Is(err, grid.ErrNotFound) {
		o.must(err)
	}
	return err != nil
}

func (o *owned) wantAbsent(keys ...string) {
	o.Helper()
	for _, key := range keys {
		if !o.absent(key) {
			o.Errorf("entry %s exists", key)
		}
	}
}

func (o *owned) delete(spaceName, key string) {
	o.Helper()
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		_, err := tx.Delete(spaceName, []byte(key))
		return err
	}))
}

// converge requires that all tables equal their spaces after a flush and a wait.
func (o *owned) converge() {
	o.Helper()
	o.flush()
	if differences := o.wait(); differences != "" {
		o.Fatal(differences)
	}
	o.must(o.g.CheckDelivered(o.bounded(), o.name))
	all, err := o.g.VerifyReader(o.bounded(), o.name)
	o.must(err)
	for _, c := range all {
		if c.Missing+c.Extra+c.Different+c.Changing > 0 {
			o.Errorf("%+v", c)
		}
	}
}

// The reader's host holds no replica of some partitions. Their entries get what a trigger computes all the same, and a row
// never undoes a later write.
func TestFollowingPartitionsOfOtherMembers(t *testing.T) {
	t.Parallel()
	const keys, rounds = 16, 30
	dsn := postgres.Shared.Server(t).NewDatabase(t)
	c := gridtest.New(t, 2, configureOwned, func(c *grid.Config) { c.Groups, c.Copies = 2, 1 })
	o := newWritten(t, c.Dial(), dsn, fmt.Sprintf(`CREATE TABLE t (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED);
		INSERT INTO t SELECT i, 0 FROM generate_series(1, %d) i`, keys), "{table: t, owner: grid, follow: true}")
	for range rounds {
		for key := range keys {
			o.must(o.change(strconv.Itoa(key+1), grid.Add("n", 1)))
		}
	}
	o.converge()
	for key := range keys {
		o.wantEntry(strconv.Itoa(key+1), fmt.Sprintf(`{"id": %d, "n": %d, "twice": %d}`, key+1, rounds, 2*rounds))
	}
	o.remove()
}

// With follow, entries get what SQL and cascades do to their rows, keep the writes that are on their way, and send
// nothing back.
func TestFollowedTableOfTheGrid(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE parent (id int PRIMARY KEY);
		CREATE TABLE t (id int PRIMARY KEY, owner int REFERENCES parent ON DELETE CASCADE, friend int REFERENCES parent ON DELETE SET NULL, n int);
		INSERT INTO parent VALUES (1), (2), (3);
		INSERT INTO t VALUES (1, 1, 2, 0), (2, 2, 1, 0), (3, 3, 3, 0), (4, 3, 3, 0)`,
		"{table: t, owner: grid, follow: true}, {table: parent, owner: grid}")

	o.sql("UPDATE t SET n = 7 WHERE id = 3; UPDATE t SET id = 5 WHERE id = 4; INSERT INTO t VALUES (6, 3, NULL, 1)")
	versions := o.sql("SELECT string_agg(xmin::text, ' ' ORDER BY id) FROM t")
	o.wait()
	o.wantEntry("3", `{"id": 3, "owner": 3, "friend": 3, "n": 7}`)
	o.wantEntry("5", `{"id": 5, "owner": 3, "friend": 3, "n": 0}`)
	o.wantEntry("6", `{"id": 6, "owner": 3, "friend": null, "n": 1}`)
	o.wantAbsent("4")
	o.flush()
	o.wantRow("SELECT string_agg(xmin::text, ' ' ORDER BY id) FROM t", versions)

	o.delete("parent", "1")
	o.converge()
	o.wantAbsent("1")
	o.wantEntry("2", `{"id": 2, "owner": 2, "friend": null, "n": 0}`)

	o.pause(true)
	o.must(o.change("3", grid.Set("n", 8)))
	o.delete("t", "5")
	o.sql("UPDATE t SET friend = 2 WHERE id IN (3, 5)")
	o.wait()
	o.wantAbsent("5")
	o.pause(false)
	o.converge()
	o.wantEntry("3", `{"id": 3, "owner": 3, "friend": 2, "n": 8}`)
	o.wantAbsent("5")

	o.dropSlots("database = current_database()")
	o.sql(`DELETE FROM t WHERE id = 2; UPDATE t SET n = 9 WHERE id = 3; INSERT INTO t VALUES (7, 3, 3, 3)`)
	o.eventually("a new slot", func() bool { return o.status().Reloaded != "" })
	o.wait()
	o.wantAbsent("2")
	o.wantEntry("3", `{"id": 3, "owner": 3, "friend": 2, "n": 9}`)
	o.wantEntry("7", `{"id": 7, "owner": 3, "friend": 3, "n": 3}`)

	o.sql("TRUNCATE t")
	o.wait()
	o.wantAbsent("3", "6", "7")
	o.remove()
}

// The sink's own writes neither bring an expired entry back, nor remove one that where leaves out. Those of others do.
func TestFollowingTellsOwnWrites(t *testing.T) {
	t.Parallel()
	o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2), (3, -3)",
		"{table: t, owner: grid, follow: true, where: n > 0}")
	o.pause(true)
	o.lease("4", `{"id": 4, "n": 4}`, 20*time.Millisecond)
	o.must(o.change("1", grid.Set("n", -1)))
	o.eventually("the expiry", func() bool { return o.absent("4") })
	o.pause(false)
	o.flush()
	o.sql("UPDATE t SET n = -n WHERE id IN (2, 3)")
	o.wait()
	o.wantRow("SELECT n FROM t WHERE id = 4", "4")
	o.wantAbsent("2", "4")
	o.wantEntry("1", `{"id": 1, "n": -1}`)
	o.wantEntry("3", `{"id": 3, "n": 3}`)
	if c := o.verify(); c.Extra+c.Different != 0 || c.Missing != 1 {
		t.Errorf("only the expired entry differs from its row: %+v", c)
	}
	o.remove()
}

// In a table that is loaded on a miss, following updates the entries in memory, and loads no others.
func TestFollowingLoadsNothingOnAMiss(t *testing.T) {
	t.Parallel()
	o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)",
		"{table: t, owner: shared, load: on-miss}")
	o.wantEntry("1", `{"id": 1, "n": 1}`)
	o.sql("UPDATE t SET n = n * 10")
	o.write("3", `{"id": 3, "n": 4}`) // it has not seen the row
	o.converge()
	if c := o.verify(); c.Compared != 2 {
		t.Errorf("%d entries are in memory", c.Compared)
	}
	o.wantEntry("1", `{"id": 1, "n": 10}`)
	o.wantEntry("3", `{"id": 3, "n": 30}`)
	o.wantRejected("has a row with its key")
	o.remove()
}

// A plan follows the tables that can be followed, and says why not the others. Without follow there is no slot.
func TestPlanFollowsWhereItCan(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `CREATE TABLE parent (id int PRIMARY KEY); CREATE UNLOGGED TABLE scratch (id int PRIMARY KEY);
		CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE)`, "{table: t, owner: grid}")
	o.wantRow("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()", "0")
	notes, err := o.g.CheckReader(o.bounded(), o.name, sinkkinds.Postgres, o.withTables("{table: t, owner: grid}"))
	o.must(err)
	o.mentions(strings.Join(notes, "\n"), "ON DELETE CASCADE", "follow: true")

	plan, err := sinkkinds.PlanReader(o.bounded(), "file:"+o.dsnFile, []string{"t", "scratch"}, source.OwnerGrid)
	o.must(err)
	o.mentions(plan, "space: t\n    owner: grid\n    follow: true", "space: scratch\n    owner: grid\n    enforce", "table scratch is unlogged", "REPLICATION")
	plan, err = sinkkinds.PlanReader(o.bounded(), "file:"+o.dsnFile, []string{"t"}, source.OwnerShared)
	o.must(err)
	o.mentions(plan, "owner: shared", "counters", "sql_columns", "GRANT SELECT, INSERT, UPDATE, DELETE")

	for tables, want := range map[string]string{
		"{table: t, follow: true}":                                 "follow needs owner: grid",
		"{table: t, owner: grid, sql_columns: [parent]}":           "sql_columns needs owner: shared",
		"{table: t, owner: shared, sql_columns: [id, none]}":       "lists none",
		"{table: t, owner: shared}, {table: scratch, owner: grid}": "unlogged",
	} {
		o.wantError(o.g.AlterReader(o.bounded(), o.name, o.withTables(tables), false), grid.ErrInvalid, want)
	}
}

// A wait covers commits that are visible and not flushed yet.
func TestWaitCoversAsynchronousCommits(t *testing.T) {
	t.Parallel()
	o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)", "{table: t, owner: database}")
	for n := range 5 {
		o.sql(fmt.Sprint("SET LOCAL synchronous_commit = off; UPDATE t SET n = ", n))
		o.wait()
		o.wantEntry("1", fmt.Sprintf(`{"id": 1, "n": %d}`, n))
	}
	o.remove()
}
