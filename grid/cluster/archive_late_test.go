package cluster

import (
	"bytes"
	"fmt"
	"strings"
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
					for _, p := range h.FSM.All() {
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

// A group without entries has nothing to evict. Its writes wait for the groups that have, and are not refused at once.
func TestAWriteWaitsForEvictionInAnotherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{HoldBackWait: time.Minute})
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		const limit = 12 * 16 << 10
		made, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "limited", MemoryLimit: limit}})
		if err != nil || made.Err() != nil {
			t.Fatal(err, made.Err())
		}
		other := 0
		for table := r.State().Table; table[at(r, fmt.Sprint(other))] == table[at(r, "large")]; {
			other++
		}
		for _, s := range g.stores {
			s.freeze()
		}
		write(t, r, made.Space, "large", strings.Repeat("x", limit))
		const behind = 5 * time.Second
		time.AfterFunc(behind, func() {
			for _, s := range g.stores {
				s.catchUp()
			}
		})
		began := time.Now()
		time.Sleep(time.Second) // the leaders have measured the space
		if reply := write(t, r, made.Space, fmt.Sprint(other), "small"); reply.Code != space.OK {
			t.Error(reply.Code)
		}
		if took := time.Since(began); took < behind {
			t.Errorf("the write passed the limit after %v, before anything could be evicted", took)
		}
	})
}
