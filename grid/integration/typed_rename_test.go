package integration_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Four versions of one struct.
type (
	firstHold struct {
		_     struct{} `check:"seats >= 0"`
		ID    int      `grid:"id,key"`
		Buyer string   `grid:"buyer,index"`
		Seats int      `grid:"seats,ordered"`
	}
	renamedHold struct {
		_     struct{} `check:"tickets >= 0"`
		ID    int      `grid:"no,key,was=id"`
		Buyer string   `grid:"customer,index,was=buyer"`
		Seats int      `grid:"tickets,ordered,was=seats"`
	}
	finishedHold struct {
		_     struct{} `grid:",strict"`
		ID    int      `grid:"no,key"`
		Buyer string   `grid:"customer,index"`
		Seats int      `grid:"tickets,ordered"`
	}
	twiceRenamedHold struct {
		_     struct{} `grid:",strict"`
		ID    int      `grid:"no,key"`
		Buyer string   `grid:"client,index,was=customer"`
		Seats int      `grid:"tickets,ordered"`
	}
)

type anyHold interface {
	firstHold | renamedHold | finishedHold | twiceRenamedHold
}

// exercise adds the entry id, and checks that all kinds of calls see every entry with its values, by a version's own names.
func exercise[T anyHold](t *testing.T, g *grid.Grid, id int, buyer, seats string) {
	t.Helper()
	ctx := t.Context()
	holds := mustGet(grid.OpenSpace[T](ctx, g, "holds"))
	mustGet(holds.Write(ctx, T(firstHold{ID: id, Buyer: "ann", Seats: id - 3})))
	expect(t, "an update", holds.Update(ctx, id, func(h *T) error {
		v := firstHold(*h)
		v.Seats++
		*h = T(v)
		return nil
	}), nil)
	mustGet(holds.Change(ctx, id, grid.If(buyer+" = 'ann'"), grid.Add(seats, 1)))
	mustGet(g.Change(ctx, "holds", id, grid.If(buyer+" = 'ann'"), grid.Add(seats, 1)))
	var want []int
	for n := id; n >= 10; n-- {
		want = append(want, n)
	}
	same := func(what string, values []T) {
		t.Helper()
		var got []int
		for _, v := range values {
			got = append(got, firstHold(v).Seats)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%T: %s gives %v, want %v", *new(T), what, got, want)
		}
	}
	filter, sorted := grid.Where(seats+" >= 10").And(grid.Template{buyer: "ann"}), grid.QueryOptions{OrderBy: "-" + seats, Limit: 100}
	same("a page", mustGet(holds.QueryPage(ctx, filter, sorted)).Values)
	view := mustGet(grid.OpenView[T](ctx, g, "holds", grid.ViewOptions{Where: grid.Where(buyer + " = 'ann'")}))
	same("a view", mustGet(view.QueryPage(ctx, filter, sorted)).Values)
	expect(t, "close", view.Close(), nil)
	expect(t, "a transaction", g.Transact(ctx, func(tx *grid.Tx) error {
		values, err := holds.In(tx).QueryWith(filter, sorted)
		same("a transaction", values)
		return err
	}), nil)
	r := mustGet(holds.Aggregate(ctx, nil, grid.GroupBy(buyer), grid.Max(seats), grid.Having(buyer+" = 'ann'"), grid.OrderBy(buyer)))
	if got, want := fmt.Sprint(r.Groups, r.Columns, r.Rows[0].Groups, r.Rows[0].Values), fmt.Sprintf("[%s] [max_%s] [ann] [%d]", buyer, seats, id); got != want {
		t.Errorf("%T: an aggregate gives %s, want %s", *new(T), got, want)
	}
}

// Versions with either name of a field share its values, whichever has created the space. They share its indexes and
// constraints too. Once the space has recorded the rename, the option was can go.
func TestRenamedFieldsSideBySide(t *testing.T) {
	first := func(t *testing.T, g *grid.Grid, id int) { exercise[firstHold](t, g, id, "buyer", "seats") }
	renamed := func(t *testing.T, g *grid.Grid, id int) { exercise[renamedHold](t, g, id, "customer", "tickets") }
	finished := func(t *testing.T, g *grid.Grid, id int) { exercise[finishedHold](t, g, id, "customer", "tickets") }
	twice := func(t *testing.T, g *grid.Grid, id int) { exercise[twiceRenamedHold](t, g, id, "client", "tickets") }
	for _, versions := range [][]func(*testing.T, *grid.Grid, int){
		{first, renamed, first, renamed, finished, twice, first},
		{renamed, first, finished},
		{finished, renamed, first},
	} {
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
			for i, version := range versions {
				version(t, c.Dial(), 10+i)
			}
			if def := mustGet(c.Member(0).Describe(t.Context(), "holds")); len(def.Indexes) != 2 || len(def.Constraints) != 1 {
				t.Errorf("indexes %v, constraints %v", def.Indexes, def.Constraints)
			}
		})
	}
}

// A write without a Go type may use either name, and a struct cannot have both.
func TestBothNamesOfAField(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		old := mustGet(grid.OpenSpace[firstHold](ctx, g, "holds"))
		mustGet(grid.OpenSpace[renamedHold](ctx, g, "holds"))
		write := func(fields map[string]any) error {
			return g.Transact(ctx, func(tx *grid.Tx) error {
				return tx.Write("holds", grid.Entry{Key: []byte("1"), Value: mustGet(grid.FieldsOf(fields)), Kind: grid.Fields})
			})
		}
		expect(t, "the new name", write(map[string]any{"customer": "ann"}), nil)
		expect(t, "both names", write(map[string]any{"customer": "bob", "buyer": "cy"}), grid.ErrInvalid)
		if got := mustGet(old.Read(ctx, 1)); got.Buyer != "ann" {
			t.Errorf("read %+v", got)
		}
		type both struct {
			ID       int    `grid:"id,key"`
			Buyer    string `grid:"buyer"`
			Customer string `grid:"customer"`
		}
		expect(t, "a struct with both", errOf(grid.OpenSpace[both](ctx, g, "holds")), grid.ErrInvalid)
		def := mustGet(g.Describe(ctx, "holds"))
		if back := mustGet(space.DecodeDefinition(space.AppendDefinition(nil, &def))); len(def.Aliases) != 3 || !slices.Equal(back.Aliases, def.Aliases) {
			t.Errorf("aliases %v, decoded as %v", def.Aliases, back.Aliases)
		}
	})
}

// The jobs, sagas and watches of a new version get what the old one has written, and leave what it can read.
func TestRenamedFieldsInJobsAndWatches(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		old := mustGet(grid.OpenSpace[firstHold](ctx, g, "holds"))
		mustGet(old.Write(ctx, firstHold{ID: 1, Buyer: "ann", Seats: 2}))
		mustGet(grid.OpenSpace[renamedHold](ctx, g, "holds"))
		var stepped, heard atomic.Int64
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("sale")
			holds := processingunit.Space[finishedHold](u, "holds")
			processingunit.Claim(u, holds, processingunit.Steps(
				processingunit.Step[finishedHold]{Name: "double", Do: func(_ context.Context, job *processingunit.Job[finishedHold]) error {
					job.Value.Seats *= 2
					return nil
				}},
				processingunit.Step[finishedHold]{Name: "wait", Do: func(ctx context.Context, job *processingunit.Job[finishedHold]) error {
					stepped.Store(int64(job.Value.Seats) + 1)
					return job.Snooze(ctx, space.MaxClaimLease)
				}},
			), processingunit.WorkOptions{})
			seen := processingunit.Space[finishedHold](u, "seen")
			processingunit.Watch(u, "audit", seen, func(_ context.Context, change processingunit.Change[finishedHold]) error {
				heard.Store(int64(change.Value.Seats) + 1)
				return nil
			}, processingunit.WorkOptions{})
			mustGet(mustGet(grid.OpenSpace[firstHold](ctx, g, "seen")).Write(ctx, firstHold{ID: 1, Seats: 4}))
			mustGet(grid.OpenSpace[renamedHold](ctx, g, "seen"))
			return u
		})
		c.Await("the second step and the watch", func() bool { return stepped.Load() > 0 && heard.Load() > 0 })
		if stepped.Load() != 5 || heard.Load() != 5 {
			t.Errorf("the step has %d seats and the watch %d, want 4", stepped.Load()-1, heard.Load()-1)
		}
	})
}

// Opening a space adds the constraints that it lacks, and drops none.
func TestOpeningAddsConstraints(t *testing.T) {
	type short struct {
		ID   int    `grid:"id,key"`
		Mail string `grid:"mail,unique,maxlen=8"`
	}
	type long struct {
		ID   int    `grid:"id,key"`
		Mail string `grid:"mail,notnull,maxlen=80"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		mustGet(grid.OpenSpace[short](ctx, g, "users"))
		mustGet(grid.OpenSpace[long](ctx, g, "users"))
		var names []string
		for _, x := range mustGet(grid.OpenSpace[short](ctx, g, "users")).Definition().Constraints {
			names = append(names, x.Name)
		}
		if want := []string{"users_mail_key", "users_mail_max_length", "users_mail_not_null", "users_mail_max_length1"}; !slices.Equal(names, want) {
			t.Errorf("constraints %q, want %q", names, want)
		}
	})
}
