package postgres_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const customersAndOrders = "{table: customers, owner: grid}, {table: orders, owner: grid}"

// differences flushes the sink, waits for the reader, and returns what that reports.
func (s *shop) differences() string {
	s.Helper()
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	s.must(s.g.WaitReader(s.bounded(), "shop"))
	all, err := s.g.Readers(s.bounded())
	s.must(err)
	return strings.Join(all[0].Differences, "; ")
}

// wantEntries requires that the reader knows no difference, and compares the entries of a space, in order and separated by blanks.
func (s *shop) wantEntries(name, want string) {
	s.Helper()
	if known := s.differences(); known != "" {
		s.Fatal(known)
	}
	def, err := s.g.Describe(s.bounded(), name)
	s.must(err)
	var got []string
	var from grid.Bookmark
	for done := false; !done; {
		var page []grid.Entry
		page, from, done, err = s.g.Page(s.bounded(), def.ID, from, 100)
		s.must(err)
		for _, e := range page {
			var fields map[string]*int
			s.must(grid.Unmarshal(e.Value, &fields))
			text, err := json.Marshal(fields)
			s.must(err)
			got = append(got, string(text))
		}
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		s.Errorf("space %s\n got %s\nwant %s", name, got, want)
	}
}

// A row that a transaction moves away from a parent which it replaces, and back, keeps its own children.
func TestIntermediateWritesAvoidACascade(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"CASCADE", "SET NULL"} {
		t.Run(action, func(t *testing.T) {
			s := newShop(t, ordersOf(action))
			s.read(customersAndOrders)
			s.commit(`orders 1 {"id":1,"customer":2}`, "customers 1", "customers 1 {}", `orders 1 {"id":1,"customer":1}`)
			s.wantRejected(0, "")
			s.wantRows("SELECT id, customer FROM orders JOIN lines ON of = id", "(1,1)")
		})
	}
}

// Triggers see every write of a transaction. If the table refuses one of them, or they are too large, it gets the net effect.
func TestTriggersSeeIntermediateWrites(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n < 10), note text); INSERT INTO t VALUES (1, 0, repeat('x', 9000));
		CREATE TABLE log (at serial, what text);
		CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log (what) VALUES (concat(left(TG_OP, 1), NEW.n)); RETURN NULL; END $$;
		CREATE TRIGGER log AFTER INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION log()`)
	s.read("{table: t, owner: grid}")
	wantLog := func(want string) {
		t.Helper()
		s.wantInTable("WITH gone AS (DELETE FROM log RETURNING *) SELECT string_agg(what, ' ' ORDER BY at) FROM gone", want)
	}
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		_, first := tx.Change("t", []byte("1"), grid.Add("n", 1))
		_, second := tx.Change("t", []byte("1"), grid.Add("n", 1))
		_, third := tx.Delete("t", []byte("1"))
		return errors.Join(first, second, third)
	}))
	wantLog("U1 U2 D")
	s.commit(`t 1 {"n":1}`, "t 1", `t 1 {"n":2}`, `t 1 {"n":3}`)
	wantLog("I1 D I2 U3")
	s.commit(`t 1 {"n":50}`, `t 1 {"n":4}`)
	wantLog("U4")
	s.commit(`t 1 {"n":5,"note":"`+strings.Repeat("y", 3000)+`"}`, `t 1 {"n":6}`)
	wantLog("U6")
	s.wantRejected(0, "")
}

// A reference that a delete has set to NULL, and that the transaction sets again, is not lost in silence.
func TestReferenceThatIsSetAgainAfterItsParent(t *testing.T) {
	t.Parallel()
	s := newShop(t, ordersOf("SET NULL"))
	s.read(customersAndOrders)
	s.commit("customers 1", "customers 1 {}", `orders 1 {"id":1,"customer":1}`)
	s.must(s.g.ReplayDeadLetter(s.bounded(), "shop", s.wantRejected(1, "cascades to this row")[0]))
	s.wantRows("TABLE orders", "(1,1) (2,2)")
}

// A child that is written again as it was, after its parent was replaced, is not lost to that cascade in silence. Such a write
// before the delete is no conflict, and neither is the renewal of a lease.
func TestRepeatedWriteAfterACascade(t *testing.T) {
	t.Parallel()
	const order = `orders 1 {"id":1,"customer":1}`
	for action, c := range map[string]struct{ reason, cascaded string }{
		"CASCADE":  {"the row is not in the table", "(2,2)"},
		"SET NULL": {"the row has lost a reference", "(1,) (2,2)"},
	} {
		t.Run(action, func(t *testing.T) {
			s := newShop(t, ordersOf(action))
			s.read(customersAndOrders)
			s.inOneBatch(func() {
				s.commit("customers 1")
				s.commit("customers 1 {}")
				s.commit(order)
			})
			s.must(s.g.ReplayDeadLetter(s.bounded(), "shop", s.wantRejected(1, c.reason)[0]))
			s.wantEntries("orders", `{"customer":1,"id":1} {"customer":2,"id":2}`)
			s.wantRows("TABLE orders", "(1,1) (2,2)")

			s.inOneBatch(func() {
				s.commit(order)
				s.commit("customers 1")
				_, err := s.g.Renew(s.bounded(), "orders", []byte("1"), time.Hour)
				s.must(err)
			})
			s.wantRejected(0, "")
			s.wantRows("TABLE orders", c.cascaded)
		})
	}
}

// Entries follow what the sink's deletes do to their rows: also through a table without a space, along a chain in one table, and
// if they got their parent in the same batch. Then nothing of it stays in the database.
func TestEntriesFollowCascades(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1), (2), (3);
		CREATE TABLE between_ (id int PRIMARY KEY, a int REFERENCES a ON DELETE CASCADE); INSERT INTO between_ VALUES (1, 1), (2, 2), (3, 3);
		CREATE TABLE b (id int PRIMARY KEY, via int REFERENCES between_ ON DELETE CASCADE, up int REFERENCES b ON DELETE CASCADE);
		INSERT INTO b VALUES (1, 1, NULL), (2, NULL, 1), (3, NULL, 2), (4, 3, NULL), (5, NULL, 4), (6, 3, NULL);
		CREATE TABLE c (id int PRIMARY KEY, b int REFERENCES b ON DELETE SET NULL, a int DEFAULT 3 REFERENCES a ON DELETE SET DEFAULT);
		INSERT INTO c VALUES (1, 3, 3), (2, 5, 3), (3, 6, 1)`)
	s.read("{table: a, owner: grid}, {table: b, owner: grid}, {table: c, owner: grid}")
	s.commit("a 1")
	s.wantEntries("c", `{"a":3,"b":5,"id":2} {"a":3,"b":6,"id":3} {"a":3,"b":null,"id":1}`)
	s.inOneBatch(func() {
		s.commit(`b 4 {"id":4,"via":2}`)
		s.commit(`b 7 {"id":7,"up":5}`)
		s.commit("a 2")
	})
	s.wantEntries("b", `{"id":6,"up":null,"via":3}`)
	s.wantEntries("c", `{"a":3,"b":6,"id":3} {"a":3,"b":null,"id":1} {"a":3,"b":null,"id":2}`)
	s.wantWarnings()
	s.wantRejected(0, "")
	s.wantRows("SELECT key FROM spacegrid.stage", "")
}

// An entry that a claim hides follows a cascade after the claim, and the reader reports it until then.
func TestClaimedEntryFollowsACascadeLater(t *testing.T) {
	t.Parallel()
	s := newShop(t, ordersOf("SET NULL"))
	s.read(customersAndOrders)
	claim, err := s.g.Claim(s.bounded(), "orders", 1, grid.ClaimOptions{Lease: patience})
	s.must(err)
	s.commit("customers 1")
	s.mentions(s.differences(), "orders lack what a cascade has done", "claims")
	s.must(s.g.Nack(s.bounded(), "orders", claim.Entry.Key, claim.Token, grid.NackOptions{}))
	s.wantEntries("orders", `{"customer":2,"id":2} {"customer":null,"id":1}`)
}

// A field without a column is reported until the entry loses it or the row gets it.
func TestFieldWithoutAColumnIsADifference(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, n int)")
	s.read("{table: t, owner: grid}")
	s.commit(`t 1 {"id":1,"n":1,"size":3}`)
	s.mentions(s.differences(), "were not written", `field size of "1"`)
	s.commit(`t 1 {"id":1,"n":1}`)
	s.wantEntries("t", `{"id":1,"n":1}`)
	s.commit(`t 1 {"id":1,"n":1,"size":4}`)
	s.mentions(s.differences(), "field size")
	s.sql("ALTER TABLE t ADD size int")
	s.mentions(s.differences(), "field size")
	s.must(s.g.ResyncSink(s.bounded(), "shop"))
	s.wantEntries("t", `{"id":1,"n":1,"size":4}`)
}

// A new row that a policy hides is not taken for one that a cascade has removed, but one that is removed is still noticed.
func TestHiddenRowBesideADelete(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE other (id int PRIMARY KEY); CREATE TABLE owner (id int PRIMARY KEY);
		CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES t ON DELETE SET NULL, owner int REFERENCES owner ON DELETE CASCADE);
		ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (true); CREATE POLICY h ON t AS RESTRICTIVE FOR SELECT USING (id > 9)`)
	s.writeExisting(true, "other", "owner")
	s.commit("other 1 {}", "owner 1 {}", "t 10 {}", "t 11 {}", "t 12 {}")
	s.commit(`t 1 {"parent":10}`, "other 1", "other 2 {}")
	s.commit("t 2 {}", "t 11", "t 13 {}")
	s.wantRejected(0, "")
	s.commit(`t 3 {"owner":1}`, "owner 1", "owner 2 {}")
	s.must(s.g.DropDeadLetter(s.bounded(), "shop", s.wantRejected(1, "cascades to this row")[0]))
	s.commit(`t 4 {"parent":12}`, "t 12", "t 14 {}")
	s.wantRejected(1, "may have cleared a reference")
}

// The delete of a row that a policy hides from SELECT is a dead letter. That of a row which is gone is not.
func TestDeleteOfARowThatSelectCannotSee(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"int", "numeric"} {
		t.Run(key, func(t *testing.T) {
			s := newShop(t, "CREATE TABLE t (id "+key+" PRIMARY KEY, secret bool NOT NULL)")
			s.writeExisting(true)
			s.commit(`t 1 {"secret":true}`, `t 2 {"secret":false}`)
			s.wantRejected(0, "")
			s.sql("ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (NOT secret); DELETE FROM t WHERE id = 2")
			s.commit("t 2")
			s.commit(`t 3 {"secret":true}`)
			s.commit("t 3")
			s.wantRejected(0, "")
			s.commit("t 1")
			s.wantRejected(1, "policy hides it from the delete")
			s.wantRows("TABLE t", "(1,t)")
		})
	}
}

// No write that rests on the absence of its entry overwrites a row, unless its transaction has deleted the key first.
func TestWritesThatRestOnAnAbsentEntry(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, n int)")
	s.read("{table: t, owner: grid}")
	s.sql("INSERT INTO t SELECT generate_series(1, 4), 500")
	_, err := s.g.Change(s.bounded(), "t", 1, grid.Add("n", 1), grid.OrCreate())
	s.must(err)
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		_, err := tx.Change("t", []byte("2"), grid.Add("n", 1), grid.OrCreate())
		return err
	}))
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		_, absent := tx.Read("t", []byte("3"))
		value, err := grid.Marshal(map[string]bool{})
		if !errors.Is(absent, grid.ErrNotFound) {
			return fmt.Errorf("the read gives %w", absent)
		}
		return errors.Join(err, tx.Write("t", grid.Entry{Key: []byte("3"), Kind: grid.Fields, Value: value}))
	}))
	s.commit("t 4", `t 4 {"n":1}`)
	s.wantRejected(3, "inserted as new")
	s.wantRows("TABLE t", "(1,500) (2,500) (3,500) (4,1)")
}

// A transaction sees the defaults and the kept values in its own writes.
func TestOwnWritesHaveTheirDefaults(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, credits int NOT NULL DEFAULT 100); INSERT INTO t VALUES (1, 7), (2, 7)")
	s.read("{table: t, owner: grid}")
	empty, err := grid.Marshal(map[string]bool{})
	s.must(err)
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		for _, key := range []string{"1", "3"} {
			written := tx.Write("t", grid.Entry{Key: []byte(key), Kind: grid.Fields, Value: empty})
			if _, err := tx.Change("t", []byte(key), grid.Add("credits", -1)); err != nil || written != nil {
				return errors.Join(written, err)
			}
		}
		return nil
	}))
	s.commit(`t 2 {"credits":5}`, "t 2 {}")
	s.wantRows("TABLE t", "(1,6) (2,5) (3,99)")
}

// A write that leaves out a column which a trigger sets keeps its value, also if the entry was not in memory.
func TestTriggeredColumnOfAnUnloadedRow(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE t (id int PRIMARY KEY, n int, changes int); INSERT INTO t VALUES (1, 0, 7);
		CREATE FUNCTION count_changes() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.changes := NEW.changes + 1; RETURN NEW; END $$;
		CREATE TRIGGER count_changes BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION count_changes()`)
	s.read("{table: t, owner: grid, load: on-miss}")
	status, body := s.http("PUT", "t/entries/1", `{"id":1,"n":1}`)
	if status >= 300 {
		t.Fatal(status, body)
	}
	s.wantRows("TABLE t", "(1,1,8)")
}

// A resync does not put the entries' old values back into a column that was rewritten, and holds a write that rests on them.
func TestResyncDuringAMigration(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, price int, qty int); INSERT INTO t VALUES (1, 1200, 1), (2, 1200, 1)")
	s.read("{table: t, owner: grid}")
	s.inOneBatch(func() {
		s.commit(`t 2 {"id":2,"price":1250,"qty":1}`)
		s.sql("ALTER TABLE t ALTER price TYPE int USING price / 100; ALTER TABLE t ALTER price TYPE smallint")
		s.must(s.g.ResyncSink(s.bounded(), "shop"))
	})
	s.eventually("the resync", func() bool { return s.differences() != "" })
	s.must(s.g.ResyncSink(s.bounded(), "shop")) // it must keep the letter
	s.must(s.g.DropDeadLetter(s.bounded(), "shop", s.wantRejected(1, "may rest on a value from before")[0]))
	s.wantEntries("t", `{"id":1,"price":12,"qty":1} {"id":2,"price":12,"qty":1}`)
	s.wantRows("TABLE t", "(1,12,1) (2,12,1)")
}
