package integration_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/apd/v3"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

type decimalPurse struct {
	ID     string              `grid:"id,key"`
	Free   decimal.Decimal     `grid:"free,decimal=20:2,ordered"`
	Rate   *apd.Decimal        `grid:"rate,decimal,index"`
	Limit  decimal.NullDecimal `grid:"limit,decimal=6:2"`
	Detail struct {
		Fee string `grid:"fee,decimal=4:2"`
	} `grid:"detail"`
}

func amount(text string) decimal.Decimal { return decimal.RequireFromString(text) }

func newPurse(id, free string) decimalPurse {
	p := decimalPurse{ID: id, Free: amount(free), Rate: apd.New(15, -1)}
	p.Detail.Fee = "0.5"
	return p
}

func purseIDs(t *testing.T, page grid.Page[decimalPurse], err error) (ids string) {
	t.Helper()
	must(t, err)
	for _, p := range page.Values {
		ids += p.ID
	}
	return ids
}

func wantRefusal(t *testing.T, err, kind error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !errors.Is(err, kind) || !strings.Contains(err.Error(), part) {
			t.Errorf("%v, want %v with %q", err, kind, part)
		}
	}
}

// Decimals of Go are exact in writes, conditions, additions, transactions, orders, aggregates and views.
func TestDecimals(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		purses, err := grid.OpenSpace[decimalPurse](ctx, g, "purses")
		must(t, err)
		view, err := grid.OpenView[decimalPurse](ctx, c.Member(1), "purses", grid.ViewOptions{Where: grid.Where("free < 50")})
		must(t, err)
		defer view.Close()
		for id, free := range map[string]string{"a": "0.1", "b": "9", "c": "103.95", "d": "123456789012345678.91"} {
			_, err := purses.Write(ctx, newPurse(id, free))
			must(t, err)
		}
		_, err = purses.Change(ctx, "a", grid.If("free + ? <= ?", amount("0.2"), amount("0.3")), grid.Add("free", 0.2), grid.Set("limit", amount("7")))
		must(t, err)
		must(t, g.Transact(ctx, func(tx *grid.Tx) error {
			richest, err := purses.In(tx).Query(grid.Where("free > ?", amount("123456789012345678.90")))
			if err != nil || len(richest) != 1 {
				return errors.Join(err, fmt.Errorf("the richest are %v", richest))
			}
			_, taken := purses.In(tx).Change("d", grid.AddDecimal("free", amount("-0.01")).Min(0))
			_, given := purses.In(tx).Change("b", grid.AddDecimal("free", apd.New(1, -2)))
			_, refused := purses.In(tx).Change("a", grid.AddDecimal("free", "-0.31").Min(decimal.Zero))
			wantRefusal(t, refused, grid.ErrRange, `"a"`, "free")
			return errors.Join(taken, given)
		}))
		for _, f := range []grid.Filter{
			grid.Template{"free": amount("123456789012345678.9"), "rate": "1.500"}, grid.Where("free in ?", []decimal.Decimal{amount("1"), amount("123456789012345678.9")}),
		} {
			untyped, err := g.Count(ctx, "purses", f)
			if n, typed := purses.Count(ctx, f); n != 1 || untyped != 1 || errors.Join(err, typed) != nil {
				t.Errorf("%v matches %d and %d: %v, %v", f, n, untyped, typed, err)
			}
		}
		_, err = purses.Write(ctx, newPurse("a", "0.001"))
		wantRefusal(t, err, grid.ErrInvalid, `"a"`, "free", "rounded")
		_, err = purses.Change(ctx, "a", grid.Add("detail.fee", 100))
		wantRefusal(t, err, grid.ErrRange, `"a"`, "detail.fee")
		_, err = purses.Change(ctx, "a", grid.AddDecimal("count", 1))
		wantRefusal(t, err, grid.ErrInvalid, "--field count:decimal")

		a, err := g.ReadMatch(ctx, "purses", grid.Template{"id": "a"}, grid.ReadOptions{})
		must(t, err)
		want, err := grid.FieldsOf(map[string]any{"id": "a", "free": "0.30", "rate": "1.5", "limit": "7.00", "detail": map[string]any{"fee": "0.50"}})
		if err != nil || !bytes.Equal(a[0].Value, want) {
			t.Errorf("a is %q, want %q (%v)", a[0].Value, want, err)
		}
		for _, consistent := range []bool{false, true} {
			first, err := purses.QueryPage(ctx, nil, grid.QueryOptions{OrderBy: "-free", Limit: 2, Consistent: consistent})
			ids := purseIDs(t, first, err)
			second, err := purses.QueryPage(ctx, nil, grid.QueryOptions{OrderBy: "-free", After: first.Next, Consistent: consistent})
			if ids += purseIDs(t, second, err); ids != "dcba" {
				t.Errorf("the order is %s", ids)
			}
		}
		for _, level := range []grid.Aggregation{grid.Nearest(), grid.Consistent()} {
			must(t, view.Sync(ctx))
			r, err := view.Space().Aggregate(ctx, nil, grid.GroupBy("rate"), grid.Sum("free"), grid.Max("free"), grid.Having("sum_free > ?", amount("99")), level)
			must(t, err)
			if got := fmt.Sprint(r.Rows[0].Groups, r.Rows[0].Values); got != "[1.5] [123456789012345792.16 123456789012345678.90]" {
				t.Errorf("the aggregate is %s", got)
			}
		}
		page, err := view.QueryPage(ctx, grid.Where("free > 0.25"), grid.QueryOptions{OrderBy: "-free"})
		if ids := purseIDs(t, page, err); ids != "ba" {
			t.Errorf("the view has %s", ids)
		}
	})
}

// Concurrent additions to an eventual space are exact, before and after they are committed.
func TestDecimalsInAnEventualSpace(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		var spaces []*grid.Eventual[decimalPurse]
		for _, g := range []*grid.Grid{c.Member(0), c.Member(1), c.Dial()} {
			e, err := grid.OpenEventual[decimalPurse](ctx, g, "purses")
			must(t, err)
			defer e.Close()
			must(t, e.Change(ctx, "a", grid.Add("free", 0.1), grid.OrCreate()))
			must(t, e.Change(ctx, "a", grid.AddDecimal("free", float32(0.2))))
			if n, err := e.Count(ctx, grid.Where("free in (0.3, 0.4, 0.6, 0.7, 0.9)")); n != 1 || err != nil {
				t.Errorf("the pending sum matches %d times, %v", n, err)
			}
			wantRefusal(t, e.Change(ctx, "a", grid.Add("limit", 10000)), grid.ErrRange, `"a"`, "limit")
			spaces = append(spaces, e)
		}
		for _, e := range append(spaces, spaces[0]) {
			must(t, e.Sync(ctx))
		}
		if r, err := spaces[0].Aggregate(ctx, nil, grid.Sum("free")); err != nil || r.Rows[0].Values[0] != "0.90" {
			t.Errorf("the sum is %v, %v", r, err)
		}
		_, err := c.Member(0).AlterSpace(ctx, "purses", grid.Alteration{AddFields: []space.Field{{Path: "free", Type: predicate.Decimal, Precision: 20, Scale: 3}}})
		must(t, err)
		must(t, spaces[0].Change(ctx, "a", grid.AddDecimal("free", "0.001"))) // the view has been opened at the old scale
	})
}

// A program that has a float or a string in a field goes on working when the field becomes a decimal.
// Until then it is warned of numbers in text.
func TestDeclaringADecimalUnderAProgram(t *testing.T) {
	type asFloat struct {
		ID    string  `grid:"id,key"`
		Price float64 `grid:"price,ordered"`
	}
	type asText struct {
		ID    string `grid:"id,key"`
		Price string `grid:"price"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		floats, err := grid.OpenSpace[asFloat](ctx, g, "prices")
		must(t, err)
		texts, err := grid.OpenSpace[asText](ctx, g, "prices")
		must(t, err)
		for id, price := range map[string]string{"a": "103.95", "b": "4.95"} {
			_, err := texts.Write(ctx, asText{id, price})
			must(t, err)
		}
		before, err := texts.QueryPage(ctx, nil, grid.QueryOptions{OrderBy: "price", Limit: 1})
		must(t, err)
		for f, want := range map[string]bool{"price < 50": true, "price = 4.95": true, "price = '4.95'": false, "id < 'b'": false, "decimal(price) < 50": false} {
			if got := g.QueryWarning(ctx, "prices", grid.Where(f)); strings.Contains(got, "--field price:decimal") != want {
				t.Errorf("the warning for %s is %q", f, got)
			}
		}
		_, err = c.Member(0).AlterSpace(ctx, "prices", grid.Alteration{AddFields: []space.Field{{Path: "price", Type: predicate.Decimal, Precision: 6, Scale: 2}}})
		must(t, err)
		time.Sleep(5 * time.Second) // of the virtual clock, for the client to hear of it
		_, err = floats.Write(ctx, asFloat{"c", 20.5})
		must(t, err)
		page, err := floats.QueryPage(ctx, grid.Where("price < 50 and id <> 'x'"), grid.QueryOptions{OrderBy: "-price"})
		if got := fmt.Sprint(page.Values); err != nil || got != "[{c 20.5} {b 4.95}]" {
			t.Errorf("as floats: %s, %v", got, err)
		}
		if got, err := texts.ReadMatch(ctx, grid.Template{"price": "20.50"}, grid.ReadOptions{}); err != nil || got.Price != "20.50" {
			t.Errorf("as text: %v, %v", got, err)
		}
		_, err = texts.QueryPage(ctx, nil, grid.QueryOptions{OrderBy: "price", After: before.Next})
		wantRefusal(t, err, grid.ErrInvalid, "cursor")
		if got := g.QueryWarning(ctx, "prices", grid.Where("price < 50"), "price"); got != "" {
			t.Errorf("the warning stays: %s", got)
		}
	})
}

// A tag that cannot hold, or that contradicts the space, is refused.
func TestDecimalTagsAreChecked(t *testing.T) {
	type ofFloat struct {
		ID    string  `grid:"id,key"`
		Price float64 `grid:"price,decimal"`
	}
	type tooPrecise struct {
		ID    string `grid:"id,key"`
		Price string `grid:"price,decimal=39:2"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		_, err := grid.OpenSpace[ofFloat](ctx, g, "a")
		wantRefusal(t, err, grid.ErrInvalid, "does not apply to float64")
		_, err = grid.OpenSpace[tooPrecise](ctx, g, "a")
		wantRefusal(t, err, grid.ErrInvalid, "decimal=12:2")
		_, err = g.CreateSpace(ctx, space.Definition{Name: "b", Shape: space.ShapeFields, Fields: []space.Field{{Path: "free", Type: predicate.Number}}})
		must(t, err)
		_, err = grid.OpenSpace[decimalPurse](ctx, g, "b")
		wantRefusal(t, err, grid.ErrSpaceConflict, "--field 'free:decimal(20,2)' --rewrite")
	})
}
