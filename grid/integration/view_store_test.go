package integration_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/recordfile"
)

// A member restores its file of pending writes. Stamps and watermarks come back from the store at a
// cold start, so a write that was committed before does not count twice, and an outdated one loses.
func TestSavedWritesAfterAColdStart(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	ctx, config := t.Context(), grid.Config{Dir: t.TempDir(), Partitions: 2}
	g := value(grid.Open(ctx, config))(t)
	carts := openCarts(t, g)
	def := value(g.Describe(ctx, "carts"))(t)
	check(t, errors.Join(carts.Write(ctx, cart{ID: "a", Owner: "new"}), carts.Change(ctx, "a", grid.Add("visits", 1)), g.Sync(ctx)))
	var origin space.OriginID
	var watermark space.Stamp
	for e, err := range g.Query(ctx, "spacegrid.origins", nil, grid.QueryOptions{}) {
		check(t, err)
		origin, watermark, _ = def.Watermark(e.Key, e.Value)
	}
	check(t, g.Close())

	update := func(origin space.OriginID, stamp space.Stamp, op space.Op) []byte {
		op.Space, op.Key, op.Kind = def.ID, []byte("a"), space.KindFields
		u := space.NewUpdate(&op, nil)
		u.Origin, u.Stamp = origin, stamp
		return u.Append(nil)
	}
	add := space.Op{Code: space.OpChange, Mutations: []space.Mutation{{Code: space.MutAdd, Field: "visits", Arg: []byte{1}}}}
	old := space.Op{Code: space.OpWrite, Value: value(grid.Marshal(cart{ID: "a", Owner: "old"}))(t)}
	dir := recordfile.Dir{Path: filepath.Join(config.Dir, "raft", "pending")}
	check(t, os.RemoveAll(filepath.Dir(dir.Path)))
	g = value(grid.Open(ctx, config))(t)
	check(t, g.Close())
	file := value(dir.Create("4", [][]byte{update(origin, watermark, add), update(origin, watermark+1, add), update(origin+1, watermark-1e9, old)}))(t)
	check(t, file.Close())

	g = value(grid.Open(ctx, config))(t)
	defer func() { check(t, g.Close()) }()
	carts = openCarts(t, g)
	check(t, errors.Join(carts.Change(ctx, "a", grid.Add("visits", 10)), carts.Sync(ctx)))
	if got, journal := value(carts.Read(ctx, "a"))(t), collisions(t, g); got.Owner != "new" || got.Visits != 12 || len(journal) != 1 || def.ID != 4 {
		t.Errorf("space %d has %+v, and the journal %+v", def.ID, got, journal)
	}
}
