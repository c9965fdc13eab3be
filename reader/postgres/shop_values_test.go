package postgres_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"net/netip"
	"testing"
	"time"
	stduuid "uuid"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const peopleSchema = `CREATE TABLE people (id int PRIMARY KEY, n int, note text, gone timestamptz, born date, ok bool, price numeric(6,2),
	exact numeric, ref uuid, addr inet, maybe text, doc jsonb, raw jsonb, tags text[], rank int DEFAULT 7);`

type person struct {
	ID    int             `grid:"id,key"`
	N     int             `grid:"n"`
	Note  string          `grid:"note"`
	Gone  time.Time       `grid:"gone"`
	Born  time.Time       `grid:"born"`
	OK    bool            `grid:"ok,omitempty"`
	Price string          `grid:"price"`
	Exact decimal.Decimal `grid:"exact,decimal"`
	Ref   uuid.UUID       `grid:"ref"`
	Addr  netip.Addr      `grid:"addr"`
	Maybe sql.NullString  `grid:"maybe"`
	Doc   struct {
		A string `grid:"a"`
		B int    `grid:"b"`
	} `grid:"doc"`
	Raw  json.RawMessage `grid:"raw"`
	Tags []string        `grid:"tags"`
	Rank int             `grid:"rank"`
}

type personKey struct {
	ID int `grid:"id,key"`
}

// Every read-modify-write leaves the columns that the program has not changed as they were.
func TestUnchangedColumnsStay(t *testing.T) {
	t.Parallel()
	s := newShop(t, peopleSchema+`INSERT INTO people (id, n, rank) VALUES (1, 0, NULL);
		INSERT INTO people VALUES (2, 0, '', now(), '2024-02-29', false, 1.50, 1.500, gen_random_uuid(), '10.0.0.1', 'm', '{"a":null}', '{"x":[1]}', '{a,NULL}', 1);
		INSERT INTO people (id, n, born) VALUES (3, 0, 'infinity')`)
	s.read("{table: people, owner: grid}")
	s.http("PUT", "people/entries/4", `{"n":0}`) // its other fields are absent
	s.wantInTable("SELECT rank FROM people WHERE id = 4", "7")
	const others = "SELECT string_agg((to_jsonb(p) - 'n')::text, ',' ORDER BY id) FROM people p"
	before := s.sql(others)

	u := processingunit.New("people")
	people := processingunit.Space[person](u, "people")
	count := func(tx *grid.Tx, id int) error {
		p, err := people.In(tx).Read(id)
		if p.N++; err != nil {
			return err
		}
		return people.In(tx).Write(p)
	}
	method := processingunit.Method[personKey, int]{Unit: "people", Name: "count"}
	method.Handle(u, func(_ context.Context, tx *grid.Tx, k personKey) (int, error) { return 0, count(tx, k.ID) })
	s.must(u.Deploy(s.bounded(), s.g))
	for id := 1; id <= 4; id++ {
		_, called := method.Call(s.bounded(), s.g, personKey{id})
		for _, err := range []error{
			called,
			people.Update(s.bounded(), id, func(p *person) error { p.N++; return nil }),
			s.g.Transact(s.bounded(), func(tx *grid.Tx) error { return count(tx, id) }),
		} {
			if err != nil {
				t.Errorf("row %d: %v", id, err)
			}
		}
	}
	s.wantInTable("SELECT sum(n) FROM people", "12")
	s.wantInTable(others, before)
}

// A changed value keeps the form that its column gave it.
func TestChangedColumnsKeepTheirForm(t *testing.T) {
	t.Parallel()
	s := newShop(t, peopleSchema+`INSERT INTO people (id, born, ref, maybe, doc, raw) VALUES (1, '2024-02-29', gen_random_uuid(), 'm', '{"a":null}', '{}')`)
	s.read("{table: people, owner: grid}")
	s.must(spaceOf[person](s, "people").Update(s.bounded(), 1, func(p *person) error {
		p.Born, p.Ref, p.Maybe.String, p.Doc.B, p.Raw = p.Born.AddDate(0, 0, 1), uuid.Max, "n", 2, []byte(`{"y":1}`)
		return nil
	}))
	s.wantInTable("SELECT concat_ws(' ', born, ref, maybe, doc, raw) FROM people", `2024-03-01 ffffffff-ffff-ffff-ffff-ffffffffffff n {"a": null, "b": 2} {"y": 1}`)
	_, entry := s.http("GET", "people/entries/1", "")
	s.mentions(entry, `"born":"2024-03-01"`)
}

// The standard library's UUID, which has no binary form, is drawn, stored, found and read like any other.
func TestStandardUUIDs(t *testing.T) {
	t.Parallel()
	type ticket struct {
		ID    stduuid.UUID `grid:"id,key,auto"`
		Buyer stduuid.UUID `grid:"buyer"`
	}
	s := newShop(t, `CREATE TABLE tickets (id uuid PRIMARY KEY, buyer uuid)`)
	s.read("{table: tickets, owner: grid}")
	tickets, in := spaceOf[ticket](s, "tickets"), ticket{Buyer: stduuid.NewV7()}
	_, err := tickets.Insert(s.bounded(), &in)
	s.must(err)

	s.wantInTable("SELECT concat_ws(' ', id, buyer) FROM tickets", in.ID.String()+" "+in.Buyer.String())
	if out, err := tickets.Read(s.bounded(), in.ID); out != in || in.ID == stduuid.Nil() || err != nil {
		t.Errorf("%v is read as %v, %v", in, out, err)
	}
	if n, err := tickets.Count(s.bounded(), grid.Where("buyer = ?", in.Buyer)); n != 1 || err != nil {
		t.Errorf("a filter counts %d, %v", n, err)
	}
}

// With the tag option date, new values, mutations and filters are dates too, whatever the zone of a time.
func TestDateOption(t *testing.T) {
	t.Parallel()
	type birthday struct {
		ID   int       `grid:"id,key"`
		Born time.Time `grid:"born,date"`
	}
	s := newShop(t, peopleSchema+`INSERT INTO people (id, born) VALUES (1, '2024-02-29')`)
	s.read("{table: people, owner: grid}")
	days, day := spaceOf[birthday](s, "people"), time.Date(2024, 3, 1, 0, 0, 0, 0, time.FixedZone("east", 9*3600))
	for _, b := range []birthday{{2, day}, {3, time.Time{}}, {4, time.Time{}}} {
		_, err := days.Write(s.bounded(), b)
		s.must(err)
	}
	_, err := days.Change(s.bounded(), 4, grid.Set("born", day))
	s.must(err)
	s.wantInTable("SELECT array_agg(born ORDER BY id) FROM people", "{2024-02-29,2024-03-01,NULL,2024-03-01}")
	for i, f := range []grid.Filter{
		grid.Where("born = ?", day), grid.Where("born >= ?", day), grid.Where("born in ?", []time.Time{day}), grid.Template{"born": day},
		grid.Where("born > ?", day.UTC()),
	} {
		if n, err := days.Count(s.bounded(), f); n != 2 || err != nil {
			t.Errorf("filter %d counts %d, %v", i, n, err)
		}
	}
}

// A null is read as zero, and is not written back as zero.
func TestNullsStay(t *testing.T) {
	t.Parallel()
	type counter struct {
		ID   int       `grid:"id,key"`
		N    int       `grid:"n"`
		Note string    `grid:"note"`
		Gone time.Time `grid:"gone"`
	}
	s := newShop(t, peopleSchema+"INSERT INTO people (id) VALUES (1)")
	s.read("{table: people, owner: grid}")
	s.must(spaceOf[counter](s, "people").Update(s.bounded(), 1, func(c *counter) error { c.N++; return nil }))
	s.wantInTable("SELECT (n, note, gone) FROM people", "(1,,)")
}
