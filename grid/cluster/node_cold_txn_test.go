package cluster

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
)

// When all members stop cleanly and their logs are lost, unfinished transactions still resolve:
// committed ones take effect in every partition, and undecided ones abort and release their locks.
func TestTransactionsGoOnAfterAColdStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{})
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		keys := keysApart(r, 6)
		var refs []TxnRef
		for i := range 3 {
			refs = append(refs, prepared(t, r, []*TxnPart{partOf(r, writeOp(id, keys[2*i], "new")), partOf(r, writeOp(id, keys[2*i+1], "new"))}))
		}
		for _, ref := range refs[:2] {
			if committed, err := router.CoordinatorOf(r).Decide(t.Context(), ref); !committed || err != nil {
				t.Fatal(committed, err)
			}
		}
		half := refs[0]
		half.Partitions = half.Partitions[:1]
		if err := router.CoordinatorOf(r).Finish(t.Context(), half, true); err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for _, name := range sortedNames(g.nodes) {
			n := g.nodes[name]
			delete(g.nodes, name)
			wg.Go(func() {
				if err := n.Close(); err != nil {
					t.Errorf("%s stops: %v", name, err)
				}
			})
		}
		wg.Wait()
		for _, s := range g.stores {
			s.thaw()
		}
		g.start("a", "b", "c")
		g.ready()
		r = g.nodes["b"].Router()
		time.Sleep(2 * resolveEvery)
		for i, want := range []string{"new", "new", "new", "new", "", ""} {
			if got, _ := read(t, r, id, keys[i]); got != want {
				t.Errorf("key %d of transaction %d is %q, want %q", i%2, i/2, got, want)
			}
			write(t, r, id, keys[i], "free")
		}
		g.eventually("the cluster is whole", g.whole)
		g.agree()
	})
}
