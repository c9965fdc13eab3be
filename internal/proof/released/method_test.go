//go:build proof

package released

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/processingunit"
)

type counter struct {
	Name string `grid:"name,key"`
	N    int    `grid:"n"`
}

type counterPair struct {
	First  string `grid:"first,routing"`
	Second string `grid:"second"`
}

// In a grid of 0.6.0, only a method of HandleAcross reaches other partitions. Its calls count once while the upgrade is
// finished, and from then on every method does.
func TestMethodsBeforeAndAfterTheUpgrade(t *testing.T) {
	const callers, each = 8, 40
	g, ctx := open(t, filepath.Join(unpack(t, "testdata/5dc3cee5.tar.gz"), "data")), t.Context()
	t.Cleanup(func() { _ = g.Close() })
	u := processingunit.New("pairs")
	counters := processingunit.Space[counter](u, "pair-counters")
	add := func(_ context.Context, tx *grid.Tx, p counterPair) (int, error) {
		first, err := counters.In(tx).Change(p.First, grid.OrCreate(), grid.Add("n", 1))
		_, failed := counters.In(tx).Change(p.Second, grid.OrCreate(), grid.Add("n", 1))
		return first.N, errors.Join(err, failed)
	}
	plain, across := processingunit.Method[counterPair, int]{Unit: "pairs", Name: "plain"}, processingunit.Method[counterPair, int]{Unit: "pairs", Name: "across"}
	plain.Handle(u, add)
	across.HandleAcross(u, add)
	if err := u.Deploy(ctx, g); err != nil {
		t.Fatal(err)
	}
	pair := counterPair{First: "a", Second: "a"}
	for i := 0; space.PartitionOf([]byte(pair.Second), g.Partitions()) == space.PartitionOf([]byte(pair.First), g.Partitions()); i++ {
		pair.Second = fmt.Sprint("b", i)
	}
	confined := func(err error) bool { return err != nil && strings.Contains(err.Error(), "spacegrid upgrade finish") }
	if _, err := plain.Call(ctx, g, pair); !confined(err) {
		t.Fatalf("at level %d: %v, want a refusal", engine.Router(g).State().Level, err)
	}
	var calling sync.WaitGroup
	for caller := range callers {
		calling.Go(func() {
			for i := range each {
				_, err := across.Call(ctx, g, pair)
				if caller == 0 && i == each/2 && err == nil {
					_, err = engine.Router(g).Control(ctx, &cluster.RaiseLevel{Level: space.NewestLevel})
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	calling.Wait()
	n, err := plain.Call(ctx, g, pair)
	for confined(err) { // the partitions follow the grid's level one by one
		n, err = plain.Call(ctx, g, pair)
	}
	second, failed := counters.Read(ctx, pair.Second)
	if err = errors.Join(err, failed); err != nil || n != callers*each+1 || second.N != n {
		t.Errorf("the counters are %d and %d, want %d: %v", n, second.N, callers*each+1, err)
	}
}
