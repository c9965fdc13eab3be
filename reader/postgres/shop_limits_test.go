package postgres_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

const itemsSchema = `CREATE DOMAIN code AS char(2);
	CREATE TABLE items (id int PRIMARY KEY, name varchar(5) NOT NULL, n smallint NOT NULL DEFAULT 0, code code, whole numeric(3), weight real,
		sizes smallint[], twice int NOT NULL GENERATED ALWAYS AS (n * 2) STORED);
	INSERT INTO items (id, name, n) VALUES (1, 'a', 32767);`

// item lacks the column name, which cannot be null.
type item struct {
	ID int `grid:"id,key"`
	N  int `grid:"n"`
}

// With enforce, which a plan proposes, the grid refuses what the table would refuse, at every port.
func TestColumnLimits(t *testing.T) {
	t.Parallel()
	s := newShop(t, itemsSchema)
	plan, err := sinkkinds.PlanReader(s.bounded(), s.from(), []string{"items"}, source.OwnerGrid)
	s.must(err)
	s.add(strings.NewReplacer("    constraints: true\n", "", "    wait: true\n", "").Replace(plan))
	for value, want := range map[string]string{
		`{"name":"abcdefg"}`:           "field name would have 7 characters, and its column holds at most 5",
		`{"n":1}`:                      "field name is missing",
		`{"name":"a","n":null}`:        "field n is null",
		`{"name":"a","code":"abc"}`:    "field code would have 3 characters",
		`{"name":"a","whole":1000}`:    "-999 to 999",
		`{"name":"a","weight":1e39}`:   "field weight",
		`{"name":"a","sizes":[40000]}`: "field sizes",
	} {
		status, answer := s.http("PUT", "items/entries/2", value)
		if s.mentions(answer, `entry \"2\"`, want, "nothing was written"); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", value, status)
		}
		s.mentions(fmt.Sprint(s.redis.Do(s.bounded(), "SPACE.WRITE", "items", "KEY", "2", "JSON", value).Err()), want)
	}
	items := spaceOf[item](s, "items")
	_, added := items.Change(s.bounded(), 1, grid.Add("n", 1))
	_, matched := items.ChangeMatch(s.bounded(), grid.Where("n > 0"), 9, grid.Add("n", 1), grid.AllowScan())
	for _, err := range []error{
		added, matched,
		items.Update(s.bounded(), 1, func(x *item) error { x.N++; return nil }),
		s.g.Transact(s.bounded(), func(tx *grid.Tx) error { return items.In(tx).Write(item{1, 1 << 15}) }),
		s.g.Transact(s.bounded(), func(tx *grid.Tx) error { _, err := items.In(tx).Change(1, grid.Add("n", 1)); return err }),
	} {
		if s.mentions(fmt.Sprint(err), `entry "1": field n`, "nothing was written"); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("%v is not ErrInvalid", err)
		}
	}
	s.must(items.Update(s.bounded(), 1, func(x *item) error { x.N--; return nil }))
	s.http("PUT", "items/entries/2", `{"name":"äöüßé","code":"ab ","whole":-999}`)
	s.wantInTable("SELECT string_agg(concat(name, n), ',' ORDER BY id) FROM items", "a32766,äöüßé0")
}

// Limits are opt-in, follow the table, and end with their reader.
func TestColumnLimitsFollowTheReader(t *testing.T) {
	t.Parallel()
	s := newShop(t, itemsSchema)
	write := func(name string, want int) {
		t.Helper()
		if status, answer := s.http("PUT", "items/entries/1", `{"name":"`+name+`"}`); status != want {
			t.Errorf("%s: status %d: %s", name, status, answer)
		}
	}
	awaitLength := func(length int) {
		s.eventually("a wider limit", func() bool {
			status, _ := s.http("PUT", "items/entries/1", `{"name":"`+strings.Repeat("a", length)+`"}`)
			return status == http.StatusNoContent
		})
	}
	remove := func() {
		s.must(s.g.RemoveReader(s.bounded(), "shop", true))
		awaitLength(100)
		_, err := spaceOf[item](s, "items").Delete(s.bounded(), 1)
		s.must(err)
	}
	s.read("{table: items, owner: grid}")
	write("abcdefg", http.StatusNoContent)
	remove()
	s.read("{table: items, owner: grid, enforce: true}")
	write("abcdefg", http.StatusBadRequest)
	for _, length := range []int{7, 9} {
		s.sql(fmt.Sprintf("ALTER TABLE items ALTER name TYPE varchar(%d)", length))
		awaitLength(length)
		write(strings.Repeat("a", length+1), http.StatusBadRequest)
	}
	remove()
}
