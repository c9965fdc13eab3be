package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Tag options store values as other ports, filters and sums understand them, and older entries stay readable.
func TestStoredForms(t *testing.T) {
	type before struct {
		ID    string          `grid:"id,key"`
		Ref   uuid.UUID       `grid:"ref"`
		Total decimal.Decimal `grid:"total"`
		Note  sql.NullString  `grid:"note"`
	}
	type invoice struct {
		ID    string              `grid:"id,key"`
		Ref   uuid.UUID           `grid:"ref,text"`
		Total decimal.Decimal     `grid:"total,number,ordered"`
		Note  sql.NullString      `grid:"note,nullable"`
		Rates []decimal.Decimal   `grid:"rates,text,omitempty"`
		Tax   decimal.NullDecimal `grid:"tax,number"`
		Paid  *halfHiddenMoney    `grid:"paid,json,omitempty"`
	}
	g, ctx := open(t, grid.Config{})
	ref, note := uuid.UUID{1}, sql.NullString{String: "n", Valid: true}
	spaceOf(ctx, t, g, "invoices", before{"old", ref, decimal.New(2025, -2), note})
	invoices := spaceOf(ctx, t, g, "invoices", invoice{ID: "nine", Total: decimal.New(9, 0)},
		invoice{"new", ref, decimal.New(1250, -2), note, []decimal.Decimal{decimal.New(1, -30)}, decimal.NullDecimal{}, &halfHiddenMoney{"EUR", 5}})
	want := `{"id":"new","ref":"` + ref.String() + `","tax":null,"note":"n","paid":"EUR 5","rates":["0.000000000000000000000000000001"],"total":12.5}`
	if _, got := getEntry(ctx, t, g, "invoices", "new"); got != want {
		t.Errorf("stored as\n%s, want\n%s", got, want)
	}
	finds := func(f grid.Filter, want string) {
		t.Helper()
		if got, err := keysOf(ctx, invoices, f, func(v invoice) string { return v.ID }); got != want || err != nil {
			t.Errorf("found %q, %v; want %q", got, err, want)
		}
	}
	finds(grid.Where("ref = ?", ref), "new old")
	wantError(t, invoices.Update(ctx, "old", func(*invoice) error { return nil }), nil)
	finds(grid.Where("total > 10"), "new old")
	finds(grid.Where("total between ? and ?", decimal.New(9, 0), decimal.New(125, -1)), "new nine")
	finds(grid.Template{"total": decimal.New(125, -1), "note": "n"}, "new")
	finds(grid.Where("note is null and ref prefix '00'"), "nine")
	if r, err := invoices.Aggregate(ctx, nil, grid.Sum("total"), grid.Max("total")); err != nil || fmt.Sprint(r.Rows[0].Values) != "[41.75 20.25]" {
		t.Errorf("%v, %v", r, err)
	}

	_, err := invoices.Write(ctx, invoice{ID: "long", Total: decimal.RequireFromString("0.12345678901234567891")})
	wantError(t, err, grid.ErrInvalid, `field "total"`, "option decimal")
	_, err = invoices.Change(ctx, "new", grid.Add("total", 0.1))
	wantError(t, err, grid.ErrWrongKind, `"total"`, "rounded")
	_, err = grid.OpenSpace[struct {
		ID  string    `grid:"id,key"`
		Ref uuid.UUID `grid:"ref,number"`
	}](ctx, g, "wrong")
	wantError(t, err, grid.ErrInvalid, "Ref", "does not apply")
}

// The option declare makes other writers keep to the struct's types, and strict refuses a field that it lacks.
func TestOptionsOfAStruct(t *testing.T) {
	type stock struct {
		_     struct{}        `grid:",declare,strict"`
		ID    string          `grid:"id,key"`
		Left  int             `grid:"left"`
		Price decimal.Decimal `grid:"price,number"`
		Place *struct {
			Row int `grid:"row"`
		} `grid:"place"`
	}
	g, ctx := open(t, grid.Config{})
	if _, err := g.CreateSpace(ctx, space.Definition{Name: "existing", Key: "id"}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"new", "existing"} {
		stocks := spaceOf(ctx, t, g, name, stock{ID: "a"})
		putEntry(ctx, t, g, name, "b", fromJSON(t, `{"left":"4","price":"1.50","place":{"row":2.0}}`), 0)
		if _, got := getEntry(ctx, t, g, name, "b"); got != `{"id":"b","left":4,"place":{"row":2},"price":1.5}` {
			t.Errorf("%s: %s", name, got)
		}
		_, err := g.Change(ctx, name, "b", grid.Set("left", "many"))
		wantError(t, err, grid.ErrInvalid, "left")
		_, err = stocks.Change(ctx, "a", grid.Add("lft", -1))
		wantError(t, err, grid.ErrInvalid, `"lft"`, "no such field")
		_, err = stocks.Change(ctx, "a", grid.Set("place.rw", 1))
		wantError(t, err, grid.ErrInvalid, `"place.rw"`)
	}
}

// Every way to read, edit and write keeps the lease and the newer fields, also when all contend for one entry.
func TestKeepLease(t *testing.T) {
	type counter struct {
		ID string `grid:"id,key"`
		N  int    `grid:"n"`
	}
	increment := func(s grid.TxSpace[counter], key string) error {
		c, err := s.Read(key)
		c.N++
		return errors.Join(err, s.WriteWith(c, grid.KeepLease()))
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		method := processingunit.Method[counter, bool]{Unit: "counters", Name: "increment"}
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("counters")
			counters := processingunit.Space[counter](u, "counters")
			method.Handle(u, func(_ context.Context, tx *grid.Tx, r counter) (bool, error) {
				return true, increment(counters.In(tx), r.ID)
			})
			return u
		})
		ctx, g := t.Context(), c.Dial()
		counters := spaceOf[counter](ctx, t, g, "counters")
		putEntry(ctx, t, g, "counters", "a", fromJSON(t, `{"n":0,"coupon":"c"}`), time.Hour)
		leased, _ := getEntry(ctx, t, g, "counters", "a")
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				wantError(t, counters.UpdateWith(ctx, "a", func(c *counter) error { c.N++; return nil }, grid.KeepLease()), nil)
			})
			wg.Go(func() {
				wantError(t, g.Transact(ctx, func(tx *grid.Tx) error { return increment(counters.In(tx), "a") }), nil)
			})
			wg.Go(func() {
				_, err := method.Call(ctx, g, counter{ID: "a"})
				wantError(t, err, nil)
			})
		}
		wg.Wait()
		if e, got := getEntry(ctx, t, g, "counters", "a"); got != `{"n":12,"id":"a","coupon":"c"}` || e.Deadline != leased.Deadline {
			t.Errorf("%s ends at %v, want %v", got, e.Deadline, leased.Deadline)
		}

		wantError(t, g.Transact(ctx, func(tx *grid.Tx) error {
			s := counters.In(tx)
			return errors.Join(s.WriteWith(counter{ID: "a"}, grid.KeepLease()), s.WriteWith(counter{ID: "new"}, grid.KeepLease(), grid.WithLease(time.Hour)))
		}), nil)
		_, err := counters.Write(ctx, counter{ID: "a"}, grid.KeepLease())
		wantError(t, err, nil)
		kept, _ := getEntry(ctx, t, g, "counters", "a")
		if created, _ := getEntry(ctx, t, g, "counters", "new"); kept.Deadline != leased.Deadline || created.Deadline == space.Never {
			t.Errorf("without a read the leases end at %v and %v", kept.Deadline, created.Deadline)
		}
		wantError(t, counters.Update(ctx, "a", func(*counter) error { return nil }), nil)
		if e, _ := getEntry(ctx, t, g, "counters", "a"); e.Deadline != space.Never {
			t.Errorf("without the option the lease ends at %v", e.Deadline)
		}
		wantError(t, counters.UpdateWith(ctx, "a", func(*counter) error { return nil }, grid.IfAbsent()), grid.ErrInvalid)
	})
}
