package integration_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// TestAnAggregateCanIncludeTheArchive: with the option an aggregate takes in every entry
// of a space with a memory limit once, through every member, while entries are brought
// back and archived again. Without it those in the archive are missing.
func TestAnAggregateCanIncludeTheArchive(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	orders := v.overflow(t)
	ctx, stop := context.WithCancel(v.ctx)
	var unrest sync.WaitGroup
	unrest.Go(func() {
		b := v.members[1].NewBatch()
		for i := 0; ctx.Err() == nil; i++ {
			b.Reset()
			for j := range 100 {
				b.Get(orders.ID, fmt.Append(nil, "order", (i/2*100+j)%vaultEntries)) // what is read twice comes back
			}
			if err := v.members[1].Run(ctx, b); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	for i := range 2 * len(v.members) {
		if got := summary(v.ctx, t, v.members[i%len(v.members)], grid.WithArchive()); got != ordersSummary {
			t.Errorf("through member %d:\n%s, want\n%s", i%len(v.members), got, ordersSummary)
		}
	}
	stop()
	unrest.Wait()
}

// Members without stores have everything in memory, and the option changes nothing.
func TestAnAggregateWithoutAnArchive(t *testing.T) {
	g, ctx := open(t, grid.Config{Partitions: 4})
	orders, err := g.CreateSpace(ctx, space.Definition{Name: "orders"})
	if err != nil {
		t.Fatal(err)
	}
	writeOrders(ctx, t, g, orders.ID, vaultEntries)
	if got := summary(ctx, t, g, grid.WithArchive()); got != ordersSummary {
		t.Errorf("%s, want\n%s", got, ordersSummary)
	}
}

// writeOrders writes entries of some 150 bytes: a number, one of three sections by it,
// and a note.
func writeOrders(ctx context.Context, t *testing.T, g *grid.Grid, id space.ID, count int) {
	t.Helper()
	b := g.NewBatch()
	for i := range count {
		value, err := msgp.AppendValue(nil, map[string]any{"number": i, "section": string(rune('A' + i%3)), "note": strings.Repeat("x", 100)})
		if err != nil {
			t.Fatal(err)
		}
		b.Do(space.Op{Code: space.OpWrite, Space: id, Key: fmt.Append(nil, "order", i), Kind: space.KindFields, Value: value})
		if b.Len() < 500 && i < count-1 {
			continue
		}
		if err := g.Run(ctx, b); err != nil {
			t.Fatal(err)
		}
		for at := range b.Len() {
			if _, err := b.Result(at); err != nil {
				t.Fatal(err)
			}
		}
		b.Reset()
	}
}

// ordersSummary is the summary of vaultEntries orders: of the numbers from 1000 to 5999,
// those of every third.
const ordersSummary = "[A] 1666 5830167 order5997 [B] 1667 5832833 order5998 [C] 1667 5834500 order5999 "

// summary adds up the orders whose number is at least 1000.
func summary(ctx context.Context, t *testing.T, g *grid.Grid, more ...grid.Aggregation) string {
	t.Helper()
	r, err := g.Aggregate(ctx, "orders", grid.Where("number >= 1000"), grid.AggregateSpec{},
		append(more, grid.GroupBy("section"), grid.Count(), grid.Sum("number"), grid.Top(1, "number"))...)
	if err != nil {
		t.Fatal(err)
	}
	var s strings.Builder
	for _, row := range r.Rows {
		fmt.Fprintf(&s, "%v %v %v %s ", row.Groups, row.Values[0], row.Values[1], row.Values[2].([]grid.Ranked)[0].Key)
	}
	return s.String()
}
