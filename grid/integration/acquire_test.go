package integration_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TestNothingIsTakenForNobody: while half of the partitions cannot be reached, the time of a
// take may be up before its entry is seen in the other half. Then it stays there.
func TestNothingIsTakenForNobody(t *testing.T) {
	for from, handle := range map[string]func(*gridtest.Cluster) *grid.Grid{
		"a client": (*gridtest.Cluster).Dial,
		"a member": func(c *gridtest.Cluster) *grid.Grid { return c.Member(0) },
	} {
		t.Run(from, func(t *testing.T) {
			gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
				takeFromHalf(t, c, handle(c))
			}, gridtest.WithConfig(func(c *grid.Config) { c.Copies, c.Groups = 1, 6 }))
		})
	}
}

func takeFromHalf(t *testing.T, c *gridtest.Cluster, g *grid.Grid) {
	jobs, err := grid.OpenSpace[job](t.Context(), g, "jobs")
	if err != nil {
		t.Fatal(err)
	}
	const n = 64
	name := func(i int) string { return fmt.Sprint("j", i) }
	for i := range n {
		if _, err := jobs.Write(t.Context(), job{ID: name(i), State: name(i)}); err != nil {
			t.Fatal(err)
		}
	}
	c.Isolate(1)
	var failed []string
	for i := range n {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		if _, err := jobs.TakeMatch(ctx, grid.Template{"state": name(i)}); err != nil {
			failed = append(failed, name(i))
		}
		cancel()
	}
	c.Heal()
	c.Ready()
	if len(failed) < n/4 {
		t.Fatalf("%d of %d takes failed, so this shows nothing", len(failed), n)
	}
	for _, id := range failed {
		if _, err := jobs.Read(t.Context(), id); err != nil {
			t.Errorf("the take of %s failed, and now: %v", id, err)
		}
	}
}

// TestAnUnknownTakeIsSaidToBe: a take whose answer does not arrive may have had its entry.
// That other partitions have refused it is no reason to say that it failed.
func TestAnUnknownTakeIsSaidToBe(t *testing.T) {
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		def := space.Definition{Name: "jobs", Shape: space.ShapeFields, ScanLimit: 1}
		if _, err := g.CreateSpace(ctx, def); err != nil {
			t.Fatal(err)
		}
		write := func(key, state string) {
			if _, err := g.Change(ctx, "jobs", key, grid.OrCreate(), grid.Set("state", state)); err != nil {
				t.Fatal(err)
			}
		}
		// Member 1 refuses to look through so many entries; member 0 has one that is wanted.
		var near []string
		for i := range 200 {
			if key := fmt.Sprint("j", i); c.Leader(key) == 1 {
				write(key, "done")
			} else if len(near) < 12 {
				near = append(near, key)
			}
		}
		unknown := 0
		for _, key := range near {
			write(key, "new")
			c.Slow(0, 60*time.Millisecond) // it is asked, then takes, and the answer is late
			short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			_, err := g.TakeMatch(short, "jobs", newJobs, grid.TakeOptions{})
			cancel()
			c.Slow(0, 0)
			_, there := g.Take(ctx, "jobs", key, grid.TakeOptions{})
			if errors.Is(err, grid.ErrIndeterminate) {
				unknown++
			} else if there != nil {
				t.Errorf("the take of %s ended with %v, and now: %v", key, err, there)
			}
		}
		if unknown == 0 {
			t.Error("no answer was late, so this shows nothing")
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Copies, c.Groups = 1, 2 }))
}
