package postgres_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// commit runs one transaction. A write is a space, a key and fields in JSON, separated by blanks. Without fields it deletes.
// An underscore in a key stands for a blank.
func (s *shop) commit(writes ...string) {
	s.Helper()
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		for _, w := range writes {
			parts := strings.SplitN(w, " ", 3)
			key := []byte(strings.ReplaceAll(parts[1], "_", " "))
			if len(parts) == 2 {
				if _, err := tx.Delete(parts[0], key); err != nil {
					return err
				}
				continue
			}
			value, err := msgp.FromJSON(nil, []byte(parts[2]))
			if err := errors.Join(err, tx.Write(parts[0], grid.Entry{Key: key, Kind: space.KindFields, Value: value})); err != nil {
				return err
			}
		}
		return nil
	}))
}

// inOneBatch calls fn while the sink is paused.
func (s *shop) inOneBatch(fn func()) {
	s.Helper()
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	s.must(s.g.AlterSink(s.bounded(), "shop", grid.SinkAlteration{Paused: new(true)}))
	s.eventually("the pause", func() bool { return s.sinkStatus().State == "paused" })
	fn()
	s.must(s.g.AlterSink(s.bounded(), "shop", grid.SinkAlteration{Paused: new(false)}))
}

func (s *shop) sinkStatus() grid.SinkStatus {
	s.Helper()
	b, err := s.g.Inspect(s.bounded(), s.g.Members()[0].ID, "sinks")
	var all []grid.SinkStatus
	s.must(errors.Join(err, json.Unmarshal(b, &all)))
	for _, status := range all {
		if status.Sink == "shop" {
			return status
		}
	}
	return grid.SinkStatus{}
}

// wantRows compares the rows of a query, in order and separated by blanks.
func (s *shop) wantRows(query, want string) {
	s.Helper()
	s.wantInTable("SELECT coalesce(string_agg(r::text, ' ' ORDER BY r::text COLLATE \"C\"), '') FROM ("+query+") r", want)
}

// wantRejected flushes the sink, requires n letters at fault that all give the reason, and returns them.
func (s *shop) wantRejected(n int, reason string) (ids []grid.DeadLetterID) {
	s.Helper()
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	letters, err := s.g.DeadLetters(s.bounded(), "shop", grid.DeadLetterID{}, 100)
	s.must(err)
	for _, l := range letters {
		if !l.Parked {
			s.mentions(l.Reason, reason)
			ids = append(ids, l.DeadLetterID)
		}
	}
	if len(ids) != n {
		s.Fatalf("want %d rejected transactions, and the letters are %+v", n, letters)
	}
	return ids
}

// wantWarnings requires one warning of the sink for each of the parts.
func (s *shop) wantWarnings(parts ...string) {
	s.Helper()
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	warnings := s.sinkStatus().Warnings
	if s.mentions(strings.Join(warnings, "\n"), parts...); len(warnings) != len(parts) {
		s.Errorf("the warnings are %q", warnings)
	}
}

// writeExisting adds a sink for the existing table t, as a role that row security applies to.
func (s *shop) writeExisting(ordered bool, others ...string) {
	s.Helper()
	tables := append([]string{"t"}, others...)
	s.useRole("GRANT ALL ON " + strings.Join(tables, ", ") + " TO %s")
	var mappings []string
	for _, name := range tables {
		_, err := s.g.CreateSpace(s.bounded(), space.Definition{Name: name, Shape: space.ShapeFields})
		s.must(err)
		mappings = append(mappings, fmt.Sprintf("{space: %s, table: %[1]s, existing: true}", name))
	}
	s.must(s.g.AddSink(s.bounded(), grid.SinkDefinition{
		Name: "shop", Kind: sinkkinds.Postgres, Spaces: tables, Required: true,
		Config: fmt.Sprintf("{dsn: '%s', ordered: %t, mappings: [%s]}", s.from(), ordered, strings.Join(mappings, ", ")),
	}))
	s.must(s.g.FlushSink(s.bounded(), "shop"))
}

// useRole has the grid connect as a new role. grants has a verb for its name.
func (s *shop) useRole(grants string) {
	s.Helper()
	role := s.sql("SELECT current_database()")
	s.sql(fmt.Sprintf("CREATE ROLE %[1]s LOGIN; GRANT CREATE ON DATABASE %[1]s TO %[1]s; %s", role, fmt.Sprintf(grants, role)))
	s.connectTo(s.dsn + " user=" + role)
}

func inBothModes(t *testing.T, test func(t *testing.T, ordered bool)) {
	for _, ordered := range []bool{true, false} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) { test(t, ordered) })
	}
}

// An entry never writes or deletes the row of another key that the table takes for the same.
func TestKeysThatCompareEqualKeepTheirRows(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("n", 63)
	for _, c := range []struct{ column, own, other string }{
		{"text COLLATE nocase", "ann@x", "Ann@x"}, {"email", "ann@x", "Ann@x"}, {"bpchar", "ann", "ann_"}, {"name", long, long + "n"}, {"numeric", "1.5", "1.50"},
	} {
		t.Run(c.column, func(t *testing.T) {
			s := newShop(t, `CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
				CREATE DOMAIN email AS text COLLATE nocase;
				CREATE TABLE t (id `+c.column+` PRIMARY KEY, n int); INSERT INTO t VALUES ('`+c.own+`', 1)`)
			s.read("{table: t, owner: grid}")
			row := "(" + c.own + ",1)"
			s.commit("t " + c.other + ` {"n":2}`)
			s.wantRejected(1, "not spelled")
			s.commit("t " + c.other)
			s.wantRejected(0, "")
			s.wantRows("TABLE t", row)

			s.commit("t " + c.other + ` {"n":2}`)
			s.must(s.g.DropDeadLetter(s.bounded(), "shop", s.wantRejected(1, "not spelled")[0]))
			s.commit("t " + c.other + ` {"n":3}`)
			s.must(s.g.DropDeadLetter(s.bounded(), "shop", s.wantRejected(1, "not spelled")[0]))
			s.commit("t " + c.other)
			s.must(s.g.DropDeadLetter(s.bounded(), "shop", s.wantRejected(1, "the row stays")[0]))
			s.wantRows("TABLE t", row)

			if c.column != "name" { // which cannot hold the other key
				s.commit("t "+c.own, "t "+c.other+` {"n":4}`)
				s.wantRejected(0, "")
				s.wantRows("SELECT n FROM t", "(4)")
			}
		})
	}
}

// The same holds for a sink of an existing table.
func TestCollatedKeysOfASink(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, ordered bool) {
		s := newShop(t, `CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
			CREATE TABLE t (id text COLLATE nocase PRIMARY KEY, n int); INSERT INTO t VALUES ('ann', 1)`)
		s.writeExisting(ordered)
		s.commit(`t Ann {"n":2}`)
		s.must(s.g.DropDeadLetter(s.bounded(), "shop", s.wantRejected(1, "not spelled")[0]))
		s.commit("t Ann")
		s.wantRows("TABLE t", "(ann,1)")
	})
}

// A new row that a cascade deletes in the same transaction is not taken for one with another spelling of its key.
func TestCascadeToANewRowWithACollatedKey(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
		CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1);
		CREATE TABLE t (id text COLLATE nocase PRIMARY KEY, parent int REFERENCES p ON DELETE CASCADE)`)
	s.read("{table: p, owner: grid}, {table: t, owner: grid}")
	s.commit(`t ann {"parent":1}`, "p 1")
	s.wantRejected(0, "")
	s.wantRows("SELECT count(*) FROM (SELECT FROM p UNION ALL SELECT FROM t) x", "(0)")
}

// An update or delete that a policy skips is a dead letter, unless the row is as meant. A policy may come at any time.
func TestWritesThatAPolicySkips(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, ordered bool) {
		s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, paid bool, n int); INSERT INTO t VALUES (9, true, 0)")
		s.writeExisting(ordered)
		for id := 1; id <= 5; id++ {
			s.commit(fmt.Sprintf(`t %d {"paid":%t,"n":0}`, id, id < 5))
		}
		s.wantRejected(0, "")
		s.sql(`ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY s ON t FOR SELECT USING (true); CREATE POLICY i ON t FOR INSERT WITH CHECK (true);
			CREATE POLICY u ON t FOR UPDATE USING (NOT paid); CREATE POLICY d ON t FOR DELETE USING (NOT paid);
			UPDATE t SET n = 1 WHERE id = 3; DELETE FROM t WHERE id = 4`)
		for _, w := range []string{`t 1 {"paid":true,"n":1}`, "t 2", `t 3 {"paid":true,"n":1}`, "t 4", "t 5", `t 9 {"paid":true,"n":1}`} {
			s.commit(w)
		}
		rejected := s.wantRejected(3, "row-level security policy")
		s.wantRows("SELECT id, n FROM t", "(1,0) (2,0) (3,1) (9,0)")
		s.sql("ALTER TABLE t DISABLE ROW LEVEL SECURITY")
		for _, id := range rejected {
			s.must(s.g.ReplayDeadLetter(s.bounded(), "shop", id))
		}
		s.wantRows("SELECT id, n FROM t", "(1,1) (3,1) (9,1)")
	})
}

// An insert that a trigger skips is not taken for one with a misspelled key.
func TestSkippedInsertWithADateKey(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE t (day date PRIMARY KEY);
		CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
		CREATE TRIGGER skip BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION skip()`)
	s.read("{table: t, owner: grid}")
	s.commit("t 2024-01-01 {}")
	s.wantWarnings("skipped the insert")
	s.wantRejected(0, "")
}

// A write that a trigger skips commits, as in SQL, with a warning.
func TestWritesThatATriggerSkips(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, ordered bool) {
		s := newShop(t, `CREATE TABLE t (id int PRIMARY KEY, n int);
			CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				IF coalesce(NEW.n, OLD.n) = 13 THEN RETURN NULL; END IF; RETURN coalesce(NEW, OLD); END $$;
			CREATE TRIGGER skip BEFORE INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION skip()`)
		s.writeExisting(ordered)
		s.commit(`t 1 {"n":1}`, `t 2 {"n":2}`, `t 3 {"n":3}`)
		s.wantWarnings()
		s.sql("DELETE FROM t WHERE id = 3; SET session_replication_role = replica; UPDATE t SET n = 13 WHERE id = 2")
		s.commit("t 3")
		s.wantWarnings()
		s.commit(`t 4 {"n":13}`)
		s.wantWarnings("table t has skipped the insert")
		s.commit(`t 1 {"n":13}`)
		s.commit("t 2")
		s.wantWarnings("skipped the insert", "skipped the update", "skipped the delete")
		s.wantRejected(0, "")
		s.wantRows("TABLE t", "(1,1) (2,13)")
	})
}

func ordersOf(action string) string {
	return `CREATE TABLE customers (id int PRIMARY KEY); INSERT INTO customers VALUES (1), (2);
		CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customers ON DELETE ` + action + `); INSERT INTO orders VALUES (1, 1), (2, 2);
		CREATE TABLE lines (of int REFERENCES orders ON DELETE CASCADE); INSERT INTO lines VALUES (1)`
}

// A row that a transaction writes before it replaces the parent is not lost to the cascade.
func TestCascadeToARowOfTheSameTransaction(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"CASCADE", "SET NULL"} {
		t.Run(action, func(t *testing.T) {
			s := newShop(t, ordersOf(action))
			s.read("{table: customers, owner: grid}, {table: orders, owner: grid}")
			s.commit(`orders 1 {"id":1,"customer":1}`, "customers 1", "customers 1 {}")
			rejected := s.wantRejected(1, "cascades to this row")
			s.wantRows("SELECT id, customer FROM orders JOIN lines ON of = id", "(1,1)")
			s.must(s.g.ReplayDeadLetter(s.bounded(), "shop", rejected[0]))
			s.wantRows("TABLE orders", "(1,1) (2,2)")
			s.wantWarnings()

			s.commit(`orders 1 {"id":1,"customer":2}`, "customers 1", "customers 1 {}")
			s.wantRejected(0, "")
			s.wantRows("TABLE orders", "(1,2) (2,2)")
		})
	}
}

// Without a reader, a cascade to a row that has an entry gives a warning until the entry is deleted too.
func TestCascadeToARowWithAnEntry(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, up int REFERENCES t ON DELETE CASCADE)")
	s.writeExisting(true)
	s.commit("t 1 {}", `t 2 {"up":1}`, "t 3 {}", `t 4 {"up":3}`)
	s.commit("t 4", "t 3")
	s.wantWarnings()
	s.commit("t 1")
	s.wantWarnings("a cascade has deleted 1 row of table t")
	s.commit("t 2")
	s.wantWarnings()
	s.wantRejected(0, "")
}

// Rows that refer to each other are deleted together.
func TestDeleteOfRowsThatReferToEachOther(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE users (id int PRIMARY KEY, address int); CREATE TABLE addrs (id int PRIMARY KEY, owner int NOT NULL REFERENCES users);
		INSERT INTO users VALUES (1, 1), (2, 2); INSERT INTO addrs VALUES (1, 1), (2, 2); ALTER TABLE users ADD FOREIGN KEY (address) REFERENCES addrs`)
	s.read("{table: users, owner: grid}, {table: addrs, owner: grid}")
	s.commit(`users 1 {"address":null}`, "addrs 1", "users 1")
	s.wantRejected(0, "")
	s.wantRows("TABLE users UNION ALL TABLE addrs", "(2,2) (2,2)")
}

// Deletes by keys that the server has to check leave no locks behind, however many a batch has.
func TestABatchHoldsFewLocks(t *testing.T) {
	t.Parallel()
	const rows = 300
	s := newShop(t, fmt.Sprintf(`CREATE TABLE t (id int, day date, n int, PRIMARY KEY (id, day)); CREATE TABLE seen (locks bigint);
		INSERT INTO t SELECT i, '2024-01-01', 0 FROM generate_series(1, %d) i;
		%s`, rows, countLocks("locktype = 'transactionid'")))
	s.read("{table: t, owner: grid}, {table: last, owner: grid}")
	s.inOneBatch(func() {
		for id := 1; id <= rows; id++ {
			s.commit(fmt.Sprintf("t %d:2024-01-01", id))
		}
		s.commit("last 1 {}")
	})
	s.wantRows("SELECT count(*), (SELECT max(locks) < 5 FROM seen) FROM t", "(0,t)")
}

// The sink needs privileges on the mapped columns only, and a table may have any name.
func TestColumnGrantsAndShortTableNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"w", "t", "r", "grid_keys"} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, "CREATE TABLE "+name+" (id int PRIMARY KEY, n int CHECK (n < 5), secret int, up int REFERENCES "+name+")")
			s.useRole("GRANT SELECT (id, n), INSERT (id, n), UPDATE (id, n), DELETE ON " + name + " TO %s")
			s.read("{table: " + name + ", owner: grid, columns: [{name: id}, {name: n}], where: '" + name + ".id > 0'}")
			s.commit(name+` 1 {"n":1}`, name+` 2 {"n":2}`)
			s.commit(name + ` 1 {"n":9}`)
			s.commit(name + " 2") // compares the row of the letter before and after
			s.wantRejected(1, "violates check constraint")
			s.wantRows("SELECT id, n FROM "+name, "(1,1)")
		})
	}
}

// Transactions of one batch do not collide because they share now(), and each is written once.
func TestHistoryKeyedByTheTransactionsTime(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n < 50)); INSERT INTO t VALUES (1, 0), (2, 0);
		CREATE TABLE history (id int, at timestamptz, n int, PRIMARY KEY (id, at));
		CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO history VALUES (NEW.id, now(), NEW.n); RETURN NULL; END $$;
		CREATE TRIGGER keep AFTER INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION keep()`)
	s.read("{table: t, owner: grid}")
	s.inOneBatch(func() {
		for n := 1; n <= 6; n++ {
			s.commit(fmt.Sprintf(`t 1 {"n":%d}`, n))
			s.commit(fmt.Sprintf(`t %d {"n":0}`, 10+n))
		}
		s.commit(`t 2 {"n":99}`)
		s.commit(`t 1 {"n":7}`)
	})
	s.wantRejected(1, "t_n_check")
	s.wantRows("SELECT array_agg(n ORDER BY at) FILTER (WHERE id = 1), count(*), (SELECT count(*) FROM spacegrid.stage) FROM history", `("{1,2,3,4,5,6,7}",13,0)`)
}

// A trigger sees every update, also if it is created on a partition while the sink runs, or on a new partition.
func TestTriggerOnAPartition(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE t (id int PRIMARY KEY, n int) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1);
		INSERT INTO t VALUES (1, 0); CREATE TABLE seen (n int);
		CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen VALUES (NEW.n); RETURN NULL; END $$`)
	s.read("{table: t, owner: grid}")
	for id, change := range []string{"", "DROP TRIGGER see ON t1; CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2);"} {
		s.sql(change + "TRUNCATE seen")
		s.commit(fmt.Sprintf(`t %d {"n":9}`, id+1))
		s.inOneBatch(func() {
			s.sql(fmt.Sprintf("CREATE TRIGGER see AFTER UPDATE ON t%d FOR EACH ROW EXECUTE FUNCTION see()", id+1))
			for n := 1; n <= 4; n++ {
				s.commit(fmt.Sprintf(`t %d {"n":%d}`, id+1, n))
			}
		})
		s.wantRows("TABLE seen", "(1) (2) (3) (4)")
	}
}

// Writes of a few rows touch only the partitions that have them. The planner locks each one that it does not prune.
func TestPartitionsArePruned(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE t (id int, day date, n int, PRIMARY KEY (id, day)) PARTITION BY RANGE (day); CREATE TABLE seen (locks bigint);
		DO $$ BEGIN FOR i IN 1..20 LOOP
			EXECUTE format('CREATE TABLE part%s PARTITION OF t FOR VALUES FROM (%L) TO (%L)', i, date '2023-12-31' + i, date '2024-01-01' + i);
		END LOOP; END $$;
		INSERT INTO t SELECT i, '2024-01-01', 0 FROM generate_series(1, 20) i;
		`+countLocks("relation::regclass::text ~ '^part[0-9]+$'"))
	s.read("{table: t, owner: grid}, {table: last, owner: grid}")
	s.inOneBatch(func() {
		for id := 1; id <= 8; id++ {
			s.commit(fmt.Sprintf(`t %d:2024-01-01 {"n":1}`, id), fmt.Sprintf(`t %d:2024-01-02 {"n":1}`, id))
		}
		s.commit("t 20:2024-01-01", "last 1 {}")
	})
	s.wantRows("SELECT count(*), sum(n), (TABLE seen) FROM t", "(27,16,2)")
}

// countLocks creates the table last, where an insert records in seen how many locks of a kind its session holds.
func countLocks(kind string) string {
	return `CREATE TABLE last (id int PRIMARY KEY);
		CREATE FUNCTION count_locks() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO seen SELECT count(DISTINCT (relation, transactionid::text)) FROM pg_locks WHERE pid = pg_backend_pid() AND ` + kind + `;
			RETURN NULL;
		END $$;
		CREATE TRIGGER count_locks AFTER INSERT ON last FOR EACH ROW EXECUTE FUNCTION count_locks()`
}
