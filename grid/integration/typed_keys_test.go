package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

func expect(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

type slot struct {
	_     struct{}  `grid:",declare"`
	Room  string    `grid:"room,key"`
	Day   time.Time `grid:"day,key,date"`
	No    int       `grid:"no,key"`
	Taken int       `grid:"taken"`
}

// A key of several fields is spelled as a reader spells it, and is found by Keys, by the struct and by its text. That holds
// in a space that knows its key fields, and in one that an earlier release has created without them.
func TestKeysOfSeveralFields(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		mustGet(g.CreateSpace(ctx, space.Definition{Name: "earlier", Shape: space.ShapeFields}))
		day := time.Date(2027, 3, 5, 0, 0, 0, 0, time.UTC)
		for _, name := range []string{"slots", "earlier"} {
			slots, want := mustGet(grid.OpenSpace[slot](ctx, g, name)), slot{Room: `a:b\`, Day: day, No: 3, Taken: 1}
			mustGet(slots.Write(ctx, want))
			view := mustGet(grid.OpenView[slot](ctx, g, name, grid.ViewOptions{}))
			for _, key := range []any{grid.Keys{`a:b\`, day, 3}, grid.Keys{`a:b\`, "2027-03-05", "3"}, want, &want, `a\:b\\:2027-03-05:3`} {
				if got, seen := mustGet(slots.Read(ctx, key)), mustGet(view.Read(ctx, key)); got != want || seen != want {
					t.Errorf("%s by %v: %+v and %+v", name, key, got, seen)
				}
			}
			expect(t, "close", view.Close(), nil)
			expect(t, "too few values", errOf(slots.Read(ctx, grid.Keys{"a", day})), grid.ErrInvalid)
			expect(t, "one value", errOf(slots.Read(ctx, 3)), grid.ErrInvalid)
			expect(t, "a change of a key field", errOf(slots.Change(ctx, want, grid.Set("no", 9))), grid.ErrInvalid)
			expect(t, "a transaction", g.Transact(ctx, func(tx *grid.Tx) error {
				return errOf(slots.In(tx).Change(grid.Keys{"c", day, 4}, grid.OrCreate(), grid.Add("taken", 2)))
			}), nil)
			if got := mustGet(slots.TakeMatch(ctx, grid.Where("no = 4"))); got != (slot{Room: "c", Day: day, No: 4, Taken: 2}) {
				t.Errorf("%s: a change has created %+v", name, got)
			}
			if got := mustGet(slots.Take(ctx, grid.Keys{`a:b\`, day, 3})); got != want {
				t.Errorf("%s: took %+v", name, got)
			}
		}
		type swapped struct {
			No   int    `grid:"no,key"`
			Room string `grid:"room,key"`
		}
		expect(t, "other key fields", errOf(grid.OpenSpace[swapped](ctx, g, "slots")), grid.ErrSpaceConflict)
	})
}

// A write without a Go type must agree with the key fields, and gets those that it leaves out.
func TestUntypedWritesAgreeWithKeyFields(t *testing.T) {
	type line struct {
		_     struct{} `grid:",declare"`
		Order int64    `grid:"order_id,key"`
		No    int      `grid:"line_no,key"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		lines := mustGet(grid.OpenSpace[line](ctx, g, "lines"))
		write := func(key string, fields map[string]any) error {
			return g.Transact(ctx, func(tx *grid.Tx) error {
				return tx.Write("lines", grid.Entry{Key: []byte(key), Value: mustGet(grid.FieldsOf(fields)), Kind: grid.Fields})
			})
		}
		expect(t, "without key fields", write("5001:3", map[string]any{}), nil)
		expect(t, "with one as text", write("5001:4", map[string]any{"line_no": "4"}), nil)
		expect(t, "by a change", errOf(g.Change(ctx, "lines", grid.Keys{5001, 5}, grid.OrCreate(), grid.Set("note", "x"))), nil)
		if n := mustGet(lines.Count(ctx, grid.Where("order_id = 5001 and line_no > 2"))); n != 3 {
			t.Errorf("a filter finds %d of 3 entries", n)
		}
		expect(t, "another value", write("2:1", map[string]any{"line_no": 9}), grid.ErrInvalid)
		for _, key := range []string{"2", "2:1:0", "2:01", "2:x", `2:\1`} {
			expect(t, key, write(key, map[string]any{}), grid.ErrInvalid)
		}
		expect(t, "a mutation", errOf(g.Change(ctx, "lines", "5001:3", grid.Set("line_no", 9))), grid.ErrInvalid)
		expect(t, "by a filter", errOf(g.ChangeMatch(ctx, "lines", nil, 1, grid.Unset("order_id"))), grid.ErrInvalid)
	})
}

type autoOrder struct {
	ID   int64  `grid:"id,key,auto"`
	Note string `grid:"note"`
}

// A zero key is drawn, in and outside of transactions. No id is given twice or replaces an entry, even after a restart.
func TestDrawnKeys(t *testing.T) {
	const chosen = 100
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, seen, entries := t.Context(), map[int64]bool{0: true}, int64(chosen)
		note := func(id int64) {
			t.Helper()
			if seen[id] {
				t.Errorf("the id %d is given again", id)
			}
			seen[id] = true
		}
		orders := mustGet(grid.OpenSpace[autoOrder](ctx, c.Member(0), "orders"))
		for id := range int64(chosen) {
			mustGet(orders.Write(ctx, autoOrder{ID: id + 1, Note: "chosen"}))
		}
		for range 2 {
			for _, g := range []*grid.Grid{c.Member(0), c.Member(1), c.Dial()} {
				orders = mustGet(grid.OpenSpace[autoOrder](ctx, g, "orders"))
				var alone, inside autoOrder
				mustGet(orders.Insert(ctx, &alone))
				mustGet(orders.Write(ctx, autoOrder{}))
				expect(t, "a transaction", g.Transact(ctx, func(tx *grid.Tx) error {
					inside = autoOrder{}
					return errors.Join(orders.In(tx).Insert(&inside), orders.In(tx).Write(autoOrder{}))
				}), nil)
				note(mustGet(orders.Read(ctx, alone)).ID)
				note(mustGet(orders.Read(ctx, inside.ID)).ID)
				note(mustGet(orders.NextID(ctx)))
				expect(t, "a second insert", errOf(orders.Insert(ctx, &alone)), grid.ErrExists)
				entries += 4
			}
			if all, kept := mustGet(orders.Count(ctx, nil)), mustGet(orders.Count(ctx, grid.Where("note = 'chosen'"))); all != entries || kept != chosen {
				t.Errorf("%d of %d entries, %d of %d with chosen keys", all, entries, kept, chosen)
			}
			for member := range 3 {
				c.Kill(member)
				c.Start(member)
				c.Ready()
			}
		}
	})
}

// NextID skips chosen keys too, so a write with its id replaces nothing.
func TestNextIDSkipsChosenKeys(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		orders := mustGet(grid.OpenSpace[autoOrder](ctx, g, "orders"))
		inside := func() (id int64) {
			expect(t, "a transaction", g.Transact(ctx, func(tx *grid.Tx) (err error) {
				id, err = orders.In(tx).NextID()
				return err
			}), nil)
			return id
		}
		for _, next := range []func() int64{inside, func() int64 { return mustGet(orders.NextID(ctx)) }} {
			last := next()
			for id := range int64(100) {
				mustGet(orders.Write(ctx, autoOrder{ID: last + id + 1, Note: "chosen"}))
			}
			for range 10 {
				expect(t, "reading a new id", errOf(orders.Read(ctx, next())), grid.ErrNotFound)
			}
		}
	})
}

// A method draws the key of an order for its line, and a watch gets that line.
func TestKeysInUnits(t *testing.T) {
	type line struct {
		Order int64  `grid:"order_id,key"`
		Item  string `grid:"item,key,auto"`
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		buy, heard := processingunit.Method[slot, line]{Unit: "sale", Name: "buy"}, make(chan processingunit.Change[line], 8)
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("sale")
			orders, lines := processingunit.Space[autoOrder](u, "orders"), processingunit.Space[line](u, "lines")
			buy.Handle(u, func(_ context.Context, tx *grid.Tx, _ slot) (l line, err error) {
				var o autoOrder
				err = orders.In(tx).Insert(&o)
				l.Order = o.ID
				err = errors.Join(err, lines.In(tx).Insert(&l))
				return l, err
			})
			processingunit.Watch(u, "audit", lines, func(_ context.Context, change processingunit.Change[line]) error {
				heard <- change
				return nil
			}, processingunit.WorkOptions{})
			return u
		})
		l := mustGet(buy.Call(t.Context(), c.Dial(), slot{Room: "a"}))
		if change := <-heard; l.Order != 1 || len(l.Item) != 36 || change.Value != l || change.Key != "1:"+l.Item {
			t.Errorf("the method has written %+v, and the watch got %+v", l, change)
		}
	})
}
