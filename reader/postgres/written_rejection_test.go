package postgres_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

func (o *owned) writeTo(spaceName, key, value string) {
	o.Helper()
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error { return tx.Write(spaceName, o.entry(key, value)) }))
}

// What refers to a rejected insert is rejected too, in its queue and down the references, even if SQL's row has that value.
// That holds within a batch and across batches, and ends once the entry has its row.
func TestRejectionFollowsReferences(t *testing.T) {
	t.Parallel()
	for name, options := range layouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn := postgres.Shared.Server(t).NewDatabase(t)
			o := newWritten(t, gridtest.New(t, 3, options...).Dial(), dsn, `
				CREATE TABLE t (seat text PRIMARY KEY, buyer text CHECK (upper(buyer) <> 'NOBODY'), code int UNIQUE);
				CREATE TABLE payments (id int PRIMARY KEY, seat text REFERENCES t, code bigint REFERENCES t (code));
				CREATE TABLE receipts (payment int PRIMARY KEY REFERENCES payments)`,
				"{table: t, owner: shared, constraints: true}, {table: payments, owner: grid, constraints: true}, {table: receipts, owner: grid}")
			o.pause(true)
			o.write("A1", `{"seat": "A1", "buyer": "ann"}`)
			o.writeTo("payments", "1", `{"id": 1, "seat": "A1"}`)
			o.writeTo("receipts", "1", `{"payment": 1}`)
			o.write("A2", `{"seat": "A2", "buyer": "nobody"}`)
			o.writeTo("payments", "2", `{"id": 2, "seat": "A2"}`)
			o.write("A3", `{"seat": "A3", "buyer": "bob"}`)
			o.writeTo("payments", "3", `{"id": 3, "seat": "A3"}`)
			o.sql("INSERT INTO t VALUES ('A1', 'office')")
			o.pause(false)
			o.converge()
			o.wantRejected("has a row with its key", "refers to a row of table t", "refers to a row of table payments", "SQLSTATE 23514", "refers to")

			commit := o.begin("INSERT INTO t VALUES ('B9', 'office', 7)")
			o.write("B1", `{"seat": "B1", "buyer": "eve", "code": 7}`)
			o.awaitBlockedSink()
			o.writeTo("payments", "4", `{"id": 4, "code": 7}`)
			o.writeTo("payments", "3", `{"id": 3, "seat": "A3", "code": 7}`)
			commit()
			o.converge()
			o.wantRejected("SQLSTATE 23505", "refers to", "refers to")

			o.writeTo("payments", "5", `{"id": 5, "seat": "A1", "code": 7}`)
			o.converge()
			o.wantRejected()
			o.wantRow("SELECT string_agg(concat_ws('/', id, seat, code), ' ' ORDER BY id) || ' ' || (SELECT count(*) FROM receipts) FROM payments", "3/A3 5/A1/7 0")
			o.remove()
		})
	}
}

// If both sides delete a row, that is a conflict, unless a cascade of the sink's own delete has removed it.
func TestOnlyOwnCascadesExcuseADelete(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE events (id int PRIMARY KEY);
		CREATE TABLE t (id int PRIMARY KEY, event int REFERENCES events ON DELETE CASCADE, n int);
		INSERT INTO events VALUES (1), (2), (3);
		INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (4, 3)`,
		"{table: t, owner: shared}, {table: events, owner: grid}")
	o.pause(true)
	o.delete("t", "1")
	o.delete("t", "2")
	o.sql("DELETE FROM t WHERE id = 1; DELETE FROM events WHERE id = 2")
	o.pause(false)
	o.converge()
	o.wantRejected("has been deleted", "has been deleted")

	o.pause(true)
	o.must(o.change("4", grid.Set("n", 1)))
	o.delete("events", "3")
	commit := o.begin("SELECT FROM events WHERE id = 3 FOR UPDATE")
	o.pause(false)
	o.awaitBlockedSink() // so the deletes are in the next batch
	o.delete("t", "3")
	o.delete("t", "4")
	commit()
	o.converge()
	o.wantRejected()
	o.eventually("the end of the records", func() bool { return o.sql("SELECT count(*) FROM spacegrid.shared_row") == "0" })
	o.remove()
}

// An entry that gets its row back loses the lease of the rejected write.
func TestRejectionUndoesALease(t *testing.T) {
	t.Parallel()
	for name, tables := range map[string]string{"counters": countedTables, "none": "{table: t, owner: shared}"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := onSingle(t, stockSchema, tables)
			o.pause(true)
			o.lease("1", `{"id": 1, "stock": 100, "held": 0, "threshold": 1}`, time.Hour)
			o.lease("2", `{"id": 2, "stock": 100, "held": 0, "threshold": 1}`, time.Hour)
			o.sql("UPDATE t SET threshold = 2 WHERE id = 1")
			o.pause(false)
			o.converge()
			o.wantRejected("changed column threshold")
			if undone, kept := o.stored("1").Deadline, o.stored("2").Deadline; undone != space.Never || kept == space.Never {
				t.Errorf("the deadline of the rejected write is %v, and that of the other %v", undone, kept)
			}
			o.remove()
		})
	}
}

func (o *owned) claim(key string) space.Token {
	o.Helper()
	return o.do(space.Op{Code: space.OpClaim, Key: []byte(key), Lease: 10 * time.Minute}).Entries[0].Token
}

// delayed returns the delayed entries as their keys, fields n and attempts.
func (o *owned) delayed() (all []string) {
	o.Helper()
	for key := range 5 {
		for _, e := range o.do(space.Op{Code: space.OpReadJobs, Key: fmt.Append(nil, key), Target: uint64(space.JobDelayed)}).Entries {
			var fields struct {
				N int `grid:"n"`
			}
			o.must(grid.Unmarshal(e.Value, &fields))
			all = append(all, fmt.Sprintf("%s/%d/%d", e.Key, fields.N, e.Attempts))
		}
	}
	return all
}

// A delayed entry follows its row and a rejection, and stays delayed. One that a consumer holds is a difference until that
// gives it back.
func TestHiddenEntriesFollowTheirRows(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{"loaded": "", "on a miss": ", load: on-miss"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n > 0)); INSERT INTO t SELECT n, 1 FROM generate_series(0, 3) n",
				"{table: t, owner: shared"+settings+"}")
			o.pause(true)
			o.write("4", `{"id": 4, "n": 0}`)
			o.must(o.change("3", grid.Set("n", 0)))
			for _, key := range []string{"1", "2", "3", "4"} {
				o.stored(key)
				o.do(space.Op{Code: space.OpNack, Key: []byte(key), Token: o.claim(key), Lease: 10 * time.Minute})
			}
			o.stored("0")
			held := o.claim("0")
			o.sql("DELETE FROM t WHERE id = 1; UPDATE t SET n = 2 WHERE id IN (0, 2)")
			o.pause(false)
			o.flush()
			o.mentions(o.wait(), "until their claims end", `1, such as "0"`)
			if got, want := o.delayed(), []string{"2/2/1", "3/1/1"}; !slices.Equal(got, want) {
				t.Errorf("the delayed entries are %q, want %q", got, want)
			}
			o.wantRejected("SQLSTATE 23514", "SQLSTATE 23514")

			o.do(space.Op{Code: space.OpNack, Key: []byte("0"), Token: held})
			o.do(space.Op{Code: space.OpWake, Key: []byte("2")})
			o.do(space.Op{Code: space.OpWake, Key: []byte("3")})
			o.converge()
			o.wantRejected()
			o.wantEntry("0", `{"id": 0, "n": 2}`)
			o.wantRow("SELECT string_agg(id || '/' || n, ' ' ORDER BY id) FROM t", "0/2 2/2 3/1")
			o.remove()
		})
	}
}

// An entry gets its row back before its table leaves the reader, even if its write is rejected meanwhile.
func TestRejectionIsUndoneBeforeTheReaderLetsGo(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"remove", "alter"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			o := onSingle(t, stockSchema, "{table: t, owner: shared}, {table: orders, owner: shared}")
			commit := o.begin("UPDATE t SET threshold = 2 WHERE id = 1")
			o.must(o.change("1", grid.Set("threshold", 1)))
			o.awaitBlockedSink()
			if how == "alter" {
				commit()
				o.flush()
				o.must(o.g.AlterReader(o.bounded(), o.name, o.withTables("{table: orders, owner: shared}"), false))
			} else {
				ctx, removed := o.bounded(), make(chan error, 1)
				go func() { removed <- o.g.RemoveReader(ctx, o.name, false) }()
				o.eventually("the removal", func() bool { return o.status().State == "removing" })
				commit()
				o.must(<-removed)
			}
			o.wantEntry("1", `{"id": 1, "stock": 100, "held": 0, "threshold": 2}`)
			o.wantRejected("changed column threshold")
			if how == "alter" {
				o.remove()
			}
		})
	}
}

// In a table that the grid owns, an update that overwrites what SQL has written raises an alarm with the row. The grid's own
// writes, conversions, defaults and refused transactions raise none.
func TestOverwritingRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n < 100), name text, paid bool, price numeric(6,2), total numeric, tag uuid, since int DEFAULT 7);
		CREATE TABLE many (a int, b text, n bigint, PRIMARY KEY (a, b));
		INSERT INTO t SELECT n, 0, '', false, 1.5, 1.50, gen_random_uuid() FROM generate_series(1, 8) n;
		INSERT INTO many SELECT n, 'x', 0 FROM generate_series(1, 8) n`,
		"{table: t, owner: grid}, {table: many, owner: grid, constraints: true}")
	warnings := func() string {
		o.pause(false)
		o.flush()
		o.pause(true)
		all, err := o.g.Inspect(o.bounded(), o.g.Members()[0].ID, "sinks")
		o.must(err)
		return string(all)
	}
	o.write("9", `{"id": 9}`)
	for round := range 3 {
		o.sql("UPDATE many SET n = 0") // the value that the entries have
		for key := 1; key <= 9; key += 1 + 7*(round%2) {
			o.must(o.change(fmt.Sprint(key), grid.Add("n", 1), grid.Set("name", fmt.Sprint("é", round)), grid.Set("paid", round == 0), grid.Set("since", round)))
			o.must(o.change(fmt.Sprint(key), grid.Add("n", 1), grid.Set("price", fmt.Sprint(round, ".5")), grid.Set("total", round), grid.Set("tag", nil)))
		}
		if got := warnings(); strings.Contains(got, "overwritten") {
			t.Fatalf("round %d: %s", round, got)
		}
	}
	o.sql("UPDATE t SET n = 50 WHERE id = 2")
	o.must(o.change("2", grid.Set("n", 100)))
	if got := warnings(); strings.Contains(got, "overwritten") {
		t.Fatalf("after a refusal: %s", got)
	}

	o.sql("UPDATE t SET n = n + 1 WHERE id = 3; UPDATE many SET n = n + 1 WHERE a = 6")
	o.must(o.change("3", grid.Add("n", 1)))
	o.mentions(warnings(), `table t, last in column n of row \"3\"`)
	for a := range 8 {
		_, err := o.g.Change(o.bounded(), "many", grid.Keys{a + 1, "x"}, grid.Add("n", 1))
		o.must(err)
	}
	o.mentions(warnings(), `table many, last in column n of row \"6, x\"`)
	o.wantRow("SELECT sum(n) FROM many", "8")
}
