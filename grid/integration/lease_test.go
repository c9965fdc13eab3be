package integration_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// lend writes an entry with a lease. All of them lie in one partition.
func lend(t *testing.T, g *grid.Grid, key string, lease time.Duration) {
	t.Helper()
	if _, err := g.Change(t.Context(), grid.DefaultSpace, "{t}"+key, grid.OrCreate(), grid.WithLease(lease), grid.Set("name", key)); err != nil {
		t.Fatal(err)
	}
}

// leaseLeft returns what is left of the lease of such an entry, 0 if it is gone.
func leaseLeft(t *testing.T, g *grid.Grid, key string) time.Duration {
	t.Helper()
	es, err := g.ReadMatch(t.Context(), grid.DefaultSpace, grid.Template{"name": key}, grid.ReadOptions{})
	if errors.Is(err, grid.ErrNotFound) {
		return 0
	}
	clock, failed := g.Clock(t.Context(), space.PartitionOf([]byte("{t}"), g.Partitions()))
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	return es[0].Deadline.Sub(clock)
}

// wallOff returns a wall clock that is off by as many nanoseconds as offset says.
func wallOff(offset *atomic.Int64) func() time.Time {
	return func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
}

// Days without a member count for leases, once, whether the logs or the store bring the
// entries back. They do not count for claims.
func TestLeasesEndWhileNoMemberRuns(t *testing.T) {
	const day = 24 * time.Hour
	dir, offset := t.TempDir(), new(atomic.Int64)
	var claim *grid.Claim
	for i, cold := range []bool{false, false, true, true, false} {
		if cold {
			if err := os.RemoveAll(filepath.Join(dir, "raft")); err != nil {
				t.Fatal(err)
			}
		}
		g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Dir: dir, Partitions: 2, Wall: wallOff(offset)})
		if err != nil {
			t.Fatal(err)
		}
		switch i {
		case 0:
			lend(t, g, "week", 7*day)
			lend(t, g, "job", grid.Forever)
			claim, err = g.Claim(t.Context(), grid.DefaultSpace, "{t}job", grid.ClaimOptions{Lease: time.Hour})
		case 1:
			err = g.Ack(t.Context(), grid.DefaultSpace, claim.Entry.Key, claim.Token)
		}
		if left, want := leaseLeft(t, g, "week").Round(time.Hour), time.Duration(7-i)*day; left != want {
			t.Errorf("day %d: %v are left, want %v", i, left, want)
		}
		if left := leaseLeft(t, g, "hour"); left != 0 {
			t.Errorf("day %d: %v are left of yesterday's hour", i, left)
		}
		lend(t, g, "hour", time.Hour)
		if err = errors.Join(err, g.Close()); err != nil {
			t.Fatal(err)
		}
		offset.Add(int64(day))
	}
}

// Members that have run all the while skip what has passed without a leader, and no more,
// though their clocks say that it was a year.
func TestLeasesEndWithoutALeader(t *testing.T) {
	offset := new(atomic.Int64)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		lend(t, g, "short", 12*time.Second)
		lend(t, g, "long", time.Hour)
		end := time.Now().Add(time.Hour)
		time.Sleep(2 * time.Second)
		for i := range 3 {
			c.Isolate(i)
		}
		time.Sleep(15 * time.Second)
		offset.Store(int64(365 * 24 * time.Hour))
		c.Heal()
		if left := leaseLeft(t, g, "short"); left != 0 {
			t.Errorf("%v are left of a lease that has ended", left)
		}
		if left := leaseLeft(t, g, "long"); (left - time.Until(end)).Abs() > 100*time.Millisecond {
			t.Errorf("%v are left, want %v", left, time.Until(end))
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Wall = wallOff(offset) }))
}
