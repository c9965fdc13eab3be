//go:build proof

package pgreaders

import (
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const shopTables = `
CREATE TABLE customers (id int PRIMARY KEY, n int, admin bool NOT NULL DEFAULT false);
CREATE TABLE orders (id int PRIMARY KEY, n int CHECK (n < 1000), ref int REFERENCES customers ON DELETE CASCADE, code int UNIQUE);
CREATE TABLE lines (ref int REFERENCES orders ON DELETE CASCADE);
INSERT INTO customers SELECT i, 0, true FROM generate_series(1, 100) i;
INSERT INTO orders SELECT i, 0, i, i FROM generate_series(1, 100) i;
INSERT INTO lines SELECT id FROM orders;`

// shop is one member whose reader owns tables.
type shop struct {
	*rig
	g *grid.Grid
}

// openShop creates a schema, and adds a reader with the given items of tables.
func openShop(t *testing.T, schema string, tables ...string) *shop {
	t.Helper()
	r := newRig(t)
	r.exec(schema)
	r.members = labtest.Open(t, lab.Config{Members: 1, DiskBytes: -1, Doors: true, Env: []string{dsnEnv + "=" + r.dsn}, Flags: []string{"--partitions", "8"}})
	r.startMembers()
	config := "dsn: env:" + dsnEnv + "\ntables:\n"
	for _, table := range tables {
		config += "- {owner: grid, table: " + table + "}\n"
	}
	r.cli("reader", "add", "shop", "--config", config)
	r.cli("reader", "wait", "shop")
	return &shop{r, r.dial()}
}

func insert(table string, id int, fields map[string]int) drawnWrite {
	return drawnWrite{table: table, id: id, inserts: true, fields: fields}
}

func set(table string, id int, field string, value int) drawnWrite {
	return drawnWrite{table: table, id: id, fields: map[string]int{field: value}}
}

func remove(table string, id int) drawnWrite { return drawnWrite{table: table, id: id} }

// commit runs one transaction.
func (s *shop) commit(writes ...drawnWrite) {
	s.Helper()
	s.must(s.g.Transact(s.Context(), func(tx *grid.Tx) (err error) {
		for _, w := range writes {
			err = errors.Join(err, writeIn(tx, w))
		}
		return err
	}))
}

// paused runs fn while the sink is paused, so that all its writes are in one batch.
func (s *shop) paused(fn func()) {
	s.Helper()
	s.cli("pump", "pause", shopSink)
	fn()
	s.cli("pump", "resume", shopSink)
}

// expect flushes the sink, and compares the rows of a query, which are joined by blanks.
func (s *shop) expect(query, want string) {
	s.Helper()
	s.flush()
	if got := strings.Join(s.lines("SELECT r::text FROM ("+query+") r"), " "); got != want {
		s.Fatalf("%s: got %s, want %s; dead letters: %q", query, got, want, s.letters())
	}
}

// firstLetter returns the oldest letter that is at fault.
func (s *shop) firstLetter() grid.DeadLetterID {
	s.Helper()
	const first = " FROM spacegrid.dead_letter WHERE NOT parked ORDER BY at LIMIT 1"
	var id grid.DeadLetterID
	s.session(func(conn *pgx.Conn) error {
		return conn.QueryRow(s.Context(), "SELECT partition, seq"+first).Scan(&id.Partition, &id.Seq)
	})
	return id
}

// A delete follows the writes before it, so it cascades to no row that has moved away.
func TestDeleteFollowsEarlierWrites(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers", "orders")
	s.paused(func() {
		for id := 1; id < 100; id++ {
			s.commit(set("orders", id, "ref", 100))
			s.commit(remove("customers", id))
		}
	})
	s.expect("SELECT (SELECT count(*) FROM customers), (SELECT count(*) FROM lines)", "(1,100)")
}

// An entry that is deleted and written again is a new row, in one transaction or in two.
func TestRecreatedRowGetsDefaults(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers")
	s.paused(func() {
		for id := 1; id <= 50; id += 2 {
			s.commit(remove("customers", id), insert("customers", id, map[string]int{"n": 1}))
			s.commit(remove("customers", id+1))
			s.commit(insert("customers", id+1, map[string]int{"n": 1}))
		}
	})
	s.expect("SELECT count(*) FILTER (WHERE admin), sum(n), (SELECT count(*) FROM lines) FROM customers", "(50,50,50)")
}

// Only changed columns are written, so what a trigger has computed stays.
func TestComputedColumnsSurvive(t *testing.T) {
	t.Parallel()
	s := openShop(t, `CREATE TABLE post (id int PRIMARY KEY, n int, comments int DEFAULT 0); INSERT INTO post VALUES (1, 0, 0);
		CREATE TABLE comment (id int PRIMARY KEY, ref int);
		CREATE FUNCTION counted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE post SET comments = comments + 1; RETURN NULL; END $$;
		CREATE TRIGGER counted AFTER INSERT ON comment FOR EACH ROW EXECUTE FUNCTION counted()`, "post", "comment")
	for id := range 3 {
		s.commit(insert("comment", id, map[string]int{"ref": 1}))
	}
	s.flush()
	s.commit(set("post", 1, "n", 7))
	s.expect("TABLE post", "(1,7,3)")
	const warning = "columns that triggers compute may be wrong"
	if status := s.cli("pump", "status"); strings.Contains(status, warning) {
		t.Errorf("before a resync, the status is %s", status)
	}
	s.cli("pump", "resync", shopSink, "--yes")
	s.eventually("the status warns of the resync", func() error {
		if status := s.cli("pump", "status"); !strings.Contains(status, warning) {
			return errors.New(status)
		}
		return nil
	})
}

// Children that come before their parents wait for them, and no row that a client has not written is touched.
func TestChildrenBeforeParentsRewriteNothing(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers", "orders")
	s.exec("UPDATE customers SET n = 1; DELETE FROM customers WHERE id > 90")
	for id := 101; id <= 150; id++ {
		s.commit(insert("orders", id, map[string]int{"ref": id}))
	}
	s.expect("SELECT count(*) FROM orders", "(90)")
	for id := 101; id <= 150; id++ {
		s.commit(insert("customers", id, map[string]int{"n": 2}))
	}
	s.eventually("the letters are written", func() error {
		if n := len(s.letters()); n > 0 {
			return fmt.Errorf("%d are left", n)
		}
		return nil
	})
	s.expect("SELECT n, count(*), (SELECT count(*) FROM orders) FROM customers GROUP BY n ORDER BY n", "(1,90,140) (2,50,140)")
}

// A new entry never replaces a row that the reader's condition leaves out, and neither does its deletion.
func TestCreateSparesRowsOutsideWhere(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, `orders, where: "orders.id > 10"`)
	s.commit(insert("orders", 1, map[string]int{"n": 5}))
	s.expect("SELECT id, n, ref, code FROM orders WHERE id = 1", "(1,0,1,1)")
	if reasons := s.letters(); len(reasons) != 1 || !strings.Contains(reasons[0], "where leaves out") {
		t.Fatalf("the letters are %q", reasons)
	}
	s.commit(remove("orders", 1))
	s.expect("SELECT id, n, ref, code FROM orders WHERE id = 1", "(1,0,1,1)")
	s.requireNoLetters()
}

// Rows that refer to each other arrive, whether their constraints are deferred or not.
func TestRowsThatReferToEachOther(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"DEFERRABLE INITIALLY DEFERRED", "NOT DEFERRABLE"} {
		s := openShop(t, `CREATE TABLE team (id int PRIMARY KEY, ref int); CREATE TABLE person (id int PRIMARY KEY, ref int NOT NULL REFERENCES team `+mode+`);
			ALTER TABLE team ADD FOREIGN KEY (ref) REFERENCES person `+mode, "team", "person")
		for id := 1; id <= 20; id++ {
			s.commit(insert("team", id, map[string]int{"ref": 0}), insert("person", 100+id, map[string]int{"ref": id}), set("team", id, "ref", 100+id))
		}
		s.expect("SELECT count(*) FROM team JOIN person ON (team.ref, person.ref) = (person.id, team.id)", "(20)")
		s.requireNoLetters()
	}
}

// Unique values change hands although the constraint is checked row by row, in one transaction or in two.
func TestUniqueValuesAreExchanged(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "orders")
	s.commit(set("orders", 1, "code", 2), set("orders", 2, "code", 1))
	s.commit(set("orders", 5, "code", 6)) // this one stays refused
	s.commit(set("orders", 3, "code", 4))
	s.flush()
	s.commit(set("orders", 4, "code", 3))
	s.expect("SELECT code FROM orders WHERE id <= 6 ORDER BY id", "(2) (1) (4) (3) (5) (6)")
	if reasons := s.letters(); len(reasons) != 1 {
		t.Errorf("the letters are %q", reasons)
	}
}

// A refused transaction is held whole, with those that touch its keys, need its rows or would cascade to them. Others pass.
// That survives a restart, and a correction settles all of them.
func TestRefusedTransactionWaitsWhole(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers", "orders")
	s.paused(func() {
		s.commit(insert("customers", 200, map[string]int{"n": 1}), set("orders", 1, "ref", 200), set("orders", 2, "n", 5000))
		s.commit(set("orders", 1, "n", 1))
		s.commit(insert("orders", 300, map[string]int{"ref": 200}))
		s.commit(remove("customers", 1))
		s.commit(set("orders", 50, "n", 50))
		s.commit(remove("orders", 60), remove("customers", 60))
	})
	const state = `SELECT (SELECT count(*) FROM customers), count(*), sum(n), (SELECT count(*) FROM lines), count(*) FILTER (WHERE ref = 200) FROM orders`
	s.expect(state, "(99,99,50,99,0)")
	if reasons := s.letters(); len(reasons) != 2 || !strings.Contains(reasons[0], "orders_n_check") {
		t.Fatalf("the letters are %q", reasons)
	}
	if err := s.g.ReplayDeadLetter(t.Context(), shopSink, s.firstLetter()); err == nil || !strings.Contains(err.Error(), "orders_n_check") {
		t.Fatalf("a replay says %v", err)
	}
	s.members.KillAll()
	s.startMembers()
	s.commit(set("orders", 2, "n", 2))
	s.expect(state, "(99,100,53,99,2)")
	s.requireNoLetters()
}

// Dropping a letter gives up its transaction, and writes what has waited. An update without a row is a letter, which a replay
// inserts.
func TestDropAndReplay(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers", "orders")
	s.commit(set("customers", 1, "n", 1), insert("orders", 200, map[string]int{"ref": 999}))
	s.commit(set("customers", 1, "n", 2), set("customers", 2, "n", 2))
	s.expect("SELECT sum(n) FROM customers", "(0)")
	s.must(s.g.DropDeadLetter(t.Context(), shopSink, s.firstLetter()))
	s.expect("SELECT sum(n), (SELECT count(*) FROM orders) FROM customers", "(4,100)")
	s.requireNoLetters()

	s.exec("DELETE FROM orders WHERE id = 7")
	s.commit(set("orders", 7, "n", 7))
	s.expect("SELECT count(*) FROM orders", "(99)")
	s.must(s.g.ReplayDeadLetter(t.Context(), shopSink, s.firstLetter()))
	s.expect("SELECT id, n, ref, code FROM orders WHERE id = 7", "(7,7,7,7)")
}

// awaitStatus waits until the status of the sink has all the texts.
func (s *shop) awaitStatus(texts ...string) {
	s.Helper()
	s.eventually("the status says "+strings.Join(texts, " and "), func() error {
		out, err := s.try("pump", "status", "-o", "json")
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return errors.Join(errors.New(out), err)
			}
		}
		return nil
	})
}

// A locked row stops the stream, whose status names the row and the session.
func TestLockedRowIsNamed(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "orders")
	s.session(func(conn *pgx.Conn) error {
		if _, err := conn.Exec(t.Context(), "BEGIN; SELECT FROM orders WHERE id = 42 FOR UPDATE"); err != nil {
			return err
		}
		s.paused(func() {
			for id := 1; id <= 100; id++ {
				s.commit(set("orders", id, "n", 1))
			}
		})
		s.awaitStatus("row 42 of table", "process "+strconv.Itoa(int(conn.PgConn().PID())))
		return nil
	})
	s.expect("SELECT sum(n) FROM orders", "(100)")
}

// A field without a column is reported, and a dropped column stops nothing.
func TestFieldWithoutAColumnIsReported(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers", "orders")
	s.commit(set("customers", 1, "phone", 5))
	s.awaitStatus("field phone of space customers had no column")
	s.exec("ALTER TABLE orders DROP COLUMN code")
	s.commit(set("orders", 1, "n", 1), insert("orders", 200, map[string]int{"n": 2, "code": 200}))
	s.expect("SELECT sum(n) FROM orders", "(3)")
	s.exec("ALTER TABLE customers ADD phone int")
	s.commit(set("customers", 1, "phone", 6))
	s.expect("SELECT sum(phone) FROM customers", "(6)")
	s.eventually("the warning ends", func() error {
		if out, err := s.try("pump", "status", "-o", "json"); err != nil || strings.Contains(out, "field phone") {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})
}

// A resync does not write a part of a transaction that is a dead letter, unless it is forced.
func TestResyncWaitsForHeldTransactions(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers", "orders")
	s.commit(set("customers", 1, "n", 5), set("orders", 1, "n", 5000))
	s.awaitStatus(`"dead_letters":1`)
	if out, err := s.try("pump", "resync", shopSink, "--yes"); err == nil || !strings.Contains(out+err.Error(), "would write parts of them") {
		t.Fatalf("the resync was not refused: %s, %v", out, err)
	}
	if n := s.number("SELECT sum(n) FROM customers"); n != 0 {
		t.Fatalf("the customers have %d", n)
	}
	s.cli("pump", "resync", shopSink, "--yes", "--force")
	s.eventually("the accepted part is written", func() error {
		if n := s.number("SELECT sum(n) FROM customers"); n != 5 {
			return errors.New("the customers have " + strconv.FormatInt(n, 10))
		}
		return nil
	})
}

// A resync leaves a row alone whose column has the entry's value, with other trailing zeros.
func TestResyncComparesAsTheColumnStores(t *testing.T) {
	t.Parallel()
	s := openShop(t, `CREATE TABLE accounts (id int PRIMARY KEY, n numeric(10,2)); CREATE TABLE audit (id int);
		CREATE FUNCTION audited() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NULL; END $$;
		CREATE TRIGGER audited AFTER UPDATE ON accounts FOR EACH ROW EXECUTE FUNCTION audited()`, "accounts")
	if out := s.cli("reader", "plan", "--from", "env:"+dsnEnv, "--owner", "grid", "accounts"); strings.Contains(out, "trigger audited on table") {
		t.Errorf("the plan warns of a trigger that writes another table: %s", out)
	}
	s.cli("space", "alter", "accounts", "--field", "n:any")
	s.commit(insert("accounts", 1, map[string]int{"n": 1}))
	s.flush()
	s.cli("pump", "resync", shopSink, "--yes")
	s.expect("SELECT (SELECT n FROM accounts), (SELECT count(*) FROM audit)", "(1.00,0)")
}

// A reader gains a table without a resync, which would overwrite what the database has changed in the others.
func TestAddedTableNeedsNoResync(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers")
	s.exec("UPDATE customers SET n = 7")
	s.cli("reader", "alter", "shop", "--wait", "--config", "{dsn: 'env:"+dsnEnv+"', tables: [{table: customers, owner: grid}, {table: orders, owner: grid}]}")
	for id := 1; id <= 100; id++ {
		s.commit(set("orders", id, "n", 1))
	}
	s.expect("SELECT (SELECT sum(n) FROM customers), sum(n) FROM orders", "(700,100)")
}

// A mapping with listed columns writes a key that is always generated, and whatever stops a sink is shown in the database's words.
func TestSinkSaysWhyItIsStuck(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables+`CREATE TABLE mine (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n integer,
			grid_partition smallint NOT NULL DEFAULT 0, grid_version bigint NOT NULL DEFAULT 0); INSERT INTO mine (n) VALUES (1);
		CREATE FUNCTION broken() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM FROM nowhere; RETURN NEW; END $$;
		CREATE TRIGGER broken BEFORE INSERT ON mine FOR EACH ROW EXECUTE FUNCTION broken()`, "customers")
	s.cli("space", "create", "mine")
	s.commit(insert("mine", 5, map[string]int{"n": 5}))
	s.cli("sink", "add", "listed", "--kind", "postgres", "--space", "mine", "--config",
		"{dsn: 'env:"+dsnEnv+"', mappings: [{space: mine, table: mine, columns: [{name: id, type: bigint, from: $key}, {name: n, type: integer}]}]}")
	s.awaitStatus(`relation \"nowhere\" does not exist`)
	if _, err := s.execute(s.command("pump", "flush", "listed", "--timeout", "2s")); err == nil || strings.Count(err.Error(), "nowhere") != 1 {
		t.Errorf("flush says %v", err)
	}
	s.exec("DROP TRIGGER broken ON mine")
	s.cli("pump", "flush", "listed")
	s.expect("SELECT id, n FROM mine ORDER BY id", "(1,1) (5,5)")
}

// A sink that release 0.5.0 has started changes over at the end of the upgrade. It delivers its backlog in order, and rewrites
// nothing.
func TestRunningSinkChangesOver(t *testing.T) {
	if *released == "" {
		t.Skip("it needs -oracle.released")
	}
	r := newRig(t)
	r.exec(shopTables)
	r.members = labtest.Open(t, lab.Config{Members: 3, DiskBytes: -1, Env: []string{dsnEnv + "=" + r.dsn}, Flags: []string{"--partitions", "8"}})
	for _, m := range r.members.All() {
		m.Use(*released)
	}
	r.startMembers()
	_, err := r.execute(exec.CommandContext(t.Context(), *released, "reader", "add", "shop", "--wait", "--config",
		"{dsn: 'env:"+dsnEnv+"', tables: [{table: customers, owner: grid}, {table: orders, owner: grid}]}"))
	r.must(err)
	s := &shop{r, r.dial()}
	moveAndDelete := func(from, to int) {
		for id := from; id < to; id++ {
			s.commit(set("orders", id, "ref", 100))
			s.commit(remove("customers", id))
		}
	}
	s.flush()
	s.paused(func() {
		moveAndDelete(1, 50)
		t.Logf("%d changes were written before the pause took effect", s.number("SELECT count(*) FROM orders WHERE ref = 100 AND id < 100"))
		s.exec("UPDATE orders SET n = 7") // not earlier, because the released sink writes whole rows
		for _, m := range r.members.All() {
			r.must(m.Stop())
			m.Use(r.members.Binary())
			labtest.StartWhole(t, r.members)
		}
		s.cli("upgrade", "finish")
		moveAndDelete(50, 100)
	})
	s.expect("SELECT (SELECT count(*) FROM customers), (SELECT count(*) FROM lines), sum(n) FROM orders", "(1,100,700)")
	s.requireNoLetters()
}
