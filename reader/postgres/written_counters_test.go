package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// The tables of a shop. A hold adds to t.held, and inserts an order of a buyer whom only the database knows.
const (
	stockSchema = `
		CREATE TABLE t (id int PRIMARY KEY, stock int, held int, threshold int);
		CREATE TABLE buyers (id int PRIMARY KEY);
		CREATE TABLE orders (id int PRIMARY KEY, item int, buyer int REFERENCES buyers);
		INSERT INTO t SELECT n, 100, 0, NULL FROM generate_series(1, 9) n;
		INSERT INTO buyers VALUES (1), (2)`
	countedTables = `{table: t, owner: shared, constraints: true, counters: [held], bounds: ["held <= stock"]}, {table: orders, owner: grid}`
)

// layouts are the grids of three members on which counters are tested.
var layouts = map[string][]gridtest.Option{"one group": {configureOwned}, "three groups": {configureOwned, groupstest.PerMember}}

// stockroom sells the items of stockSchema.
type stockroom struct {
	*owned
	orders int
}

// holdAs adds to the counter of an item, and writes an order with it.
func (o *owned) holdAs(item, order, buyer int) error {
	return o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		if _, err := tx.Change("t", []byte(strconv.Itoa(item)), grid.Add("held", 1)); err != nil {
			return err
		}
		return tx.Write("orders", o.entry(strconv.Itoa(order), fmt.Sprintf(`{"id": %d, "item": %d, "buyer": %d}`, order, item, buyer)))
	})
}

func (s *stockroom) hold(item, times int) {
	s.Helper()
	for range times {
		s.orders++
		s.must(s.holdAs(item, s.orders, 1))
	}
}

// wantItem requires the counter of a row, and the number of its orders.
func (s *stockroom) wantItem(item, held, orders int) {
	s.Helper()
	s.wantRow(fmt.Sprintf("SELECT held || '/' || (SELECT count(*) FROM orders WHERE item = t.id) FROM t WHERE id = %d", item), fmt.Sprintf("%d/%d", held, orders))
}

// field returns a field of an entry as JSON.
func (o *owned) field(key, name string) string {
	o.Helper()
	value, _ := msgp.Field(o.stored(key).Value, name)
	text, err := msgp.AppendJSON(nil, value)
	o.must(err)
	return string(text)
}

func (o *owned) awaitField(key, name, want string) {
	o.Helper()
	o.eventually(fmt.Sprintf("%s = %s in entry %s", name, want, key), func() bool { return o.field(key, name) == want })
}

// begin runs a statement in a transaction that stays open until commit is called.
func (o *owned) begin(statement string) (commit func()) {
	o.Helper()
	conn, err := pgx.Connect(o.Context(), o.dsn)
	o.must(err)
	o.Cleanup(func() { _ = conn.Close(context.Background()) })
	_, err = conn.Exec(o.Context(), "BEGIN; "+statement)
	o.must(err)
	return func() {
		o.Helper()
		_, err := conn.Exec(o.Context(), "COMMIT")
		o.must(err)
	}
}

func (o *owned) awaitBlockedSink() {
	o.Helper()
	o.eventually("the sink to wait for a lock", func() bool {
		return o.sql("SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'") == "t"
	})
}

// Both sides add to a counter, also behind a backlog. Only a sale that breaks the bound on the row is rejected, and no
// rejection takes another sale along.
func TestCounters(t *testing.T) {
	t.Parallel()
	for name, options := range layouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn := postgres.Shared.Server(t).NewDatabase(t)
			s := &stockroom{owned: newWritten(t, gridtest.New(t, 3, options...).Dial(), dsn, stockSchema, countedTables)}
			for _, scene := range []func(){s.bothSidesAdd, s.otherColumnsChange, s.stockIsCut, s.oneOrderIsRefused, s.rowsComeAndGo} {
				s.pause(true)
				scene()
			}
			s.remove()
		})
	}
}

func (s *stockroom) resume() {
	s.Helper()
	s.pause(false)
	s.converge()
}

func (s *stockroom) bothSidesAdd() {
	s.hold(1, 20)
	s.sql("UPDATE t SET held = coalesce(held, 0) + 1 WHERE id = 1")
	s.awaitField("1", "held", "21") // although the sink has none of the holds
	s.hold(1, 5)
	s.sql("UPDATE t SET held = held + 74 WHERE id = 1")
	s.awaitField("1", "held", "100")
	s.wantError(s.holdAs(1, 1000, 1), grid.ErrCheck, "t_held_bound", "held <= stock")
	s.wantError(s.change("1", grid.Add("held", 1)), grid.ErrCheck, "t_held_bound")
	s.sql("UPDATE t SET stock = 101 WHERE id = 1")
	s.awaitField("1", "stock", "101")
	s.hold(1, 1)
	s.resume()
	s.wantRejected()
	s.wantItem(1, 101, 26)
}

func (s *stockroom) otherColumnsChange() {
	s.hold(2, 10)
	s.sql("UPDATE t SET threshold = 5 WHERE id = 2")
	s.must(s.change("3", grid.Add("held", 1), grid.Set("threshold", 1)))
	s.sql("UPDATE t SET held = 7, stock = 50 WHERE id = 3")
	s.must(s.change("4", grid.Add("held", 1), grid.Set("threshold", 1)))
	s.hold(4, 3)
	s.must(s.change("4", grid.Set("stock", 99)))
	s.sql("UPDATE t SET threshold = 2 WHERE id = 4")
	s.resume()
	s.wantRejected("changed column threshold", "earlier transaction")
	s.wantItem(2, 10, 10)
	s.wantEntry("3", `{"id": 3, "stock": 50, "held": 8, "threshold": 1}`)
	s.wantEntry("4", `{"id": 4, "stock": 100, "held": 3, "threshold": 2}`)
}

func (s *stockroom) stockIsCut() {
	s.hold(5, 15)
	s.sql("UPDATE t SET stock = 10 WHERE id = 5")
	s.awaitField("5", "stock", "10")
	s.must(s.change("5", grid.Add("held", -1))) // it leads back to the bound
	s.wantError(s.change("5", grid.Add("held", 1)), grid.ErrCheck)
	s.resume()
	s.wantRejected(slices.Repeat([]string{"would break the bound held <= stock"}, 5)...)
	s.wantItem(5, 9, 10)
}

func (s *stockroom) oneOrderIsRefused() {
	s.sql("UPDATE t SET stock = 11 WHERE id = 6")
	s.awaitField("6", "stock", "11")
	s.together("6", grid.Add("held", 0), "1002", `{"id": 1002, "buyer": 2}`)
	s.must(s.change("6", grid.Set("threshold", 1)))
	s.must(s.holdAs(6, 1001, 2))
	s.hold(6, 10)
	s.sql("DELETE FROM buyers WHERE id = 2; UPDATE t SET held = held + 1 WHERE id = 6") // the refused order leaves room for the last
	s.resume()
	s.wantRejected("SQLSTATE 23503", "SQLSTATE 23503")
	s.wantItem(6, 11, 10)
}

func (s *stockroom) rowsComeAndGo() {
	s.hold(7, 2)
	s.hold(8, 2)
	s.write("10", `{"id": 10, "stock": 5, "held": 0}`)
	s.hold(10, 1)
	s.write("11", `{"id": 11, "stock": 5, "held": 1}`)
	s.hold(11, 2)
	s.hold(9, 1)
	s.delete("t", "9")
	s.sql("DELETE FROM t WHERE id IN (7, 8); INSERT INTO t VALUES (8, 100, 50, NULL), (10, 9, 3, NULL); UPDATE t SET held = 1 WHERE id = 9")
	s.resume()
	s.wantRejected("has been deleted", "earlier transaction", "has a row with its key", "earlier transaction", "changed column held")
	s.wantAbsent("7")
	s.wantItem(8, 52, 2)
	s.wantItem(9, 2, 1)
	s.wantItem(10, 3, 0)
	s.wantItem(11, 3, 2)
}

// Decimals, null, a CHECK as the bound, a trigger, and several writes in one transaction all add up. The counters are
// declared, and ended, by an alteration.
func TestKindsOfCounters(t *testing.T) {
	t.Parallel()
	const counted = `{table: t, owner: shared, constraints: true, counters: [n, balance], bounds: ["balance >= -5.5"]}`
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY, n smallint CHECK (n <= 30000), balance numeric(8,2), note text, writes int NOT NULL DEFAULT 0);
		CREATE FUNCTION count_write() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.writes = NEW.writes + 1; RETURN NEW; END';
		INSERT INTO t VALUES (1, NULL, NULL), (2, -30000, 0), (3, 29990, 0)`,
		"{table: t, owner: shared}")
	o.must(o.g.AlterReader(o.bounded(), o.name, o.withTables(counted), false))
	o.converge()

	o.pause(true)
	o.must(o.change("1", grid.Add("n", 2), grid.Add("balance", -5)))
	o.wantError(o.change("1", grid.Add("balance", -1)), grid.ErrCheck, "t_balance_bound")
	o.must(o.change("2", grid.Set("n", 30000)))
	o.must(o.change("3", grid.Add("n", 10)))
	o.must(o.change("3", grid.Add("balance", 1)))
	o.sql("UPDATE t SET n = coalesce(n, 0) + 5, balance = coalesce(balance, 0) + 0.25 WHERE id IN (1, 3)")
	o.awaitField("1", "balance", `"-4.75"`)
	o.awaitField("3", "n", "30005")
	o.wantError(o.change("3", grid.Add("n", 1)), grid.ErrCheck, "t_n_check")
	o.must(o.change("3", grid.Add("n", -2)))
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		return tx.Write("t", o.entry("3", `{"id": 3, "n": 30002, "balance": "1.25"}`))
	}))
	o.pause(false)
	o.converge()
	o.wantRejected("SQLSTATE 23514")
	o.wantRow("SELECT string_agg(n || '/' || balance, ' ' ORDER BY id) FROM t", "7/-4.75 30000/0.00 29992/1.25")

	o.sql("CREATE TRIGGER count_write BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION count_write()")
	o.converge()
	o.pause(true)
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		_, first := tx.Change("t", []byte("1"), grid.Add("n", 10))
		_, second := tx.Change("t", []byte("1"), grid.Add("n", -3))
		return errors.Join(first, second)
	}))
	o.must(o.change("2", grid.Set("n", nil)))
	o.sql("UPDATE t SET n = n + 100 WHERE id = 1")
	o.pause(false)
	o.flush()
	o.must(o.change("1", grid.Set("note", "what the trigger has done is no conflict")))
	o.converge()
	o.wantRejected()
	o.wantRow("SELECT string_agg(n || '/' || writes, ' ' ORDER BY id) FROM t", "114/4 0/1 29992/0")

	o.must(o.g.AlterReader(o.bounded(), o.name, o.withTables("{table: t, owner: shared}"), false))
	o.converge()
	o.must(o.change("1", grid.Add("balance", -100)))
	o.converge()
	o.wantRejected()
	o.remove()
}

// An addition does not hide from a later write that SQL has changed another column.
func TestAdditionHidesNoConflict(t *testing.T) {
	t.Parallel()
	o := onSingle(t, stockSchema, countedTables)
	commit := o.begin("UPDATE t SET threshold = 2 WHERE id = 1")
	o.must(o.change("1", grid.Add("held", 1)))
	o.awaitBlockedSink() // so the next write is in another batch
	o.must(o.change("1", grid.Set("threshold", 1)))
	commit()
	o.converge()
	o.wantRejected("changed column threshold")
	o.wantEntry("1", `{"id": 1, "stock": 100, "held": 1, "threshold": 2}`)
	o.remove()
}

// Additions that wait through a restart count once, and so do those that a resync has written.
func TestCountersAfterRestartAndResync(t *testing.T) {
	t.Parallel()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	s := &stockroom{owned: newWritten(t, openWith(t, config), dsn, stockSchema, countedTables)}
	s.pause(true)
	s.hold(1, 5)
	s.sql("UPDATE t SET held = held + 10 WHERE id = 1")
	s.awaitField("1", "held", "15")
	s.must(s.g.Close())
	s.sql("UPDATE t SET held = held + 20 WHERE id = 1")
	s.g = openWith(t, config)
	s.hold(1, 1)
	s.resume()
	s.wantItem(1, 36, 6)

	s.pause(true)
	s.hold(1, 4)
	s.sql("UPDATE t SET held = held + 30 WHERE id = 1")
	s.awaitField("1", "held", "70")
	_, err := manage.ResumeReader(s.bounded(), s.g, s.name, manage.Side{Keep: source.OwnerGrid})
	s.must(err)
	s.hold(1, 1)
	s.sql("UPDATE t SET held = held + 1 WHERE id = 1")
	s.resume()
	s.wantRejected()
	s.wantItem(1, 72, 11)
	s.remove()
}

// A declaration that cannot work is refused with the reason, and nothing is created.
func TestCountersAreChecked(t *testing.T) {
	t.Parallel()
	o := &owned{shop: shopOn(t, postgres.Shared.Server(t).NewDatabase(t)), name: "t"}
	o.g = openSingle(t)
	o.sql(`CREATE TABLE t (id int PRIMARY KEY, n int, name text, ratio real, rank int UNIQUE, parent int REFERENCES t, place int, twice int GENERATED ALWAYS AS (2 * n) STORED);
		CREATE UNIQUE INDEX first_place ON t (name) WHERE place = 1`)
	for settings, want := range map[string]string{
		"owner: grid, counters: [n]":                             "counters needs owner: shared",
		"owner: shared, counters: [n, n]":                        "listed twice",
		"owner: shared, counters: [n], sql_columns: [n]":         "take it out of sql_columns",
		"owner: shared, counters: [missing]":                     "no such column",
		"owner: shared, counters: [id]":                          "part of the key",
		"owner: shared, counters: [name]":                        "it is text",
		"owner: shared, counters: [ratio]":                       "it is real",
		"owner: shared, counters: [twice]":                       "generates it",
		"owner: shared, counters: [rank]":                        "t_rank_key compares it with other rows",
		"owner: shared, counters: [parent]":                      "t_parent_fkey compares it with other rows",
		"owner: shared, counters: [place]":                       "first_place compares it with other rows",
		`owner: shared, counters: [n], bounds: ["n <= name"]`:    "column name",
		`owner: shared, counters: [n], bounds: ["n + 1 < rank"]`: "not a comparison",
		`owner: shared, bounds: ["n >= 0"]`:                      "does not compare one of the counters",
	} {
		o.wantError(o.g.AddReader(o.bounded(), o.name, sinkkinds.Postgres, o.withTables("{table: t, "+settings+"}")), grid.ErrInvalid, want)
	}
	if o.status().Name != "" {
		t.Error("the reader exists")
	}
}

// A counter that is renamed is not overwritten: the sink waits until the settings have the new name.
func TestRenamedCounter(t *testing.T) {
	t.Parallel()
	o := onSingle(t, stockSchema, countedTables)
	o.pause(true)
	o.must(o.change("1", grid.Add("held", 2)))
	o.sql("ALTER TABLE t RENAME held TO taken; UPDATE t SET taken = taken + 5 WHERE id = 1")
	o.pause(false)
	o.eventually("the sink to name the setting", func() bool {
		sinks, err := o.g.Inspect(o.bounded(), o.g.Members()[0].ID, "sinks")
		o.must(err)
		return strings.Contains(string(sinks), "counters or bounds lists held")
	})
	o.must(o.g.AlterReader(o.bounded(), o.name, o.withTables(strings.ReplaceAll(countedTables, "held", "taken")), false))
	o.converge()
	o.wantRejected()
	o.wantEntry("1", `{"id": 1, "stock": 100, "taken": 7, "threshold": null}`)
	o.wantError(o.change("1", grid.Add("taken", 94)), grid.ErrCheck, "t_taken_bound")
	o.remove()
}
