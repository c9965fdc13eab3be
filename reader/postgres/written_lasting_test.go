package postgres_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// restartable returns a member with a data directory and a reader, and a function that restarts it.
func restartable(t *testing.T, schema, tables string) (o *owned, restart func()) {
	t.Helper()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	o = newWritten(t, openWith(t, config), dsn, schema, tables)
	return o, func() {
		o.must(o.g.Close())
		o.g = openWith(t, config)
	}
}

// The row that a trigger keeps gets its entry back, also from a host that has not seen the delete.
func TestKeptRowReturnsAfterRestart(t *testing.T) {
	t.Parallel()
	o, restart := restartable(t, `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0), (4, 0);
		CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE t SET n = -1 WHERE id = 1 AND id = OLD.id; RETURN NULL; END $$;
		CREATE TRIGGER keep BEFORE DELETE ON t FOR EACH ROW WHEN (OLD.id < 4) EXECUTE FUNCTION keep()`, "{table: t, owner: grid, follow: true}")
	o.converge()
	o.pause(true)
	for _, key := range []string{"1", "2", "4"} {
		o.delete("t", key)
	}
	restart()
	o.delete("t", "3")
	o.pause(false)
	o.converge()
	o.wantEntry("1", `{"id":1,"n":-1}`)
	o.wantEntry("2", `{"id":2,"n":0}`)
	o.wantEntry("3", `{"id":3,"n":0}`)
	o.wantAbsent("4")
	o.wantRow("SELECT count(*) FROM spacegrid.stage", "0")
	o.remove()
}

// When an entry gives up a unique value that a row has too, the row gets the reservation, also after a restart.
func TestReservationReturnsToItsRow(t *testing.T) {
	t.Parallel()
	o, restart := restartable(t, "CREATE TABLE t (id int PRIMARY KEY, email text UNIQUE)", "{table: t, owner: grid, follow: true, constraints: true}")
	awaitHolders := func(query string) {
		t.Helper()
		want := strings.Fields(o.sql("SELECT string_agg(id::text, ' ') FROM t WHERE " + query))
		o.eventually("the reservations of the rows with "+query, func() bool {
			page, _, _, err := o.g.Page(o.bounded(), o.definition(private.ReservationSpace).ID, grid.Bookmark{}, 1000)
			o.must(err)
			return !slices.ContainsFunc(want, func(key string) bool {
				return !slices.ContainsFunc(page, func(e grid.Entry) bool { return string(e.Value) == key })
			})
		})
	}
	// A new stream cannot tell which entry of a pair was refused, so the order in which it meets them decides.
	const pairs = 12
	o.pause(true)
	for i := range pairs {
		o.commit(fmt.Sprintf(`t %d {"email":"a%d"}`, 100+i, i))
		o.sql(fmt.Sprintf("INSERT INTO t VALUES (%d, 'a%[1]d')", i))
	}
	o.pause(false)
	o.flush()
	awaitHolders("id < 100")
	restart()
	o.wait()
	o.sql("INSERT INTO t SELECT n, n FROM generate_series(200, 220) n") // these follow the first entries of each partition
	awaitHolders("id >= 200")
	for i := 0; i < pairs; i += 2 {
		o.commit(fmt.Sprintf(`t %d {"email":"b%d"}`, 100+i, i))
		o.commit(fmt.Sprintf("t %d", 101+i))
	}
	awaitHolders("id < 100")
	for i := range pairs {
		o.refusedBy("t_email_key", "t", "300", fmt.Sprintf(`{"email":"a%d"}`, i))
	}
	o.converge()
	o.remove()
}

// A reference that is repeated beside another change is not lost in silence to the delete of a parent that is back. If the parent
// stays away, the cascade wins.
func TestRepeatedReferenceBesideAChange(t *testing.T) {
	t.Parallel()
	const schema = `CREATE TABLE carts (id int PRIMARY KEY); INSERT INTO carts VALUES (1), (2), (3);
		CREATE TABLE lines (id int PRIMARY KEY, cart int REFERENCES carts ON DELETE SET NULL, qty int); INSERT INTO lines VALUES (1, 1, 1), (2, 2, 1), (3, 3, 1)`
	s := newShop(t, schema)
	s.read("{table: carts, owner: grid}, {table: lines, owner: grid}")
	s.inOneBatch(func() {
		s.commit("carts 2")
		s.commit(`lines 2 {"id":2,"cart":2,"qty":2}`)
		s.commit("carts 1")
		s.commit("carts 1 {}")
		s.commit(`lines 1 {"id":1,"cart":1,"qty":2}`)
		s.commit(`lines 3 {"id":3,"cart":3,"qty":2}`)
	})
	s.must(s.g.ReplayDeadLetter(s.bounded(), "shop", s.wantRejected(1, "the row has lost a reference")[0]))
	s.wantEntries("lines", `{"cart":1,"id":1,"qty":2} {"cart":3,"id":3,"qty":2} {"cart":null,"id":2,"qty":2}`)
	s.wantRows("TABLE lines", "(1,1,2) (2,,2) (3,3,2)")

	// The delete is in an earlier batch, and a claim keeps the entry from following it.
	claim, err := spaceOf[cartLine](s, "lines").Claim(s.bounded(), 3, grid.ClaimOptions{})
	s.must(err)
	s.commit("carts 3")
	s.wantRows("SELECT cart FROM lines WHERE id = 3", "()")
	s.inOneBatch(func() {
		s.commit("carts 3 {}")
		s.must(claim.Nack(s.bounded(), grid.NackOptions{}))
		s.commit(`lines 3 {"id":3,"cart":3,"qty":3}`)
	})
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	if s.sql("SELECT cart FROM lines WHERE id = 3") == "" { // unless the entry has followed in between, so that the write sets the reference
		s.must(s.g.ReplayDeadLetter(s.bounded(), "shop", s.wantRejected(1, "the row has lost a reference")[0]))
	}
	s.wantRows("TABLE lines", "(1,1,2) (2,,2) (3,3,3)")
}

// Triggers see every write of a transaction that replaces a parent, repeats a reference to it, and then deletes that child.
func TestRepeatedReferenceOfARowThatIsDeletedNext(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE carts (id int PRIMARY KEY); INSERT INTO carts VALUES (1);
		CREATE TABLE lines (id int PRIMARY KEY, cart int REFERENCES carts ON DELETE SET NULL, qty int); INSERT INTO lines VALUES (1, 1, 1);
		CREATE TABLE seen (qty int);
		CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen VALUES (NEW.qty); RETURN NULL; END $$;
		CREATE TRIGGER see AFTER UPDATE OF qty ON lines FOR EACH ROW EXECUTE FUNCTION see()`)
	s.read("{table: carts, owner: grid}, {table: lines, owner: grid}")
	s.commit("carts 1", "carts 1 {}", `lines 1 {"id":1,"cart":1,"qty":2}`, "lines 1")
	s.wantRows("TABLE seen", "(2)")
	s.wantRows("SELECT count(*) FROM lines", "(0)")
}

type cartLine struct {
	ID  int `grid:"id,key"`
	Qty int `grid:"qty"`
}

// A plain space that reads a dropped or renamed column as zero raises an alarm, until the table has the column again.
func TestZeroFieldRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE owned (id int PRIMARY KEY, qty int); CREATE TABLE followed (LIKE owned INCLUDING ALL); CREATE TABLE same (LIKE owned INCLUDING ALL);
		INSERT INTO owned VALUES (1, 5); INSERT INTO followed VALUES (1, 5); INSERT INTO same VALUES (1, 5)`)
	s.read("{table: owned, owner: grid}, {table: followed}, {table: same}")
	spaces := []*grid.Space[cartLine]{spaceOf[cartLine](s, "owned"), spaceOf[cartLine](s, "followed"), spaceOf[cartLine](s, "same")}
	var says string
	awaitAlarms := func(want string) {
		t.Helper()
		s.eventually("alarms for "+want, func() bool {
			for _, opened := range spaces {
				_, err := opened.Read(s.bounded(), 1)
				s.must(err)
			}
			var v overview.View
			b, err := s.g.Inspect(s.bounded(), s.g.Members()[0].ID, "overview")
			s.must(errors.Join(err, json.Unmarshal(b, &v)))
			var where []string
			for _, a := range v.Alarms {
				if a.Name == "table-misfit" {
					where, says = append(where, a.Where), a.Says
				}
			}
			return strings.Join(where, ", ") == want
		})
	}
	s.sql("ALTER TABLE owned RENAME qty TO stock; ALTER TABLE followed DROP qty")
	awaitAlarms("space followed, space owned")
	s.mentions(says, "cartLine.Qty", `no column "qty"`)
	s.sql("ALTER TABLE followed ADD qty int")
	awaitAlarms("space owned")
}
