package postgres_test

import (
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

var outageOrders = flag.Int("outage.orders", 2000, "how many orders TestOrdersDuringAnOutage places; the default reserve is meant for 100000")

func (s *shop) reader() grid.ReaderStatus {
	s.Helper()
	all, err := s.g.Readers(s.bounded())
	s.must(err)
	return all[0]
}

// With default settings, orders without a key succeed while the database is stopped and the reserve's leader is lost,
// and all arrive later.
func TestOrdersDuringAnOutage(t *testing.T) {
	t.Parallel()
	const writers = 50
	var own postgrestest.Shared
	t.Cleanup(func() { _ = own.Close() }) // the server may be stopped
	server := own.Server(t)
	s := shopOn(t, server.NewDatabase(t))
	s.sql("CREATE TABLE notes (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, text text)")
	c := gridtest.New(t, 3, configureOwned, groupstest.PerMember)
	s.g = c.Dial()
	s.read("{table: notes, owner: grid}")
	if n := s.reader().Tables[0].ReservedIDs; n < 100_000 {
		t.Errorf("%d ids are reserved at the start", n)
	}
	s.must(server.Stop())
	place := func(members ...int) {
		var writing sync.WaitGroup
		for w := range writers {
			notes := spaceOf[note](&shop{T: t, g: c.Member(members[w%len(members)])}, "notes")
			writing.Go(func() {
				for range *outageOrders / writers / 2 {
					id, err := notes.NextID(t.Context())
					if err == nil {
						_, err = notes.Write(t.Context(), note{int(id), "order"})
					}
					if err != nil {
						t.Errorf("an order has failed: %v", err)
						return
					}
				}
			})
		}
		writing.Wait()
	}
	place(0, 1, 2)
	leader := c.Leader(keyOfFirstPartition(s.g))
	c.Kill(leader)
	place((leader+1)%3, (leader+2)%3)
	s.must(server.Restart())
	s.g = c.Member((leader + 1) % 3)
	s.must(s.g.FlushSink(t.Context(), "shop"))
	s.wantInTable("SELECT count(*) FROM notes", strconv.Itoa(*outageOrders))
}

func keyOfFirstPartition(g *grid.Grid) string {
	for n := 0; ; n++ {
		if key := strconv.Itoa(n); space.PartitionOf([]byte(key), g.Partitions()) == 0 {
			return key
		}
	}
}

// A reserve takes at most 1 % of what its sequence and its key have left, and nothing of a sequence that repeats.
func TestSizeOfAReserve(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE small (id smallserial PRIMARY KEY);
		CREATE SEQUENCE wide; CREATE TABLE narrow (id smallint DEFAULT nextval('wide') PRIMARY KEY);
		CREATE TABLE late (id serial PRIMARY KEY); SELECT setval('late_id_seq', 2147483647 - 10100, false);
		CREATE TABLE steps (id int GENERATED ALWAYS AS IDENTITY (INCREMENT 10 MAXVALUE 101001) PRIMARY KEY);
		CREATE TABLE cycles (id int GENERATED ALWAYS AS IDENTITY (CYCLE) PRIMARY KEY);
		CREATE TABLE down (id int GENERATED ALWAYS AS IDENTITY (INCREMENT -1) PRIMARY KEY);
		CREATE TABLE unwanted (id serial PRIMARY KEY)`)
	var tables, got []string
	for _, name := range []string{"small", "narrow", "late", "steps", "cycles", "down", "unwanted, id_reserve: 0"} {
		tables = append(tables, "{owner: grid, table: "+name+"}")
	}
	s.read(strings.Join(tables, ", "))
	for _, table := range s.reader().Tables {
		ids, err := s.g.NextIDs(s.bounded(), table.Space, 2)
		s.must(err)
		got = append(got, fmt.Sprint(table.ReservedIDs, ids))
	}
	want := "324 [1 2], 324 [1 2], 100 [2147473547 2147473548], 100 [1 11], 0 [1 2], 0 [-1 -2], 0 [1 2]"
	if strings.Join(got, ", ") != want {
		t.Errorf("\n got %s\nwant %s", strings.Join(got, ", "), want)
	}
}

// A reserve is discarded if its sequence is set back or rows get its ids, and no id is given twice.
func TestReserveFollowsItsSequence(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"set back": "SELECT setval('notes_id_seq', 5); INSERT INTO notes (text) SELECT 'sql' FROM generate_series(1, 10); DELETE FROM notes",
		"imported": "INSERT INTO notes SELECT generate_series(200, 3000); SELECT setval('notes_id_seq', 3000)",
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, "CREATE TABLE notes (id serial PRIMARY KEY, text text)")
			s.read("{table: notes, owner: grid, id_reserve: 1000}")
			first, err := s.g.NextIDs(s.bounded(), "notes", 1)
			s.must(err)
			s.sql(sql)
			later, err := s.g.NextIDs(s.bounded(), "notes", 500)
			s.must(err)
			s.sql("INSERT INTO notes (text) SELECT 'sql' FROM generate_series(1, 500)")
			s.sql("INSERT INTO notes SELECT unnest(ARRAY" + strings.ReplaceAll(fmt.Sprint(append(first, later...)), " ", ",") + ")")
		})
	}
}

// A write without a key says how to repair a sequence that is behind the rows, and that works.
func TestSequenceBehindTheRows(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE notes (id serial PRIMARY KEY, text text); INSERT INTO notes SELECT generate_series(1, 500)")
	s.read("{table: notes, owner: grid}")
	_, answer := s.http("POST", "notes/entries", `{"text":"drawn"}`)
	s.mentions(answer, "sequence public.notes_id_seq is behind", "setval")
	notes := spaceOf[note](s, "notes")
	_, err := notes.NextID(s.bounded())
	if !errors.Is(err, grid.ErrInvalid) {
		t.Fatal(err)
	}
	_, advice, _ := strings.Cut(err.Error(), "run: ")
	advice, _, _ = strings.Cut(advice, ";")
	s.sql(advice)
	s.eventually("an id", func() bool { id, err := notes.NextID(s.bounded()); return err == nil && id > 500 })
}
