package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

type crate struct {
	ID     string `grid:"id,key"`
	Weight int    `grid:"weight"`
}

const crateCount = 12

// openCrates creates a space that is Together, and writes crates whose keys hash to several partitions.
func openCrates(t *testing.T, g *grid.Grid, name string) *grid.Space[crate] {
	t.Helper()
	_, err := g.CreateSpace(t.Context(), space.Definition{Name: name, Shape: space.ShapeFields, Key: "id", Together: true})
	must(t, err)
	crates, err := grid.OpenSpace[crate](t.Context(), g, name)
	must(t, err)
	for i := range crateCount {
		_, err := crates.Write(t.Context(), crate{fmt.Sprint("p", i), i})
		must(t, err)
	}
	return crates
}

// Every way to reach an entry by its key finds it in the one partition of a space that is Together.
func TestTogetherSpace(t *testing.T) {
	for _, members := range []int{1, 3} {
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			useTogether(t, c.Member(0), "member")
			useTogether(t, c.Dial(), "client")
			checkOldRouting(t, c.Dial(), "client")
		}, func(c *grid.Config) { c.Partitions = 8 })
	}
}

func useTogether(t *testing.T, g *grid.Grid, name string) {
	ctx, crates := t.Context(), openCrates(t, g, name)
	def := crates.Definition()
	view, err := grid.OpenView[crate](ctx, g, name, grid.ViewOptions{})
	must(t, err)
	defer view.Close()
	all := g.NewAtomicBatch()
	for i := range crateCount {
		key := fmt.Sprint("p", i)
		all.Get(def.ID, []byte(key))
		must(t, g.Transact(ctx, func(tx *grid.Tx) error {
			p, err := crates.In(tx).Read(key)
			p.Weight++
			return errors.Join(err, crates.In(tx).Write(p))
		}))
		for how, read := range map[string]func(context.Context, any) (crate, error){"read": crates.Read, "view": view.Read} {
			if p, err := read(ctx, key); p.Weight != i+1 || err != nil {
				t.Errorf("%s, %s of %s: %v, %v", name, how, key, p, err)
			}
			if _, err := read(ctx, "no "+key); !errors.Is(err, grid.ErrNotFound) {
				t.Errorf("%s, %s of an absent key: %v", name, how, err)
			}
		}
	}
	must(t, g.Run(ctx, all))
	found := 0
	for _, err := range crates.QueryWith(ctx, nil, grid.QueryOptions{Consistent: true}) {
		must(t, err)
		found++
	}
	if found != crateCount {
		t.Errorf("%s: a snapshot has %d entries", name, found)
	}
	claims, err := g.ClaimMatch(ctx, name, nil, grid.ClaimOptions{Limit: 4})
	must(t, err)
	for _, claim := range claims {
		must(t, claim.Ack(ctx))
	}
	for range 4 {
		_, err := crates.TakeMatch(ctx, nil)
		must(t, err)
	}
	_, err = g.Take(ctx, name, "p11", grid.TakeOptions{Wait: time.Second})
	must(t, err)
	wantEntries(t, g, name, crateCount-9)
}

// checkOldRouting sends requests as a client does that finds every partition by the key.
func checkOldRouting(t *testing.T, g *grid.Grid, name string) {
	ctx, key := t.Context(), []byte("p10")
	def, err := g.Describe(ctx, name)
	must(t, err)
	wrong := space.PartitionOf(key, g.Partitions())
	lookup := &cluster.Lookup{Get: cluster.Get{Partition: wrong, Space: def.ID, Key: key}}
	g.Router().Read(ctx, cluster.Linearizable, []*cluster.Lookup{lookup})
	refusals := []error{lookup.Err}
	for _, op := range []space.Op{{Code: space.OpWrite, Key: key}, {Code: space.OpTake, Key: key}, {Code: space.OpTakeMatch}} {
		op.Space = def.ID
		call := &cluster.Call{Partition: wrong, Ops: []space.Op{op}}
		g.Router().Do(ctx, []*cluster.Call{call})
		refusals = append(refusals, call.Err)
	}
	for i, err := range refusals {
		if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "upgrade the client") {
			t.Errorf("request %d: %v", i, err)
		}
	}
}

// A backup of spaces that are Together verifies, and a restore finds every entry. The setting cannot be combined
// with others that place entries, and an existing space does not get it.
func TestTogetherIsKept(t *testing.T) {
	site, ctx := newGridSite(t), t.Context()
	g := site.start(grid.Config{Partitions: 4, Dir: t.TempDir(), Together: true}, "plain")
	def := openCrates(t, g, "crates").Definition()
	for _, wrong := range []space.Definition{
		{Name: "plain", Together: true},
		{Name: "a", Together: true, Routing: "id"},
		{Name: "a", Together: true, Mode: space.Replicated},
		{Name: "a", Together: true, MemoryLimit: 1 << 30},
		{Name: "a", Shape: def.Shape, MaxAttempts: 1, DeadLetter: def.ID},
	} {
		if _, err := g.CreateSpace(ctx, wrong); err == nil {
			t.Errorf("%+v is accepted", wrong)
		}
	}
	backup := site.backUp()
	_, err := store.Verify(ctx, backup, func([]byte) (int, error) { return 4, nil })
	must(t, err)
	g = site.restore(backup, grid.Config{})
	crates, err := grid.OpenSpace[crate](ctx, g, "crates")
	must(t, err)
	for i := range crateCount {
		_, err := crates.Read(ctx, fmt.Sprint("p", i))
		must(t, err)
	}
	if verified, err := g.Node().Inspect(ctx, "verify"); err != nil || strings.Contains(string(verified), "misplaced") {
		t.Errorf("verify: %s, %v", verified, err)
	}
	if def, err := g.Describe(ctx, grid.DefaultSpace); !def.Together {
		t.Errorf("the default space is %+v, %v", def, err)
	}
}
