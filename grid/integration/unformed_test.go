package integration_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

// A member that waits for the others does not know the partitions. It says so instead of answering
// as if there were none, and what was made meanwhile works once they have come.
func TestBeforeTheGridIsFormed(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	gossip, err := ports.Free(ctx, 2)
	if err != nil {
		t.Fatal(err)
	}
	open := func(i int) *grid.Grid {
		g, err := grid.Open(ctx, grid.Config{Name: fmt.Sprint("m", i), Listen: "127.0.0.1:0", Gossip: gossip[i], Join: gossip, Expect: 2, Partitions: 16})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = g.Close() })
		return g
	}
	g := open(0)
	early := g.NewBatch()
	refusals := map[string]error{}
	brief, stop := context.WithTimeout(ctx, 10*time.Millisecond)
	defer stop()
	_, refusals["Set"] = early.Result(early.Set(1, []byte("k"), nil))
	_, refusals["Get"] = early.Result(early.Get(1, []byte("k")))
	_, refusals["Do"] = early.Result(early.Do(space.Op{Code: space.OpTake, Space: 1, Key: []byte("k")}))
	_, refusals["Call"] = g.Call(ctx, "unit", "handler", []byte("k"), nil)
	_, refusals["CountAll"] = g.CountAll(ctx, 1)
	_, refusals["Spaces"] = g.Spaces(ctx)
	_, _, _, refusals["Page"] = g.Page(ctx, 1, grid.Bookmark{}, 10)
	_, refusals["WatchSpaces"] = g.WatchSpaces(brief, nil, grid.WatchOptions{})
	for what, err := range refusals {
		if !errors.Is(err, grid.ErrUnavailable) {
			t.Errorf("%s: %v", what, err)
		}
	}
	other := open(1)
	if err := errors.Join(g.Ready(ctx), other.Ready(ctx)); err != nil {
		t.Fatal(err)
	}
	def, err := g.CreateSpace(ctx, space.Definition{Name: "s"})
	if err != nil {
		t.Fatal(err)
	}
	early.Reset()
	early.DoIn(999, space.Op{Code: space.OpRead, Space: def.ID, Key: []byte("k")}) // nor does a mistake change the count
	late := other.NewBatch()
	for i := range 50 {
		early.Set(def.ID, fmt.Append(nil, i), []byte("v"))
		late.Get(def.ID, fmt.Append(nil, i))
	}
	if err := errors.Join(g.Run(ctx, early), other.Run(ctx, late)); err != nil {
		t.Fatal(err)
	}
	for i := range late.Len() {
		if _, err := late.Entry(i); err != nil {
			t.Fatalf("key %d at the other member: %v", i, err)
		}
	}
}
