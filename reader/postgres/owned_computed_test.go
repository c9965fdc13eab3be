package postgres_test

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// countingTable has a trigger that counts the writes of each row, and changes what it gets.
const countingTable = `CREATE TABLE t (id int PRIMARY KEY, n int, name text, writes int, twice int GENERATED ALWAYS AS (2 * n) STORED);
	CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN IF NEW.n < 0 THEN RETURN NULL; END IF; NEW.writes = coalesce(OLD.writes, 0) + 1; NEW.name = lower(NEW.name); RETURN NEW; END $$;
	CREATE TRIGGER touch BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION touch();`

// A cold start forgets which keys wait, and a migration that is under way. Their entries still get their rows.
func TestRowsComeBackAfterAColdStart(t *testing.T) {
	t.Parallel()
	config := grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	g, err := grid.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	const rows = 5000 // more than one round of a sweep
	o := newOwned(t, g, &ownedCase{name: "cold", schema: countingTable + fmt.Sprintf("ALTER TABLE t ADD qty int; INSERT INTO t (id, n, qty) SELECT generate_series(1, %d), 1, 10", rows)})
	t.Cleanup(func() { o.must(o.g.Close()) })
	o.pause(true)
	o.must(o.change("1", grid.Add("qty", -3), grid.Set("name", "Ada")))
	o.write("0", `{"id":0,"n":4}`)
	o.must(g.Close())
	o.sql("ALTER TABLE t RENAME qty TO stock")
	o.g, err = grid.Open(t.Context(), config)
	o.must(err)
	o.pause(false)
	o.settle()
	o.wantEntry("0", `{"id":0,"n":4,"twice":8,"writes":1,"name":null}`)
	o.wantEntry("1", `{"id":1,"n":1,"name":"ada","stock":7,"twice":2,"writes":2}`)
	o.wantEntry(strconv.Itoa(rows), fmt.Sprintf(`{"id":%d,"n":1,"name":null,"stock":10,"twice":2,"writes":1}`, rows))
}

func computedCases() []ownedCase {
	return []ownedCase{
		{"constants", `CREATE DOMAIN level AS int DEFAULT 3; CREATE TABLE t (id int PRIMARY KEY, credits int NOT NULL DEFAULT 100,
			status varchar(9) DEFAULT 'open', tags text[] DEFAULT ARRAY['a'], price numeric(6,2) DEFAULT 1, level level, note text)`, "", constantDefaults},
		{"drawn", "CREATE TABLE t (id int PRIMARY KEY, ticket serial, none int DEFAULT nullif(pg_backend_pid(), pg_backend_pid()), n int)", "where: id < 2", drawnDefaults},
		{"missed", "CREATE TABLE t (id int PRIMARY KEY, visits int DEFAULT 0, name text); INSERT INTO t VALUES (1, 500)", "load: on-miss", defaultsOfUnloadedRow},
		{"triggers", countingTable, "", triggersComeBack},
		{"hot", countingTable, "", hotEntries},
		{"differences", countingTable + "ALTER TABLE t ADD CHECK (n < 100)", "", knownDifferences},
		{"plain", "CREATE TABLE t (id serial PRIMARY KEY, n int)", "", plainTableIsNotRead},
	}
}

// A new entry has the constant defaults at once, and a write that leaves such a field out keeps its value.
func constantDefaults(o *owned) {
	o.pause(true)
	o.write("1", `{"id":1,"note":"x"}`)
	o.must(o.change("1", grid.Add("credits", -1), grid.Push("tags", "b")))
	o.write("1", `{"id":1}`)
	o.must(o.change("2", grid.Add("credits", 5), grid.OrCreate()))
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		return errors.Join(tx.Write(o.name, o.entry("3", `{"id":3,"status":null}`)), tx.Write(o.name, o.entry("2", `{"id":2}`)))
	}))
	n, err := o.g.Count(o.bounded(), o.name, grid.Where("status = 'open' and level = 3 and price = 1"))
	if n != 2 || err != nil {
		o.Errorf("%d entries have the defaults: %v", n, err)
	}
	o.pause(false)
	o.settle()
	o.wantRow("SELECT string_agg(t::text, ' ' ORDER BY id) FROM t", `(1,99,open,"{a,b}",1.00,3,) (2,105,open,{a},1.00,3,) (3,100,,{a},1.00,3,)`)

	o.sql("ALTER TABLE t ALTER credits SET DEFAULT 7")
	o.wait()
	o.must(o.change("4", grid.Add("credits", 1), grid.OrCreate()))
	o.settle()
	o.wantRow("SELECT credits FROM t WHERE id = 4", "8")
}

// Other defaults come back, also outside the table's where. Until then nothing can be added to them.
func drawnDefaults(o *owned) {
	o.pause(true)
	o.write("2", `{"id":2}`)
	o.wantError(o.change("2", grid.Add("ticket", 10)), grid.ErrLoading, "field ticket has not come back")
	o.wantError(o.change("3", grid.Add("ticket", 10), grid.OrCreate()), grid.ErrInvalid, "field ticket gets its default from the database")
	o.must(o.change("2", grid.Add("n", 1)))
	o.wait() // a paused sink does not hold it up
	o.pause(false)
	o.flush()
	o.wait()
	o.wantEntry("2", `{"id":2,"n":1,"none":null,"ticket":1}`)
	o.must(o.change("2", grid.Add("ticket", 10), grid.Add("none", 1)))
	o.flush()
	o.wantRow("SELECT t::text FROM t", "(2,11,1,1)")
}

// A write of a key that is not in memory does not reset the columns of its row to their defaults.
func defaultsOfUnloadedRow(o *owned) {
	o.write("1", `{"id":1,"name":"Ada"}`)
	o.settle()
	o.must(o.change("1", grid.Add("visits", 1)))
	o.settle()
	o.wantRow("SELECT t::text FROM t", "(1,501,Ada)")
}

// What a trigger writes comes back once, keeps the entry's lease, and is not written again. A claimed entry gets it afterwards.
func triggersComeBack(o *owned) {
	o.lease("1", `{"id":1,"n":2,"name":"Ada"}`, time.Hour)
	o.settle()
	o.settle()
	o.wantEntry("1", `{"id":1,"n":2,"name":"ada","twice":4,"writes":1}`)
	if o.stored("1").Deadline == space.Never {
		o.Error("the lease is gone")
	}

	o.pause(true)
	o.must(o.change("1", grid.Set("n", 3)))
	claim, err := o.g.Claim(o.bounded(), o.name, "1", grid.ClaimOptions{})
	o.must(err)
	o.pause(false)
	o.flush()
	o.wait()
	o.must(claim.Nack(o.bounded(), grid.NackOptions{}))
	o.settle()
	o.wantEntry("1", `{"id":1,"n":3,"name":"ada","twice":6,"writes":2}`)

	o.sql("UPDATE t SET n = n")
	if c := o.verify(); c.Different != 1 || len(c.Columns) != 1 || c.Columns[0] != "writes" {
		o.Errorf("after a write in SQL: %+v", c)
	}
}

// Entries that clients keep writing get their other fields meanwhile, and lose no write.
func hotEntries(o *owned) {
	const keys = 3
	var clients sync.WaitGroup
	var stop atomic.Bool
	var sum atomic.Int64
	for key := range keys {
		o.write(strconv.Itoa(key), fmt.Sprintf(`{"id":%d,"n":10,"name":"Ada"}`, key))
	}
	for client := range 2 * keys {
		clients.Go(func() {
			for i := 0; !stop.Load(); i++ {
				step := []int{1, -1, 1}[i%3] // the same value returns, which a comparison of values alone would miss
				if err := o.change(strconv.Itoa(client%keys), grid.Add("n", step)); err != nil {
					o.Error(err)
					return
				}
				sum.Add(int64(step))
				time.Sleep(time.Millisecond)
			}
		})
	}
	defer func() { stop.Store(true); clients.Wait() }()
	o.eventually("the fields of hot entries", func() bool {
		n, err := o.g.Count(o.bounded(), o.name, grid.Where("name = 'ada' and writes > 200"))
		o.must(err)
		return n == keys
	})
	stop.Store(true)
	clients.Wait()
	o.settle()
	o.wantRow("SELECT sum(n - 10) FROM t", strconv.FormatInt(sum.Load(), 10))
}

// An entry keeps a write that the database has refused, and the reader reports it. After the letter is dropped, the row comes back.
func knownDifferences(o *owned) {
	o.write("1", `{"id":1,"n":1}`)
	o.write("2", `{"id":2,"n":1}`)
	o.settle()
	o.must(o.change("1", grid.Set("n", 100)))
	o.flush()
	o.mentions(o.wait(), "have dead letters", `"1"`)
	o.wantEntry("1", `{"id":1,"n":100,"name":null,"twice":2,"writes":1}`)
	o.dropLetters()
	o.settle()
	o.wantEntry("1", `{"id":1,"n":1,"name":null,"twice":2,"writes":1}`)

	o.sql("DELETE FROM t WHERE id = 2")
	o.must(o.change("2", grid.Set("n", 2)))
	o.flush()
	o.dropLetters()
	o.mentions(o.wait(), "have no row", `"2"`)
	o.do(space.Op{Code: space.OpTake, Key: []byte("2")})
	o.settle()
}

// The rows of a table that computes nothing are not read again.
func plainTableIsNotRead(o *owned) {
	o.write("1", `{"id":1,"n":1}`)
	o.flush()
	o.sql("UPDATE t SET n = 2")
	version := o.lease("1", `{"id":1,"n":1}`, 0)
	o.flush()
	o.wait()
	if e := o.stored("1"); e.Version != version {
		o.Errorf("the entry has changed: %+v", e)
	}
	if c := o.verify(); c.Different != 1 {
		o.Errorf("%+v", c)
	}
}
