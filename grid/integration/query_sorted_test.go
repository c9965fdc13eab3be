package integration_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

var largestSorted = flag.Int("sorted.entries", 100_000, "entries in the larger space of BenchmarkNewest20")

type rankedScore struct {
	ID     string `grid:"id,key"`
	Points int    `grid:"points,ordered"`
	Visits int    `grid:"visits"`
}

// scoreIDs returns the keys of all pages.
func scoreIDs(t *testing.T, o grid.QueryOptions, query func(context.Context, grid.Filter, grid.QueryOptions) (grid.Page[rankedScore], error)) (ids []string) {
	t.Helper()
	for more := true; more && len(ids) < 1000; more = o.After != "" {
		page, err := query(t.Context(), nil, o)
		if err != nil {
			t.Fatalf("%+v: %v", o, err)
		}
		for _, s := range page.Values {
			ids = append(ids, s.ID)
		}
		o.After = page.Next
	}
	return ids
}

// Pages repeat and skip no entry whose sort value stays, while other entries come, go and move, each page
// is asked of another member or client, and a leader dies halfway.
func TestPagesUnderConcurrentWrites(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, victim := t.Context(), c.Leader("stable0")
		var handles []*grid.Space[rankedScore]
		for _, g := range []*grid.Grid{c.Member((victim + 1) % 3), c.Member((victim + 2) % 3), c.Dial()} {
			scores, err := grid.OpenSpace[rankedScore](ctx, g, "scores")
			if err != nil {
				t.Fatal(err)
			}
			handles = append(handles, scores)
		}
		const stable = 60
		for i := range stable {
			if _, err := handles[0].Write(ctx, rankedScore{ID: fmt.Sprint("stable", i), Points: i % 6}); err != nil {
				t.Fatal(err)
			}
		}
		seen := map[string]int{}
		o, last := grid.QueryOptions{OrderBy: "-points", Limit: 7}, 6
		for n := 0; n == 0 || o.After != "" && n < 100; n++ {
			if n == 4 {
				c.Kill(victim)
			}
			var writers sync.WaitGroup
			for w, scores := range handles {
				writers.Go(func() {
					id := fmt.Sprint("moving", w, rand.N(5))
					_, written := scores.Write(ctx, rankedScore{ID: id, Points: rand.N(6)})
					_, deleted := scores.Delete(ctx, fmt.Sprint("moving", w, rand.N(5)))
					_, changed := scores.Change(ctx, fmt.Sprint("stable", rand.N(stable)), grid.Add("visits", 1))
					if err := errors.Join(written, deleted, changed); err != nil {
						t.Error(err)
					}
				})
			}
			page, err := handles[n%3].QueryPage(ctx, nil, o)
			if writers.Wait(); err != nil {
				t.Fatal(err)
			}
			for _, s := range page.Values {
				if seen[s.ID]++; s.Points > last {
					t.Errorf("%+v follows %d points", s, last)
				}
				last = s.Points
			}
			o.After = page.Next
		}
		for i := range stable {
			if id := fmt.Sprint("stable", i); seen[id] != 1 {
				t.Errorf("%s was on %d pages", id, seen[id])
			}
		}
	}, groupstest.PerMember)
}

// Leaders, replicas, snapshots, views and iterators give one order and leave out expired entries. An
// eventual space includes its pending writes.
func TestEverySourceHasTheSameOrder(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		view, err := grid.OpenView[rankedScore](ctx, g, "scores", grid.ViewOptions{})
		if err != nil {
			t.Fatal(err)
		}
		scores := view.Space()
		for i := range 20 {
			if _, err := scores.Write(ctx, rankedScore{ID: fmt.Sprint(i), Points: i % 4}, grid.WithLease(time.Duration(i/19)*time.Millisecond)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Millisecond)
		want := scoreIDs(t, grid.QueryOptions{OrderBy: "points"}, scores.QueryPage)
		if len(want) != 19 {
			t.Fatal(want)
		}
		slices.Reverse(want)
		time.Sleep(time.Second)
		for _, o := range []grid.QueryOptions{{}, {Local: true}, {Consistent: true}, {Archive: true}} {
			o.OrderBy, o.Limit = "-points", 6
			if got := scoreIDs(t, o, scores.QueryPage); !slices.Equal(got, want) {
				t.Errorf("%+v: %v, want %v", o, got, want)
			}
			var got []string
			o.Limit = 0
			for s, err := range scores.QueryWith(ctx, nil, o) {
				got = append(got, s.ID+strings.TrimPrefix(fmt.Sprint(err), "<nil>"))
			}
			if !slices.Equal(got, want) {
				t.Errorf("iterating with %+v: %v, want %v", o, got, want)
			}
		}
		if got := scoreIDs(t, grid.QueryOptions{OrderBy: "-points", Limit: 6}, view.QueryPage); !slices.Equal(got, want) {
			t.Errorf("the view has %v, want %v", got, want)
		}

		live, err := grid.OpenEventual[rankedScore](ctx, g, "live")
		if err != nil {
			t.Fatal(err)
		}
		for i, id := range []string{"c", "b", "a"} {
			if err := live.Write(ctx, rankedScore{ID: id, Points: -i}); err != nil {
				t.Fatal(err)
			}
		}
		if got := scoreIDs(t, grid.QueryOptions{OrderBy: "points", Limit: 2}, live.QueryPage); !slices.Equal(got, []string{"a", "b", "c"}) {
			t.Errorf("the eventual space has %v", got)
		}
	})
}

// An order or a cursor that cannot work is refused with what to do.
func TestSortedQueriesSayWhatIsWrong(t *testing.T) {
	type bill struct {
		ID    int             `grid:"id,key"`
		User  string          `grid:"user"`
		Total decimal.Decimal `grid:"total"`
		Day   int             `grid:"day"`
	}
	g, ctx := open(t, grid.Config{Partitions: 1})
	_, created := g.CreateSpace(ctx, space.Definition{Name: "bills", Shape: space.ShapeFields, Key: "id", ScanLimit: 5})
	bills, err := grid.OpenSpace[bill](ctx, g, "bills")
	for i := 0; i < 10 && err == nil; i++ {
		_, err = bills.Write(ctx, bill{ID: i, User: "ada", Day: i})
	}
	if err := cmp.Or(created, err); err != nil {
		t.Fatal(err)
	}
	first, err := bills.QueryPage(ctx, nil, grid.QueryOptions{OrderBy: "day", Limit: 1, AllowScan: true})
	if err != nil {
		t.Fatal(err)
	}
	for want, o := range map[string]grid.QueryOptions{
		"space alter bills --ordered user,day": {OrderBy: "-day", Limit: 1},
		"no field dya":                         {OrderBy: "dya"},
		"-price sorts in descending order":     {OrderBy: "day DESC"},
		"the tag option number":                {OrderBy: "total"},
		`with the order "-day"`:                {OrderBy: "-day", After: first.Next},
		"pass it unchanged":                    {OrderBy: "day", After: first.Next[1:]},
	} {
		if _, err := bills.QueryPage(ctx, grid.Template{"user": "ada"}, o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v, want %s", o, err, want)
		}
	}
}

// BenchmarkNewest20 reads the newest 20 entries of all users and of one, in a space of 50,000 entries and
// in one of -sorted.entries.
func BenchmarkNewest20(b *testing.B) {
	type purchase struct {
		ID   int       `grid:"id,key"`
		User int       `grid:"user,routing,index=recent:1"`
		At   time.Time `grid:"at,ordered,index=recent:2,ordered"`
	}
	ctx := b.Context()
	g, err := grid.Open(ctx, grid.Config{})
	if err != nil {
		b.Fatal(err)
	}
	defer g.Close()
	purchases, err := grid.OpenSpace[purchase](ctx, g, "purchases")
	if err != nil {
		b.Fatal(err)
	}
	written := 0
	for _, size := range []int{50_000, *largestSorted} {
		for ; written < size; written++ {
			if _, err := purchases.Write(ctx, purchase{ID: written, User: written % 1000, At: time.Unix(int64(written), 0)}); err != nil {
				b.Fatal(err)
			}
		}
		for _, f := range []grid.Template{nil, {"user": 999}} {
			b.Run(fmt.Sprintf("entries=%d/filtered=%t", size, f != nil), func(b *testing.B) {
				for b.Loop() {
					page, err := purchases.QueryPage(ctx, f, grid.QueryOptions{OrderBy: "-at", Limit: 20})
					if err != nil || len(page.Values) != 20 || f == nil && page.Values[0].ID != size-1 {
						b.Fatal(page, err)
					}
				}
			})
		}
	}
}
