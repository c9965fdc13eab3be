package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// No path stores a key in a partition that it does not belong to, or reports it absent there.
func TestKeyOfAnotherPartitionIsRefused(t *testing.T) {
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprint(members, " members"), func(t *testing.T) {
			gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
				for name, g := range map[string]*grid.Grid{"member": c.Member(0), "client": c.Dial()} {
					checkMisplacedRefused(t, name, g)
				}
			})
		})
	}
}

func checkMisplacedRefused(t *testing.T, name string, g *grid.Grid) {
	t.Helper()
	ctx := t.Context()
	def, err := g.CreateSpace(ctx, space.Definition{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	key, neighbour := []byte("stray"), []byte("neighbour")
	wrong := space.PartitionOf(neighbour, g.Partitions())
	write := space.Op{Code: space.OpWrite, Space: def.ID, Key: key, Value: []byte("v")}
	refusals := map[string]error{}

	b := g.NewBatch()
	bad, good := b.DoIn(wrong, write), b.Set(def.ID, neighbour, []byte("v"))
	if err := g.Run(ctx, b); err != nil {
		t.Fatal(err)
	}
	_, refusals["DoIn"] = b.Result(bad)
	if _, err := b.Result(good); err != nil {
		t.Errorf("%s: the write beside a refused one: %v", name, err)
	}
	for _, code := range []space.OpCode{space.OpWrite, space.OpTake, space.OpRead, space.OpCheck, space.OpRenew, space.OpClaim} {
		call := &cluster.Call{Partition: wrong, Ops: []space.Op{{Code: code, Space: def.ID, Key: key}}}
		g.Router().Do(ctx, []*cluster.Call{call})
		refusals[fmt.Sprint("operation ", code)] = call.Err
	}
	prepared := []*cluster.TxnPart{{Partition: wrong, Ops: []space.Op{write}}, {Partition: space.PartitionOf(key, g.Partitions()), Ops: []space.Op{write}}}
	refusals["transaction"] = g.Router().Transact(ctx, prepared)
	for what, err := range refusals {
		if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "belongs to partition") {
			t.Errorf("%s, %s: %v", name, what, err)
		}
	}
	for _, level := range []cluster.Level{cluster.Linearizable, cluster.Local} {
		l := &cluster.Lookup{Get: cluster.Get{Partition: wrong, Space: def.ID, Key: key}}
		if g.Router().Read(ctx, level, []*cluster.Lookup{l}); l.Err != nil || l.Found.Code != space.CodeInvalid {
			t.Errorf("%s: a read of level %d: %v, %v", name, level, l.Found.Code, l.Err)
		}
	}
	var direct cluster.Direct
	if g.Node() != nil && g.Node().Direct(&direct) {
		if direct.Do(wrong, []space.Op{write}, make([]space.Result, 1)) {
			t.Errorf("%s: the single-member path took the write", name)
		}
		direct.Close()
	}
	if n, err := g.CountAll(ctx, def.ID); n != 1 || err != nil {
		t.Errorf("%s: %d entries, want the neighbour alone: %v", name, n, err)
	}
}
