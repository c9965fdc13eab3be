package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// repeated joins n copies of a format, each with its number.
func repeated(format string, n int) string {
	var all strings.Builder
	for i := range n {
		fmt.Fprintf(&all, format, i)
	}
	return all.String()
}

// addPlanned adds the reader shop with the settings that a plan gives some tables of the grid.
func (s *shop) addPlanned(tables ...string) {
	s.Helper()
	plan, err := sinkkinds.PlanReader(s.bounded(), s.from(), tables, source.OwnerGrid)
	s.must(err)
	s.add(plan)
}

// A table with all the columns that PostgreSQL allows is loaded, checked, compared and written, also after a restart.
func TestWidestTable(t *testing.T) {
	t.Parallel()
	const column = "a_column_of_a_wide_table_with_a_rather_long_name_number_%04d"
	first, last := fmt.Sprintf(column, 0), fmt.Sprintf(column, space.MaxWideFields-2)
	config := grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	s := shopOn(t, postgres.Shared.Server(t).NewDatabase(t))
	s.sql("CREATE TABLE t (id int PRIMARY KEY" + repeated(", "+column+" smallint NOT NULL DEFAULT 7", space.MaxWideFields-1) + "); INSERT INTO t VALUES (1)")
	s.g = openWith(t, config)
	s.addPlanned("t")
	for _, key := range []string{"2", "3"} {
		s.refusedBy("t_"+last+"_not_null", "t", key, `{"`+last+`":null}`)
		s.refusedBy("t_"+last+"_range", "t", key, `{"`+last+`":40000}`)
		s.refusedBy("", "t", key, `{"`+first+`":1}`)
		s.wantInTable(fmt.Sprintf("SELECT (%s, %s) FROM t WHERE id = %s", first, last, key), "(1,7)")
		if _, err := s.g.Count(s.bounded(), "t", grid.Where(last+" = 'text'")); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("a filter that compares the last column with text: %v", err)
		}
		s.must(s.g.Close())
		s.g = openWith(t, config)
		s.must(s.g.WaitReader(s.bounded(), "shop"))
	}
	if n, err := s.g.Count(s.bounded(), "t", grid.Where(last+" = 7")); n != 3 || err != nil {
		t.Errorf("%d entries have the default, %v", n, err)
	}
}

// The sink knows which of many columns have got defaults, although a change has no room for their names.
func TestManyDefaultsSpareARowWithoutAnEntry(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY"+repeated(", a_column_with_a_default_%03d int NOT NULL DEFAULT 0", 300)+")")
	s.read("{table: t, owner: grid}")
	o := &owned{shop: s, name: "t"}
	for _, key := range []string{"1", "2"} {
		o.lease(key, `{"a_column_with_a_default_150":5}`, 200*time.Millisecond)
	}
	s.wantInTable("SELECT count(*) FROM t", "2")
	s.eventually("the expiry", func() bool {
		n, err := s.g.Count(s.bounded(), "t", nil)
		return n == 0 && err == nil
	})
	o.write("1", `{"a_column_with_a_default_150":6}`)
	o.write("2", `{"a_column_with_a_default_151":6}`)
	s.wantRows("SELECT id, a_column_with_a_default_150, a_column_with_a_default_151 FROM t", "(1,6,0) (2,5,0)")
	s.wantRejected(1, "got the defaults of")
}

// All of 200 foreign keys to one table are checked, from both sides.
func TestManyReferencesToOneTable(t *testing.T) {
	t.Parallel()
	const children = 100
	for name, options := range layouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shopOn(t, postgres.Shared.Server(t).NewDatabase(t))
			s.sql("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1), (2);" +
				repeated("CREATE TABLE c%d (id int PRIMARY KEY, author int REFERENCES users, owner int REFERENCES users ON DELETE CASCADE);", children))
			s.g = gridtest.New(t, 3, options...).Dial()
			s.add("dsn: " + s.from() + "\ntables: [{table: users, owner: grid, constraints: true}" + repeated(", {table: c%d, owner: grid, constraints: true}", children) + "]")
			for i := range children {
				child := fmt.Sprint("c", i)
				s.refusedBy(child+"_author_fkey", child, "1", `{"author":3}`)
				s.refusedBy(child+"_owner_fkey", child, "1", `{"owner":3}`)
			}
			s.refusedBy("", "c99", "1", `{"author":1,"owner":2}`)
			s.refusedBy("c99_author_fkey", "users", "1", "")
			s.refusedBy("", "users", "2", "")
			s.refusedBy("", "users", "1", "")
			s.wantInTable("SELECT (SELECT count(*) FROM users) + (SELECT count(*) FROM c99)", "0")
		})
	}
}

// An enum keeps all its labels, so the grid refuses another one, and orders by them.
func TestLongEnum(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TYPE zone AS ENUM ('Zulu'"+repeated(", 'America/Argentina/Town_%03d'", 600)+", 'Alfa'); CREATE TABLE t (id int PRIMARY KEY, a zone, b zone)")
	s.addPlanned("t")
	s.refusedBy("b", "t", "1", `{"b":"Mars"}`)
	s.refusedBy("", "t", "1", `{"a":"Alfa"}`)
	s.refusedBy("", "t", "2", `{"a":"Zulu"}`)
	s.wantInTable("SELECT string_agg(a::text, ' ' ORDER BY a) FROM t", "Zulu Alfa")
	page, err := s.g.QueryPage(s.bounded(), "t", nil, grid.QueryOptions{OrderBy: "a"})
	if s.must(err); len(page.Values) != 2 || string(page.Values[0].Key) != "2" {
		t.Errorf("the order is %+v", page.Values)
	}
}
