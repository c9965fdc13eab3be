package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Commands get their archived entries however slow replication is, although loaded entries are
// evicted again between two log entries. The commands of one request do not wait for each other.
func TestWritesBesideAnArchiveOverSlowLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{HoldBackWait: time.Minute})
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		made, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "limited", MemoryLimit: 12 * 16 << 10}})
		if err != nil || made.Err() != nil {
			t.Fatal(err, made.Err())
		}
		for _, from := range []string{"a", "b", "c"} {
			for _, to := range []string{"a", "b", "c"} {
				if from != to {
					g.net.Delay(from, to, 60*time.Millisecond)
				}
			}
		}
		g.stores["a"].freeze() // the leader on a has to ask others
		value := bytes.Repeat([]byte("x"), 1000)
		began := time.Now()
		for lot := range 10 {
			calls := make([]*Call, 100)
			for i := range calls {
				key := fmt.Sprintf("%d-%d", lot, i)
				calls[i] = &Call{Partition: at(r, key), Ops: []space.Op{{Code: space.OpWrite, Space: made.Space, Key: []byte(key), Value: value}}}
			}
			r.Do(t.Context(), calls)
			for _, c := range calls {
				if c.Err != nil {
					t.Fatal(c.Err)
				}
			}
		}
		archived := 0
		for _, n := range g.nodes {
			for i := range n.groups {
				if h := n.groups[i].Load(); h != nil && h.serving() != nil {
					for _, p := range h.fsm.all() {
						archived += p.ArchivedCount(made.Space)
					}
				}
			}
		}
		if took := time.Since(began); archived < 500 || took > time.Minute {
			t.Errorf("%d of 1000 entries are archived after %v", archived, took)
		}
	})
}
