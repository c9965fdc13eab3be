package postgres_test

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
)

const stockTable = "CREATE TABLE t (id int PRIMARY KEY, qty int, price int, note text); INSERT INTO t VALUES (1, 10, 1250, 'a'), (2, 20, 12, 'b');"

func migrationCases() []ownedCase {
	return []ownedCase{
		{"renamed", stockTable, "", renamedColumn},
		{"undone", stockTable, "", undoneRename},
		{"listed", stockTable, "columns: [{name: qty}]", renamedListedColumn},
		{"replaced", stockTable, "", replacedColumns},
		{"rewritten", stockTable, "", rewrittenColumn},
		{"widened", stockTable, "", widenedColumns},
		{"backfilled", stockTable, "", backfilledColumn},
		{"labels", `CREATE TYPE state AS ENUM ('open', 'paid'); CREATE TABLE t (id int PRIMARY KEY, state state, past state[]);
			INSERT INTO t VALUES (1, 'paid', '{open,paid}')`, "", renamedLabel},
	}
}

// Writes that wait reach a renamed column, even those of entries that are gone or claimed. Later ones need the new name.
func renamedColumn(o *owned) {
	o.pause(true)
	o.must(o.change("1", grid.Add("qty", -3)))
	o.lease("3", `{"id":3,"qty":30}`, time.Millisecond)
	claim, err := o.g.Claim(o.bounded(), o.name, "2", grid.ClaimOptions{})
	o.must(err)
	o.sql("ALTER TABLE t RENAME qty TO stock")
	o.pause(false)
	o.flush()
	o.wantRow("SELECT array_agg(stock ORDER BY id) FROM t", "{7,20,30}")
	o.mentions(o.wait(), "entries are claimed", `writes of ["stock"] fail`)
	o.wantError(o.change("1", grid.Add("stock", 1)), grid.ErrLoading, "field stock is being read from the table again")
	o.must(claim.Nack(o.bounded(), grid.NackOptions{}))
	o.sql("DELETE FROM t WHERE id = 3")
	o.settle()
	o.wantEntry("1", `{"id":1,"note":"a","price":1250,"stock":7}`)
	o.wantEntry("2", `{"id":2,"note":"b","price":12,"stock":20}`)
	o.wantError(o.change("1", grid.Add("qty", 1)), grid.ErrInvalid, "field qty has no column, because that was renamed to stock")
	o.must(o.change("1", grid.Add("stock", 1)))
	o.settle()
	o.wantRow("SELECT stock FROM t WHERE id = 1", "8")
}

func undoneRename(o *owned) {
	o.pause(true)
	o.must(o.change("1", grid.Add("qty", -3)))
	o.sql("ALTER TABLE t RENAME qty TO stock")
	o.eventually("the new name", func() bool { return errors.Is(o.change("2", grid.Add("qty", 1)), grid.ErrInvalid) })
	o.sql("ALTER TABLE t RENAME stock TO qty")
	o.pause(false)
	o.settle()
	o.wantEntry("1", `{"id":1,"note":"a","price":1250,"qty":7}`)
	o.must(o.change("1", grid.Add("qty", 1)))
	o.settle()
	o.wantRow("SELECT qty FROM t WHERE id = 1", "8")
}

// The sink waits while a listed column has another name, until the settings have that.
func renamedListedColumn(o *owned) {
	o.sql("ALTER TABLE t RENAME qty TO stock")
	o.must(o.change("1", grid.Add("qty", -3)))
	o.mentions(o.wait(), "column qty was renamed to stock, so the sink waits")
	brief, cancel := context.WithTimeout(o.Context(), 300*time.Millisecond)
	defer cancel()
	if err := o.g.FlushSink(brief, o.name); err == nil {
		o.Error("the flush has succeeded without the write")
	}
	o.must(o.g.AlterReader(o.bounded(), o.name, o.settings("columns: [{name: stock}]"), false))
	o.settle()
	o.wantEntry("1", `{"id":1,"stock":7}`)
}

// A field gets the values of the column that has taken over its name.
func replacedColumns(o *owned) {
	o.sql("ALTER TABLE t ADD price_new int; UPDATE t SET price_new = 100 * price")
	o.wait()
	o.sql("ALTER TABLE t DROP price; ALTER TABLE t RENAME price_new TO price; ALTER TABLE t DROP note, ADD note text")
	o.wait()
	o.must(o.change("2", grid.Add("price", 50)))
	o.settle()
	o.wantEntry("2", `{"id":2,"note":null,"price":1250,"qty":20}`)
}

// A write that rests on the value from before a rewrite is held, even if the sink was waiting for the rewrite's lock.
func rewrittenColumn(o *owned) {
	conn, err := pgx.Connect(o.Context(), o.dsn)
	o.must(err)
	defer conn.Close(o.Context())
	o.must(o.change("2", grid.Add("qty", 1)))
	o.flush()
	_, err = conn.Exec(o.Context(), "BEGIN; ALTER TABLE t ALTER price TYPE numeric(10,2) USING price / 100.0")
	o.must(err)
	o.must(o.change("1", grid.Add("price", 1)))
	o.must(o.change("1", grid.Add("qty", 1)))
	o.eventually("the sink's wait", func() bool {
		return o.sql("SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass AND mode = 'RowExclusiveLock' AND NOT granted") != "0"
	})
	_, err = conn.Exec(o.Context(), "COMMIT")
	o.must(err)
	o.flush()
	o.wantRow("SELECT price FROM t WHERE id = 1", "12.50")
	o.mentions(o.wait(), "dead letters")
	o.wantError(o.change("2", grid.Add("price", 1)), grid.ErrLoading, "field price is being read")
	o.mentions(o.dropLetters(), "may rest on a value from before")
	o.settle()
	o.must(o.change("1", grid.Add("price", 1)))
	o.settle()
	o.wantRow("SELECT t::text FROM t WHERE id = 1", "(1,11,13.50,a)")
}

// Widening holds no write, unless the rows show that it has changed the values.
func widenedColumns(o *owned) {
	o.flush()
	o.pause(true)
	o.must(o.change("1", grid.Add("qty", 1)))
	o.must(o.change("1", grid.Add("price", 1)))
	o.sql("ALTER TABLE t ALTER qty TYPE bigint, ALTER price TYPE bigint USING 100 * price")
	o.pause(false)
	o.flush()
	o.mentions(o.dropLetters(), "price")
	o.settle()
	o.wantEntry("1", `{"id":1,"note":"a","price":125000,"qty":11}`)
}

// A refresh takes the named columns from the table, and leaves a write that the sink has yet to deliver.
func backfilledColumn(o *owned) {
	o.sql("ALTER TABLE t ADD points int DEFAULT 0")
	o.wait()
	o.sql("UPDATE t SET points = 500")
	o.pause(true)
	o.must(o.change("2", grid.Set("points", 3)))
	o.wantError(o.g.RefreshReader(o.bounded(), o.name, "t", "pionts"), grid.ErrInvalid, "no column pionts")
	o.wantError(o.g.RefreshReader(o.bounded(), o.name, "u", "points"), grid.ErrInvalid, "no table u")
	o.must(o.g.RefreshReader(o.bounded(), o.name, "t", "points"))
	o.pause(false)
	o.wait()
	o.must(o.change("1", grid.Add("points", 1)))
	o.settle()
	o.wantRow("SELECT array_agg(points ORDER BY id) FROM t", "{501,3}")
}

// Entries get a renamed label, whoever owns the table.
func renamedLabel(o *owned) {
	o.sql("CREATE TABLE f (LIKE t INCLUDING ALL); INSERT INTO f TABLE t")
	followed := &owned{shop: o.shop, name: "labels_followed"}
	o.must(o.g.AddReader(o.bounded(), followed.name, "postgres", "dsn: file:"+o.dsnFile+"\ntables: [{table: f, space: labels_followed}]"))
	followed.wait()
	o.sql("ALTER TYPE state RENAME VALUE 'paid' TO 'settled'")
	const want = `{"id":1,"past":["open","settled"],"state":"settled"}`
	for _, table := range []*owned{o, followed} {
		table.wait()
		table.wantEntry("1", want)
	}
	o.must(o.g.RemoveReader(o.bounded(), followed.name, false))
}
