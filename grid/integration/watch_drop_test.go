package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// createAndWrite makes sure that a space exists, and writes entries to it.
func createAndWrite(t *testing.T, g *grid.Grid, name string, keys ...string) {
	t.Helper()
	def, err := g.CreateSpace(t.Context(), space.Definition{Name: name})
	must(t, err)
	b := g.NewBatch()
	for _, key := range keys {
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte(key), Value: []byte("v")})
	}
	must(t, g.Run(t.Context(), b))
}

// reachEveryPartition returns once every partition has the definition of a space.
func reachEveryPartition(t *testing.T, g *grid.Grid, name string) {
	t.Helper()
	_, err := g.Count(t.Context(), name, nil)
	must(t, err)
}

// readToEnd returns the keys that a watch yields, sorted, its Dropped events, and its error.
func readToEnd(t *testing.T, w *grid.Watcher, each func(grid.Event)) (keys []string, drops int, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for e, failed := range w.Events(ctx) {
		if err = failed; e.Kind == grid.Dropped {
			drops++
		} else if e.Entry.Key != nil {
			keys = append(keys, string(e.Entry.Key))
		}
		if each != nil && err == nil {
			each(e)
		}
	}
	slices.Sort(keys)
	return keys, drops, err
}

// A watch of one space yields every change up to a drop and then ends, through members and
// remote handles. The next watch of the name follows the new space.
func TestAWatchEndsWhenItsSpaceIsDropped(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, admin := t.Context(), c.Member(0)
		for i, g := range []*grid.Grid{c.Member(1), c.Dial(), c.Member(2), c.Dial()} {
			name, named := fmt.Sprint("w", i), i >= 2
			createAndWrite(t, admin, name)
			w, err := g.Watch(ctx, name, grid.WatchOptions{})
			wantDrops := 0
			if named {
				w, err = g.WatchSpaces(ctx, []string{name}, grid.WatchOptions{})
				wantDrops = g.Partitions()
			}
			must(t, err)
			keys, drops, err := readToEnd(t, w, func(e grid.Event) {
				if e.Kind == grid.SnapshotEnd {
					createAndWrite(t, admin, name, "a", "b", "c", "d")
					must(t, admin.DropSpace(ctx, name))
					createAndWrite(t, admin, name, "new")
				}
			})
			if !errors.Is(err, grid.ErrNoSpace) || fmt.Sprint(keys) != "[a b c d]" || drops != wantDrops {
				t.Fatalf("watch %d: keys %v, %d drops, then %v", i, keys, drops, err)
			}
			w, err = g.Watch(ctx, name, grid.WatchOptions{})
			must(t, err)
			if events := until(t, w, grid.SnapshotEnd, 1); len(events) != 2 || string(events[0].Entry.Key) != "new" {
				t.Errorf("watch %d, again: %+v", i, events)
			}
		}
	}, groupstest.PerMember)
}

// A watch that starts reading after the drop never meets that change, and ends all the same.
func TestAWatchThatMissedTheDropEnds(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		for _, o := range []grid.WatchOptions{{}, {Now: true}} {
			createAndWrite(t, c.Member(0), "w", "a")
			w, err := c.Dial().Watch(t.Context(), "w", o)
			must(t, err)
			must(t, c.Member(0).DropSpace(t.Context(), "w"))
			createAndWrite(t, c.Member(0), "w", "new")
			time.Sleep(time.Second)
			if keys, _, err := readToEnd(t, w, nil); !errors.Is(err, grid.ErrNoSpace) || len(keys) > 0 {
				t.Errorf("%+v: keys %v, then %v", o, keys, err)
			}
		}
	})
}

// A read that waits for an entry ends when its space is dropped.
func TestAWaitingReadEndsWhenItsSpaceIsDropped(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		createAndWrite(t, g, "w")
		ended := make(chan error)
		go func() {
			_, err := g.ReadMatch(t.Context(), "w", nil, grid.ReadOptions{Wait: time.Minute})
			ended <- err
		}()
		time.Sleep(time.Second)
		must(t, g.DropSpace(t.Context(), "w"))
		if err := <-ended; !errors.Is(err, grid.ErrNoSpace) {
			t.Error(err)
		}
	})
}

// A watch of several spaces reports a drop and follows the new space of that name, with a
// cursor that can be continued.
func TestAWatchOfSeveralFollowsARecreatedSpace(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, admin, g, names := t.Context(), c.Member(0), c.Dial(), []string{"w", grid.DefaultSpace}
		createAndWrite(t, admin, "w", "old")
		reachEveryPartition(t, admin, "w")
		first, err := g.WatchSpaces(ctx, names, grid.WatchOptions{})
		must(t, err)
		until(t, first, grid.SnapshotEnd, 1)
		w, err := g.WatchSpaces(ctx, names, grid.WatchOptions{From: first.Cursor()})
		must(t, err)
		must(t, admin.DropSpace(ctx, "w"))
		createAndWrite(t, admin, "other", "unwatched")
		createAndWrite(t, admin, "w", "new")

		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		drops, written := 0, ""
		for e, err := range w.Events(limited) {
			must(t, err)
			switch e.Kind {
			case grid.Dropped:
				drops++
			case grid.Written:
				written += e.Space + "/" + string(e.Entry.Key)
			}
			if drops == g.Partitions() && written != "" {
				break
			}
		}
		if written != "w/new" {
			t.Errorf("written: %s", written)
		}
		_, err = admin.WatchSpaces(ctx, names, grid.WatchOptions{From: w.Cursor()})
		must(t, err)
	}, groupstest.PerMember)
}

// The same holds if drop and creation have left the changelog: the snapshot after the reset
// has the new space.
func TestAWatchOfSeveralFindsARecreatedSpaceAfterAReset(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		createAndWrite(t, g, "w", "old")
		names := []string{"w", grid.DefaultSpace}
		first, err := g.WatchSpaces(t.Context(), names, grid.WatchOptions{})
		must(t, err)
		until(t, first, grid.SnapshotEnd, 1)
		w, err := c.Dial().WatchSpaces(t.Context(), names, grid.WatchOptions{From: first.Cursor()})
		must(t, err)
		must(t, g.DropSpace(t.Context(), "w"))
		createAndWrite(t, g, "w", "new")
		time.Sleep(30 * time.Second)
		events := until(t, w, grid.Snapshot, 1)
		if e := events[len(events)-1]; events[0].Kind != grid.Reset || e.Space != "w" || string(e.Entry.Key) != "new" {
			t.Errorf("%+v, then %+v", events[0], e)
		}
	}, gridtest.WithConfig(func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) { n.Retention = time.Second }
	}))
}
