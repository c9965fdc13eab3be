package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// overflow makes the space "orders" with a memory limit, and more entries than it has
// room for, and waits until some have gone to the archive.
func (v *vault) overflow(t *testing.T) space.Definition {
	t.Helper()
	orders, err := v.members[0].CreateSpace(v.ctx, space.Definition{Name: "orders", MemoryLimit: vaultLimit})
	if err != nil {
		t.Fatal(err)
	}
	writeOrders(v.ctx, t, v.members[0], orders.ID, vaultEntries)
	for begun := time.Now(); summary(v.ctx, t, v.members[0]) == ordersSummary; time.Sleep(20 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatal("nothing has gone to the archive")
		}
	}
	return orders
}

// TestALiftedMemoryLimit: from the moment that a space has no memory limit any more,
// queries and aggregates see every entry without asking for the archive. The entries
// come back into memory by themselves, and can be taken by a filter then.
func TestALiftedMemoryLimit(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	v.overflow(t)
	if _, err := v.members[0].AlterSpace(v.ctx, "orders", grid.Alteration{MemoryLimit: new(int64)}); err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	for back := false; !back; {
		if got := summary(v.ctx, t, v.members[0]); got != ordersSummary {
			t.Fatalf("%s, want\n%s", got, ordersSummary)
		}
		seen := map[string]bool{}
		for e, err := range v.members[0].Query(v.ctx, "orders", nil, grid.QueryOptions{AllowScan: true}) {
			if err != nil || seen[string(e.Key)] {
				t.Fatalf("%s comes twice, or %v", e.Key, err)
			}
			seen[string(e.Key)] = true
		}
		if len(seen) != vaultEntries {
			t.Fatalf("a query yields %d entries of %d", len(seen), vaultEntries)
		}
		_, err := v.members[0].TakeMatch(v.ctx, "orders", grid.Where("number = -1"), grid.TakeOptions{Limit: 1, AllowScan: true})
		back = errors.Is(err, grid.ErrNotFound)
		if !back && !errors.Is(err, space.ErrArchived) {
			t.Fatal(err)
		}
		if time.Since(begun) > time.Minute {
			t.Fatal("the entries do not come back")
		}
	}
}

// TestAFilterHandsNothingOutOfAnArchive: a take, claim or change by filter is rejected in a space
// with a memory limit, wherever its matches are and whether or not it blocks. It never reports that
// there is no match.
func TestAFilterHandsNothingOutOfAnArchive(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	v.overflow(t)
	g := v.members[0]
	for _, where := range []string{"number < 5", "number >= 5990", "number < 0"} {
		f := grid.Where(where)
		for _, wait := range []time.Duration{0, time.Second} {
			if es, err := g.TakeMatch(v.ctx, "orders", f, grid.TakeOptions{Limit: 1, AllowScan: true, Wait: wait}); !errors.Is(err, space.ErrArchived) {
				t.Errorf("a take where %s that waits %v: %d entries, %v", where, wait, len(es), err)
			}
			if es, err := g.ClaimMatch(v.ctx, "orders", f, grid.ClaimOptions{Limit: 1, AllowScan: true, Wait: wait}); !errors.Is(err, space.ErrArchived) {
				t.Errorf("a claim where %s that waits %v: %d entries, %v", where, wait, len(es), err)
			}
		}
		if es, err := g.ChangeMatch(v.ctx, "orders", f, 1, grid.Set("note", "")); !errors.Is(err, space.ErrArchived) {
			t.Errorf("a change where %s: %d entries, %v", where, len(es), err)
		}
	}
}

// TestPagesHaveTheArchive: going through a space with a memory limit page by page, as SCAN
// and KEYS do, meets every entry exactly once, also those in the archive.
func TestPagesHaveTheArchive(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	v.fill(0, 0, 3*vaultEntries) // more than a page has of each partition
	v.settles()
	def, err := v.members[0].Describe(v.ctx, "vault")
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	from := grid.Bookmark{}
	for i, done := 0, false; !done; i++ {
		var es []grid.Entry
		if es, from, done, err = v.members[i%3].Page(v.ctx, def.ID, from, 10); err != nil {
			t.Fatal(err)
		}
		for _, e := range es {
			if seen[string(e.Key)] || string(e.Value) != v.want[string(e.Key)] {
				t.Fatalf("%s comes twice, or is wrong: %q", e.Key, e.Value)
			}
			seen[string(e.Key)] = true
		}
	}
	if len(seen) != len(v.want) {
		t.Fatalf("the pages have %d entries of %d", len(seen), len(v.want))
	}
}
