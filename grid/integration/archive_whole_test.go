package integration_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// TestNoReadPassesAPartForTheWhole: every way to read a space with a memory limit has all
// entries, says that it has not, or is refused.
func TestNoReadPassesAPartForTheWhole(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	orders := v.overflow(t)
	ctx, all := v.ctx, grid.Where("number >= 0")
	g, err := grid.Dial(ctx, v.members[1].Node().Addr())
	must(t, err)
	defer g.Close()
	var log strings.Builder
	g.Host().SetLogger(slog.New(slog.NewTextHandler(&log, nil)))

	t.Run("count", func(t *testing.T) {
		if n, err := g.Count(ctx, "orders", all); err != nil || n != vaultEntries {
			t.Errorf("%d entries, %v", n, err)
		}
	})
	t.Run("query", func(t *testing.T) {
		for range 2 {
			for _, err := range g.Query(ctx, "orders", all, grid.QueryOptions{Limit: 1}) {
				must(t, err)
			}
		}
		if n := strings.Count(log.String(), "leaves out the entries on disk"); n != 1 {
			t.Errorf("%d warnings in %q", n, &log)
		}
	})
	t.Run("aggregate", func(t *testing.T) {
		for i, c := range []struct {
			parts      []grid.Aggregation
			memoryOnly bool
		}{
			{[]grid.Aggregation{grid.Count()}, false},
			{[]grid.Aggregation{grid.Count(), grid.Sum("number")}, true},
			{[]grid.Aggregation{grid.Count(), grid.Top(1, "number")}, true},
			{[]grid.Aggregation{grid.Count(), grid.Sum("number"), grid.WithArchive()}, false},
		} {
			r, err := g.Aggregate(ctx, "orders", nil, grid.AggregateSpec{}, c.parts...)
			must(t, err)
			if r.MemoryOnly != c.memoryOnly || !r.MemoryOnly && r.Rows[0].Values[0] != int64(vaultEntries) {
				t.Errorf("aggregate %d: %+v", i, r)
			}
		}
	})
	t.Run("by filter", func(t *testing.T) {
		_, took := g.TakeMatch(ctx, "orders", all, grid.TakeOptions{})
		_, claimed := g.ClaimMatch(ctx, "orders", all, grid.ClaimOptions{})
		_, changed := g.ChangeMatch(ctx, "orders", all, 1, grid.Set("note", ""))
		for _, err := range []error{took, claimed, changed} {
			if !errors.Is(err, space.ErrArchived) {
				t.Error(err)
			}
		}
	})
	t.Run("snapshot", func(t *testing.T) {
		w, err := g.Watch(ctx, "orders", grid.WatchOptions{})
		must(t, err)
		if n := len(until(t, w, grid.SnapshotEnd, 1)) - 1; n != vaultEntries {
			t.Errorf("%d entries in a snapshot of the space", n)
		}
		for names, want := range map[string]int{"orders vault": vaultEntries, "": vaultEntries, "default vault": 0} {
			w, err = g.WatchSpaces(ctx, strings.Fields(names), grid.WatchOptions{})
			must(t, err)
			if n := len(until(t, w, grid.SnapshotEnd, 1)) - 1; n != want {
				t.Errorf("%d entries in a snapshot of %q", n, names)
			}
		}
	})
	t.Run("snapshot under writes", func(t *testing.T) { snapshotUnderWrites(ctx, t, v.members[0], g, orders.ID) })
}

// snapshotUnderWrites updates archived entries while a snapshot is read. The follower gets every
// key, and no version of one twice or after a later one.
func snapshotUnderWrites(ctx context.Context, t *testing.T, writer, follower *grid.Grid, id space.ID) {
	value, err := msgp.AppendValue(nil, map[string]any{"note": strings.Repeat("y", 100)})
	must(t, err)
	ctx, stop := context.WithCancel(ctx)
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for i := 0; ctx.Err() == nil; {
			b := writer.NewBatch()
			for end := i + 50; i < end; i++ {
				b.Do(space.Op{Code: space.OpWrite, Space: id, Key: fmt.Append(nil, "order", i%vaultEntries), Kind: space.KindFields, Value: value})
			}
			if err := writer.Run(ctx, b); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	w, err := follower.Watch(ctx, "orders", grid.WatchOptions{})
	must(t, err)
	versions := map[space.PartitionID]map[string]space.Seq{}
	keys := 0
	for e, err := range w.Events(ctx) {
		must(t, err)
		if e.Kind == grid.Reset || versions[e.Partition] == nil {
			keys -= len(versions[e.Partition])
			versions[e.Partition] = map[string]space.Seq{}
		}
		if e.Entry.Key == nil {
			continue
		}
		had := versions[e.Partition][string(e.Entry.Key)]
		if e.Seq <= had {
			t.Fatalf("%s comes with version %d after %d", e.Entry.Key, e.Seq, had)
		}
		if versions[e.Partition][string(e.Entry.Key)] = e.Seq; had == 0 {
			keys++
		}
		if keys == vaultEntries {
			return
		}
	}
}
