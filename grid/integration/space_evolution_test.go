package integration_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

func mustOpen[T any](t *testing.T, g *grid.Grid, name string, values ...T) *grid.Space[T] {
	t.Helper()
	s, err := grid.OpenSpace[T](t.Context(), g, name)
	for i := 0; i < len(values) && err == nil; i++ {
		_, err = s.Write(t.Context(), values[i])
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Filters, templates and preconditions on a field with the option orzero agree with Read about entries
// that lack it. Without the option they keep skipping those entries.
func TestOrZeroFindsOlderEntries(t *testing.T) {
	type before struct {
		ID string `grid:"id,key"`
	}
	type after struct {
		ID       string    `grid:"id,key"`
		Archived bool      `grid:"archived,orzero,index"`
		Email    string    `grid:"email,orzero"`
		Seen     time.Time `grid:"seen,orzero"`
		Plain    bool      `grid:"plain"`
	}
	g, ctx := open(t, grid.Config{Partitions: 2})
	mustOpen(t, g, "users", before{"old"})
	users := mustOpen(t, g, "users", after{ID: "zero"}, after{ID: "set", Archived: true, Email: "x", Seen: time.Now().Add(time.Hour)})
	for i, c := range []struct {
		filter grid.Filter
		want   int64
	}{
		{grid.Where("not archived"), 2},
		{grid.Template{"archived": false, "email": ""}, 2},
		{grid.Template{"archived": true}, 1},
		{grid.Where("seen < ?", time.Now()), 2},
		{grid.Where("email is null"), 1},
		{grid.Where("not plain"), 2},
		{nil, 3},
	} {
		if n, err := users.Count(ctx, c.filter); n != c.want || err != nil {
			t.Errorf("filter %d: %d, %v; want %d", i, n, err, c.want)
		}
	}
	if _, err := users.Change(ctx, "old", grid.If("email = ''"), grid.Set("email", "y")); err != nil {
		t.Error(err)
	}
	type list struct {
		ID   string   `grid:"id,key"`
		Tags []string `grid:"tags,orzero"`
	}
	if _, err := grid.OpenSpace[list](ctx, g, "users"); !errors.Is(err, grid.ErrInvalid) {
		t.Errorf("orzero on a slice: %v", err)
	}
}

// A typed space finds parts of texts and elements of lists, and says what to write for the forms that cannot.
func TestTypedFiltersOnTextAndLists(t *testing.T) {
	type line struct {
		SKU string `grid:"sku"`
	}
	type cart struct {
		ID    string `grid:"id,key"`
		Note  string `grid:"note"`
		Items []line `grid:"items"`
		Day   int    `grid:"day,orzero"` // so that filters are rewritten
	}
	g, ctx := open(t, grid.Config{Partitions: 2})
	carts := mustOpen(t, g, "carts", cart{ID: "a", Note: "hello World", Items: []line{{"b"}}}, cart{ID: "b"})
	for where, want := range map[string]string{
		"note contains 'World'": "like '%part%'", "items.sku = 'b'": "any(list", `items."0".sku = 'b'`: "any(list",
	} {
		if _, err := carts.Count(ctx, grid.Where(where)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", where, err)
		}
	}
	if c, err := carts.TakeMatch(ctx, grid.Where("note ilike ? and any(items, sku = ?)", "%world%", "b")); c.ID != "a" || err != nil {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := g.CreateSpace(ctx, space.Definition{Name: "n", Key: "id", Fields: []space.Field{{Path: "n"}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := g.Count(ctx, "n", grid.Where("id = 'a'")); err != nil {
		t.Errorf("the key field of a space that declares others: %v", err)
	}
}

// With RenewLease an entry expires after its last change, in a transaction too, and a refused change
// renews nothing. An altered default lease applies to later writes only.
func TestLeasesFollowChangesAndAlterations(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		scores := mustOpen(t, g, "scores", rankedScore{ID: "before"})
		expect := func(when string, want int64) {
			t.Helper()
			if n, err := scores.Count(ctx, grid.Where("points >= 0 or visits > 0")); n != want || err != nil {
				t.Errorf("%s: %d entries, %v; want %d", when, n, err, want)
			}
		}
		parts := []grid.ChangePart{grid.OrCreate(), grid.RenewLease(time.Second), grid.Add("visits", 1)}
		for visits := 1; visits <= 3; visits++ {
			changed, err := scores.Change(ctx, "plain", parts...)
			_, version, _ := scores.ReadVersion(ctx, "plain")
			if err != nil || changed.Value.Visits != visits || changed.Version != version {
				t.Fatalf("%+v, %v; the version is %d", changed, err, version)
			}
			if err := g.Transact(ctx, func(tx *grid.Tx) error { return second(scores.In(tx).Change("tx", parts...)) }); err != nil {
				t.Fatal(err)
			}
			time.Sleep(700 * time.Millisecond)
			expect("renewed", 3)
		}
		if _, err := scores.Change(ctx, "plain", grid.RenewLease(time.Hour), grid.Add("visits", 1).Max(0)); !errors.Is(err, grid.ErrRange) {
			t.Error(err)
		}
		if _, err := scores.ChangeMatch(ctx, nil, 1, parts[1:]...); !errors.Is(err, grid.ErrInvalid) {
			t.Error(err)
		}
		if def, err := g.AlterSpace(ctx, "scores", grid.Alteration{Lease: new(time.Second)}); err != nil || def.Lease != time.Second {
			t.Fatalf("%+v, %v", def, err)
		}
		time.Sleep(time.Second)
		mustOpen(t, g, "scores", rankedScore{ID: "after"})
		expect("altered", 2)
		time.Sleep(2 * time.Second)
		expect("expired", 1)
	})
}

// An array of bytes is a key, and a key without its routing value is not found with a hint.
func TestKeysThatUsedToPuzzle(t *testing.T) {
	type blob struct {
		ID [16]byte `grid:"id,key"`
		N  int      `grid:"n"`
	}
	type routed struct {
		ID   string `grid:"id,key"`
		User string `grid:"user,routing"`
	}
	g, ctx := open(t, grid.Config{Partitions: 2})
	blobs := mustOpen(t, g, "blobs", blob{ID: [16]byte{0xff, 1}, N: 1})
	for id, want := range map[[16]byte]int{{0xff, 1}: 2, {'a'}: 1} {
		if c, err := blobs.Change(ctx, id, grid.OrCreate(), grid.Add("n", 1)); err != nil || c.Value != (blob{id, want}) {
			t.Errorf("%+v, %v", c, err)
		}
	}
	_, err := mustOpen(t, g, "routed", routed{"a", "ada"}).Read(ctx, "a")
	if !errors.Is(err, grid.ErrNotFound) || !strings.Contains(err.Error(), "RoutedKey") {
		t.Error(err)
	}
}

// Every method of a space that is not open yet says so, instead of dereferencing nil.
func TestASpaceThatIsNotOpen(t *testing.T) {
	s, view := new(grid.Space[rankedScore]), new(grid.View[rankedScore])
	for _, err := range []error{second(view.Read(t.Context(), "key")), second(view.Count(t.Context(), nil))} {
		if !strings.Contains(fmt.Sprint(err), "is not open") {
			t.Errorf("a view: %v", err)
		}
	}
	for _, receiver := range []reflect.Value{reflect.ValueOf(s), reflect.ValueOf(s.In(nil))} {
		for method, call := range receiver.Methods() {
			if method.Name == "In" || method.Name == "Definition" {
				continue
			}
			var args []reflect.Value
			for in := range call.Type().Ins() {
				switch {
				case in == reflect.TypeFor[context.Context]():
					args = append(args, reflect.ValueOf(t.Context()))
				case in == reflect.TypeFor[any]():
					args = append(args, reflect.ValueOf("key"))
				case in.Kind() != reflect.Slice:
					args = append(args, reflect.Zero(in))
				}
			}
			results := call.Call(args)
			err := results[len(results)-1]
			if err.Kind() == reflect.Func {
				for _, yielded := range results[0].Seq2() {
					err = yielded
				}
			}
			if !strings.Contains(fmt.Sprint(err.Interface()), "is not open") {
				t.Errorf("%s: %v", method.Name, err)
			}
		}
	}
}
