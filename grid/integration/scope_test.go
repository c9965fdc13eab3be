package integration_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// until reads a watch up to the first event of a kind, which is among those returned.
// Marks are left out.
func until(t *testing.T, w *grid.Watcher, kind grid.EventKind, count int) []grid.Event {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all []grid.Event
	for e, err := range w.Events(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind != grid.Mark {
			all = append(all, e)
		}
		if e.Kind == kind {
			if count--; count == 0 {
				break
			}
		}
	}
	return all
}

// A watch of several spaces gives their changes in the one order of each partition,
// without a gap between them; one of all spaces has those too that come later, and
// its cursor is void once a space that it knew is gone.
func TestWatchSpaces(t *testing.T) {
	const partitions = 2
	g, ctx := open(t, grid.Config{Partitions: partitions})
	write := func(space, id string) {
		t.Helper()
		lines, err := grid.OpenSpace[line](ctx, g, space)
		must(t, err)
		_, err = lines.Write(ctx, line{ID: id})
		must(t, err)
	}
	for _, name := range []string{"a", "b", "c"} {
		write(name, "old")
	}
	two, err := g.WatchSpaces(ctx, []string{"b", "a"}, grid.WatchOptions{Now: true})
	must(t, err)
	all, err := g.WatchSpaces(ctx, nil, grid.WatchOptions{})
	must(t, err)
	until(t, two, grid.SnapshotEnd, 1)
	if n := len(until(t, all, grid.SnapshotEnd, 1)); n != 4 {
		t.Fatalf("%d events in a snapshot of three entries", n)
	}
	const rounds = 20
	for i := range rounds {
		write("a", fmt.Sprint(i))
		write("c", fmt.Sprint(i))
		write("b", fmt.Sprint(i))
	}
	// In every partition: one that never heard of a space does not tell that it is gone.
	const news = 8
	for i := range news {
		write("new", fmt.Sprint(i))
	}

	again, err := g.WatchSpaces(ctx, []string{"a", "b"}, grid.WatchOptions{From: two.Cursor()})
	must(t, err)
	last, count := map[space.PartitionID]space.Seq{}, map[string]int{}
	for _, e := range until(t, again, grid.Written, 2*rounds) {
		if e.Kind == grid.Written {
			if e.Seq <= last[e.Partition] {
				t.Errorf("partition %d: %d after %d", e.Partition, e.Seq, last[e.Partition])
			}
			last[e.Partition] = e.Seq
			count[e.Space]++
		}
	}
	if count["a"] != rounds || count["b"] != rounds {
		t.Errorf("written: %v", count)
	}

	again, err = g.WatchSpaces(ctx, nil, grid.WatchOptions{From: all.Cursor()})
	must(t, err)
	clear(count)
	for _, e := range until(t, again, grid.Written, 3*rounds+news) {
		count[e.Space]++
	}
	if count["c"] != rounds || count["new"] != news {
		t.Errorf("written: %v", count)
	}

	reachEveryPartition(t, g, "new")
	before := again.Cursor()
	follows, err := g.WatchSpaces(ctx, nil, grid.WatchOptions{From: before})
	must(t, err)
	must(t, g.DropSpace(ctx, "new"))
	if _, err := g.WatchSpaces(ctx, nil, grid.WatchOptions{From: before}); !errors.Is(err, grid.ErrInvalid) {
		t.Errorf("a cursor from before a space was dropped: %v", err)
	}
	for _, e := range until(t, follows, grid.Dropped, partitions) {
		if e.Kind == grid.Dropped && e.Space != "new" {
			t.Errorf("dropped: %q", e.Space)
		}
	}
	if _, err := g.WatchSpaces(ctx, nil, grid.WatchOptions{From: follows.Cursor()}); err != nil {
		t.Errorf("a cursor from after it: %v", err)
	}
	one, err := g.Watch(ctx, "a", grid.WatchOptions{Now: true})
	must(t, err)
	until(t, one, grid.SnapshotEnd, 1)
	if _, err := g.WatchSpaces(ctx, []string{"a"}, grid.WatchOptions{From: one.Cursor()}); err != nil {
		t.Errorf("a cursor of a watch of the same space: %v", err)
	}
	if _, err := g.WatchSpaces(ctx, []string{"a"}, grid.WatchOptions{From: two.Cursor()}); !errors.Is(err, grid.ErrInvalid) {
		t.Errorf("a cursor of other spaces: %v", err)
	}
}
