package postgres_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// takeRejected removes the jobs of table t, and returns them in the order of their rejection.
func (o *owned) takeRejected() (jobs []*rejected.Job) {
	o.Helper()
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		entries, err := tx.Query("t-rejected", grid.Template{})
		jobs = nil
		for _, e := range entries {
			job, err := rejected.Decode(e.Value)
			o.must(err)
			if _, err := tx.Delete("t-rejected", e.Key); err != nil {
				return err
			}
			jobs = append(jobs, job)
		}
		return err
	}))
	slices.SortFunc(jobs, func(a, b *rejected.Job) int { return a.At.Compare(b.At) })
	return jobs
}

// wantRejected requires one job for each reason.
func (o *owned) wantRejected(reasons ...string) []*rejected.Job {
	o.Helper()
	jobs := o.takeRejected()
	if len(jobs) != len(reasons) {
		for _, job := range jobs {
			o.Log(job.Reason)
		}
		o.Fatalf("%d transactions were rejected, want %q", len(jobs), reasons)
	}
	for i, job := range jobs {
		o.mentions(job.Reason, reasons[i])
	}
	return jobs
}

// together changes a seat and writes an order in one transaction.
func (o *owned) together(seat string, part grid.ChangePart, order, value string) {
	o.Helper()
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		if _, err := tx.Change("t", []byte(seat), part); err != nil {
			return err
		}
		return tx.Write("orders", o.entry(order, value))
	}))
}

// At a conflict or a refusal the database wins: the whole transaction is undone and becomes a job, as do the later ones
// that wrote its rows. The table has become shared by an alteration.
func TestSharedTableRejects(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY, buyer text CHECK (buyer <> 'nobody'), note text, price int);
		CREATE TABLE orders (id int PRIMARY KEY, state text);
		INSERT INTO t SELECT n, NULL, NULL, 10 FROM generate_series(1, 8) n`,
		"{table: t, owner: grid}, {table: orders, owner: grid}")
	o.must(o.g.AlterReader(o.bounded(), o.name, o.withTables("{table: t, owner: shared, sql_columns: [price]}, {table: orders, owner: grid}"), false))
	o.wait()

	o.pause(true)
	o.together("1", grid.Set("buyer", "ann"), "1", `{"id": 1, "state": "open"}`)
	o.together("2", grid.Set("buyer", "ann"), "1", `{"id": 1, "state": "paid"}`)
	o.must(o.change("3", grid.Set("buyer", "bob")))
	o.must(o.change("4", grid.Set("buyer", "nobody")))
	o.must(o.change("4", grid.Set("note", "later")))
	o.delete("t", "5")
	o.must(o.change("6", grid.Set("buyer", "eve")))
	o.must(o.change("7", grid.Set("price", 1)))
	o.write("9", `{"id": 9, "buyer": "joe"}`)
	o.together("8", grid.Set("buyer", "kim"), "2", `{"id": 2, "state": "paid"}`)
	o.sql(`UPDATE t SET note = 'blocked' WHERE id IN (1, 5); UPDATE t SET price = 20 WHERE id = 3; DELETE FROM t WHERE id = 6;
		INSERT INTO t VALUES (9, 'office', NULL, 10)`)
	o.pause(false)
	o.converge()

	o.wantRow("SELECT string_agg(concat_ws('/', id, buyer, note, price), ' ' ORDER BY id) FROM t",
		"1/blocked/10 2/10 3/bob/20 4/10 5/blocked/10 7/10 8/kim/10 9/office/10")
	o.wantRow("SELECT string_agg(id::text, ' ') FROM orders", "2")
	if table := o.status().Tables[0]; table.Rejected != 8 || table.Owner != "shared" {
		t.Errorf("the status is %+v", table)
	}
	jobs := o.wantRejected("changed column note", "earlier transaction", "SQLSTATE 23514", "earlier transaction",
		"changed column note", "has been deleted", "only SQL writes", "has a row with its key")
	if w := jobs[0].Writes; len(w) != 2 || w[0].Space != "t" || string(w[0].Key) != "1" || !strings.Contains(string(w[0].After), "ann") ||
		w[0].Before == nil || w[1].Space != "orders" || w[1].Before != nil {
		t.Errorf("the first job has %q", w)
	}

	o.together("1", grid.Set("buyer", "ann"), "1", `{"id": 1, "state": "open"}`)
	o.must(o.change("2", grid.Set("buyer", "ann")))
	o.converge()
	o.wantRejected()
	o.eventually("the end of the records", func() bool {
		return o.sql("SELECT (SELECT count(*) FROM spacegrid.shared_row) + (SELECT count(*) FROM spacegrid.rejection)") == "0"
	})
	o.wantError(o.g.AlterReader(o.bounded(), o.name, o.withTables("{table: t, owner: grid}"), false), grid.ErrInvalid, "owner")
	o.remove()
}

// What defaults, triggers, conversions and cascades make of the sink's own statements is no conflict, even if the entry
// is written again before it has come back. A change by SQL in between is one.
func TestOwnEffectsAreNoConflict(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE parent (id int PRIMARY KEY);
		CREATE TABLE t (id int PRIMARY KEY, n int, name text, price numeric(6,2), made timestamptz DEFAULT now(), at timestamptz,
			parent int REFERENCES parent ON DELETE SET NULL);
		CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.at = clock_timestamp(); NEW.name = upper(NEW.name); RETURN NEW; END';
		CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION stamp();
		INSERT INTO parent VALUES (1)`,
		"{table: t, owner: shared}, {table: parent, owner: grid}")
	o.write("1", `{"id": 1, "n": 0, "name": "ann", "price": 2.5, "parent": 1}`)
	for range 30 {
		o.flush()
		o.must(o.change("1", grid.Add("n", 1)))
	}
	o.flush()
	o.pause(true)
	o.delete("parent", "1")
	o.must(o.change("1", grid.Add("n", 1)))
	o.pause(false)
	o.converge()
	o.wantRejected()
	o.wantRow("SELECT concat_ws(' ', n, name, price, parent) FROM t", "31 ANN 2.50")

	o.pause(true)
	o.must(o.change("1", grid.Add("n", 1)))
	o.sql("UPDATE t SET name = 'bob'")
	o.pause(false)
	o.converge()
	o.wantRejected("changed column name")
	o.remove()
}

// A record that is found again, as after a crash of the host, makes no second job. One that is too large for a job is kept.
func TestRejectionIsHandedOverOnce(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `CREATE TABLE t (id int PRIMARY KEY, body text CHECK (length(body) < 700000)); INSERT INTO t VALUES (1, repeat('x', 600000))`,
		"{table: t, owner: shared}")
	o.must(o.change("1", grid.Set("body", strings.Repeat("y", 700000))))
	o.converge()
	if job := o.wantRejected("SQLSTATE 23514")[0]; !job.Incomplete || len(job.Writes) != 1 || job.Writes[0].After != nil {
		t.Errorf("the job is complete, or has %d writes", len(job.Writes))
	}
	o.wantRow("SELECT length(whole) > 1300000 AND job IS NULL FROM spacegrid.rejection", "t")
	o.sql(`UPDATE spacegrid.rejection SET job = '\x80', whole = NULL`)
	o.wait()
	o.wantRow("SELECT count(*) FROM spacegrid.rejection", "0")
	o.wantRejected()
	o.remove()
}

// Nothing is taken from a database that has lost writes. A table of the grid gets them again, and a shared one waits
// until the operator has chosen a side.
func TestDatabaseIsSetBack(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	t.Cleanup(func() { _ = server.Close() })
	const schema = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2)"
	var all []*owned
	for _, owner := range []string{"grid, follow: true", "shared", "shared"} {
		all = append(all, newWritten(t, openSingle(t), server.NewDatabase(t), schema, "{table: t, owner: "+owner+"}"))
	}
	all[0].must(server.Stop())
	restore, err := server.Save()
	all[0].must(errors.Join(err, server.Restart()))
	for _, o := range all {
		o.must(o.change("1", grid.Set("n", 10)))
		o.delete("t", "2")
		o.write("3", `{"id": 3, "n": 3}`)
		o.converge()
		o.eventually("the replicated watermarks", o.watermarksAreReplicated)
	}
	all[0].must(errors.Join(server.Stop(), restore(), server.Restart()))
	all[0].dropSlots("true") // as a standby has none
	for i, keep := range []source.Owner{"", source.OwnerGrid, source.OwnerDatabase} {
		o, want := all[i], "1/10 3/3"
		if keep == "" {
			o.eventually("the lost writes", func() bool { return o.sql("SELECT count(*) FROM t WHERE id = 3") == "1" })
		} else {
			o.eventually("the alarm", func() bool { return strings.Contains(o.status().Trouble, "choose a side") })
			o.wantEntry("1", `{"id": 1, "n": 10}`)
			o.wantAbsent("2")
			o.wantRow("SELECT n FROM t WHERE id = 1", "1")
			_, err := manage.ResumeReader(o.bounded(), o.g, o.name, manage.Side{Keep: keep})
			o.must(err)
		}
		o.eventually("a new slot", func() bool { return keep == source.OwnerDatabase || o.status().Reloaded != "" })
		if o.converge(); keep == source.OwnerDatabase {
			want = "1/1 2/2"
		}
		o.wantRow("SELECT string_agg(id || '/' || n, ' ' ORDER BY id) FROM t", want)
	}
}

// watermarksAreReplicated reports whether the partitions of the entries 1 and 3 have recorded that the sink has written them.
func (o *owned) watermarksAreReplicated() bool {
	state := o.g.Router().State()
	sink := state.Sinks[slices.IndexFunc(state.Sinks, func(s cluster.Sink) bool { return s.Name == o.name })]
	for _, key := range []string{"1", "3"} {
		var e grid.Entry
		o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) (err error) {
			e, err = tx.Read("t", []byte(key))
			return err
		}))
		mark, err := o.g.Node().Watermark(o.bounded(), space.PartitionOf(e.Key, len(state.Table)), sink.ID)
		if err != nil || mark < e.Version {
			return false
		}
	}
	return true
}

func openWith(t *testing.T, config grid.Config) *grid.Grid {
	t.Helper()
	g, err := grid.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g
}

// A grid that starts again from its directory goes on without asking, and gets what SQL has done meanwhile.
func TestSharedTableAfterRestart(t *testing.T) {
	t.Parallel()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	o := newWritten(t, openWith(t, config), dsn, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2)", "{table: t, owner: shared}")
	o.must(o.change("1", grid.Set("n", 10)))
	o.converge()
	o.must(o.g.Close())
	o.sql("DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 3)")
	o.g = openWith(t, config)
	o.wait()
	o.must(o.change("3", grid.Add("n", 1)))
	o.converge()
	o.wantRow("SELECT string_agg(id || '/' || n, ' ' ORDER BY id) FROM t", "1/10 3/4")
	o.remove()
}

// An entry whose delete a cold start has taken from the backlog does not come back because SQL has changed its row.
func TestKeepingTheGridKeepsItsDeletes(t *testing.T) {
	t.Parallel()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	o := newWritten(t, openWith(t, config), dsn, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2)", "{table: t, owner: shared}")
	o.pause(true)
	o.delete("t", "2")
	o.must(errors.Join(o.g.Close(), os.RemoveAll(filepath.Join(config.Dir, "raft"))))
	o.sql("UPDATE t SET n = 3 WHERE id = 2")
	o.g = openWith(t, config)
	o.pause(false)
	if err := o.g.ResyncSink(o.bounded(), o.name); !errors.Is(err, grid.ErrConflict) {
		t.Errorf("a plain resync of a shared table: %v, want a refusal", err)
	}
	_, err := manage.ResumeReader(o.bounded(), o.g, o.name, manage.Side{Keep: source.OwnerGrid})
	o.must(err)
	o.wantAbsent("2")
	o.sql("INSERT INTO t VALUES (4, 4)")
	o.converge()
	o.wantRow("SELECT string_agg(id || '/' || n, ' ' ORDER BY id) FROM t", "1/1 4/4")
	o.remove()
}

// A migration while writes wait loses none of them, and hides no conflict.
func TestSharedTableIsMigrated(t *testing.T) {
	t.Parallel()
	o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, n int, note text, old int); INSERT INTO t VALUES (1, 1, 'a', 0), (2, 2, 'b', 0), (3, 3, 'c', 0)",
		"{table: t, owner: shared}")
	o.pause(true)
	o.must(o.change("1", grid.Set("n", 10)))
	o.must(o.change("2", grid.Set("n", 20)))
	o.must(o.change("3", grid.Set("n", 30)))
	o.sql(`ALTER TABLE t ADD COLUMN added int DEFAULT 5, DROP COLUMN old; ALTER TABLE t RENAME n TO amount;
		UPDATE t SET note = 'c' WHERE id = 2; UPDATE t SET amount = 4 WHERE id = 3`)
	o.pause(false)
	o.converge()
	o.wantRejected("changed column note", "changed column amount")
	o.wantEntry("1", `{"id": 1, "amount": 10, "note": "a", "added": 5}`)
	o.wantEntry("2", `{"id": 2, "amount": 2, "note": "c", "added": 5}`)
	o.remove()
}

// Keeping the grid deletes the rows of expired entries, but takes no entry with them unless it is told to.
func TestKeepingTheGridRefusesACascadeToAnEntry(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES t ON DELETE CASCADE);
		CREATE TABLE orders (id int PRIMARY KEY, "the seat" int REFERENCES t ON DELETE CASCADE)`,
		"{table: t, owner: grid}, {table: orders, owner: grid}")
	o.sql("INSERT INTO t VALUES (1, NULL), (2, 1)")
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error { return tx.Write("orders", o.entry("7", `{"id": 7, "the seat": 2}`)) }))
	o.flush()
	_, err := manage.ResumeReader(o.bounded(), o.g, o.name, manage.Side{Keep: source.OwnerGrid})
	if err == nil || !strings.Contains(err.Error(), `would cascade to entry "7" of space orders`) {
		t.Fatalf("got %v, want a refusal", err)
	}
	o.flush()
	o.wantRow("SELECT (SELECT count(*) FROM t) || '/' || (SELECT count(*) FROM orders)", "2/1")
	_, err = manage.ResumeReader(o.bounded(), o.g, o.name, manage.Side{Keep: source.OwnerGrid, Cascade: true})
	o.must(err)
	o.converge()
	o.wantRow("SELECT (SELECT count(*) FROM t) || '/' || (SELECT count(*) FROM orders)", "0/0")
}

// A column of sql_columns does not lose its protection by a rename: the sink waits until the settings have the new name.
func TestRenamedColumnThatOnlySQLWrites(t *testing.T) {
	t.Parallel()
	o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, buyer text, price int); INSERT INTO t VALUES (1, NULL, 10), (2, NULL, 10)",
		"{table: t, owner: shared, sql_columns: [price]}")
	o.sql("ALTER TABLE t RENAME price TO cost")
	o.must(o.change("1", grid.Set("buyer", "ann")))
	o.eventually("the sink to name the setting", func() bool {
		sinks, err := o.g.Inspect(o.bounded(), o.g.Members()[0].ID, "sinks")
		o.must(err)
		return strings.Contains(string(sinks), "sql_columns lists price")
	})
	o.must(o.g.AlterReader(o.bounded(), o.name, o.withTables("{table: t, owner: shared, sql_columns: [cost]}"), false))
	o.converge()
	o.must(o.change("2", grid.Set("cost", 0)))
	o.converge()
	o.wantRejected("column cost, which only SQL writes")
	o.wantRow("SELECT string_agg(concat(buyer, '/', cost), ' ' ORDER BY id) FROM t", "ann/10 /10")
}
