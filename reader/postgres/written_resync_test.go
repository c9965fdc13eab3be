package postgres_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// A resync has no order. Still, its deletes do not cascade through rows that have got other parents since, and entries get what
// triggers make of its writes.
func TestResyncLeavesEntriesAndRowsEqual(t *testing.T) {
	t.Parallel()
	const chains = 8
	o := onSingle(t, fmt.Sprintf(`CREATE TABLE shows (id int PRIMARY KEY);
		CREATE TABLE orders (id int PRIMARY KEY, show int REFERENCES shows ON DELETE CASCADE);
		CREATE TABLE t (id int PRIMARY KEY, n int, rev int DEFAULT 0, "order" int REFERENCES orders ON DELETE CASCADE);
		INSERT INTO shows SELECT generate_series(0, %[1]d);
		INSERT INTO orders SELECT 10 + i, i FROM generate_series(1, %[1]d) i;
		INSERT INTO t SELECT 20 + i, 0, 0, 10 + i FROM generate_series(1, %[1]d) i;
		CREATE FUNCTION count_up() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.rev := OLD.rev + 1; RETURN NEW; END $$;
		CREATE TRIGGER count_up BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION count_up()`, chains),
		"{table: t, owner: grid}, {table: shows, owner: grid}, {table: orders, owner: grid}")
	o.pause(true)
	for i := 1; i <= chains; i++ {
		_, err := o.g.Change(o.bounded(), "orders", fmt.Append(nil, 10+i), grid.Set("show", 0))
		o.must(err)
		o.delete("shows", fmt.Sprint(i))
	}
	o.sql("UPDATE t SET n = 5")
	o.must(o.g.ResyncSink(o.bounded(), o.name))
	o.pause(false)
	o.converge()
	o.wantRow("SELECT count(*) FROM t WHERE n = 0 AND rev = 2", fmt.Sprint(chains))
}

// A restored dump has a row again that a cascade had deleted. Its parent has been written again, so the resync repeats no
// cascade, and deletes the row itself.
func TestResyncDeletesWhatACascadeHadDeleted(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE seats (id int PRIMARY KEY, show int REFERENCES t ON DELETE CASCADE);
		INSERT INTO t VALUES (1), (2); INSERT INTO seats VALUES (7, 1), (8, 2)`, "{table: t, owner: grid}, {table: seats, owner: grid}")
	o.converge()
	o.sql("CREATE TABLE dumped AS TABLE spacegrid.watermark")
	o.delete("t", "1")
	o.write("1", `{"id": 1}`)
	o.converge()
	o.wantRow("SELECT string_agg(id::text, ' ') FROM seats", "8")

	o.pause(true)
	o.awaitPause()
	o.sql(`INSERT INTO seats VALUES (7, 1);
		UPDATE spacegrid.watermark w SET seq = d.seq FROM dumped d WHERE (w.sink, w.partition) = (d.sink, d.partition)`)
	o.must(o.g.ResyncSink(o.bounded(), o.name))
	o.pause(false)
	o.converge()
	o.wantRow("SELECT string_agg(id::text, ' ') FROM seats", "8")
}

// A remote handle that has the definition from before a migration does not add to a field with a default as if it were zero.
// And where a transaction sets that field and then leaves it out, the field keeps what was set.
func TestRemoteTransactionKnowsANewDefault(t *testing.T) {
	t.Parallel()
	key := []byte("1")
	const row = "; INSERT INTO t VALUES (1, 0)"
	for name, c := range map[string]struct {
		rows  string
		first grid.ChangePart
		then  func(tx *grid.Tx, space string) error
	}{
		"add": {"", grid.Add("credits", -1), func(*grid.Tx, string) error { return nil }},
		"write": {row, grid.Set("credits", 99), func(tx *grid.Tx, space string) error {
			value, err := grid.Marshal(map[string]int{"id": 1, "n": 2})
			return errors.Join(err, tx.Write(space, grid.Entry{Key: key, Value: value, Kind: grid.Fields}))
		}},
		"unset": {row, grid.Set("credits", 99), func(tx *grid.Tx, space string) error {
			_, err := tx.Change(space, key, grid.Unset("credits"))
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, remote := remoteBeforeDefault(t, "remote_"+name, c.rows)
			o.must(remote.Transact(o.bounded(), func(tx *grid.Tx) error {
				if _, err := tx.Change(o.name, key, grid.OrCreate(), c.first); err != nil {
					return err
				}
				return c.then(tx, o.name)
			}))
			o.flush()
			o.wantRow("SELECT credits FROM t", "99")
		})
	}
}

// remoteBeforeDefault returns a table that has just got the column credits, and a remote handle that does not know it yet.
func remoteBeforeDefault(t *testing.T, name, rows string) (*owned, *grid.Grid) {
	t.Helper()
	config := grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"}
	configureOwned(&config)
	g, err := grid.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() }) // the test has judged it
	o := newOwned(t, g, &ownedCase{name: name, schema: "CREATE TABLE t (id int PRIMARY KEY, n int)" + rows})
	remote, err := grid.Dial(o.bounded(), g.Node().Addr())
	o.must(err)
	t.Cleanup(func() { o.must(remote.Close()) })
	_, err = remote.Describe(o.bounded(), o.name)
	o.must(err)
	o.sql("ALTER TABLE t ADD credits int NOT NULL DEFAULT 100")
	o.settle()
	return o, remote
}
