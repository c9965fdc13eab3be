package cluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A raised limit is refilled to about half, and never so far that entries have to be evicted again.
func TestRefillKeepsToTheLimit(t *testing.T) {
	const partitions = 12
	limit := space.LeastMemoryLimit(partitions)
	raised := 2 * limit
	for _, c := range []struct {
		name           string
		entries, bytes int
		leastPercent   int64
	}{
		{"a page is larger than the share", 2400, 1000, 50},
		{"an entry is larger than the share", 20, int(raised / partitions), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := startWithStores(t, NodeConfig{HoldBackWait: time.Minute})
				g.eventually("the cluster is whole", g.whole)
				n := g.nodes["a"]
				r := n.Router()
				made, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "limited", MemoryLimit: limit}})
				if err != nil || made.Err() != nil {
					t.Fatal(err, made.Err())
				}
				for i := range c.entries {
					if reply := write(t, r, made.Space, fmt.Sprint(i), strings.Repeat("x", c.bytes)); reply.Code != space.OK {
						t.Fatal(reply.Code)
					}
				}
				time.Sleep(2 * time.Second)
				if reply, err := r.Control(t.Context(), &AlterSpace{Space: made.Space, MemoryLimit: &raised}); err != nil || reply.Err() != nil {
					t.Fatal(err, reply.Err())
				}
				var resident int64
				for range 20 * time.Second / dutyEvery { // twice the backoff of a scan
					time.Sleep(dutyEvery)
					var fullest int64
					resident = 0
					for h := range n.replicas {
						for _, p := range h.FSM.All() {
							resident, fullest = resident+p.Resident(made.Space), max(fullest, p.Resident(made.Space))
						}
					}
					if fullest > raised/partitions*92/100 || resident > raised*space.ArchivedTo/100 {
						t.Fatalf("the space was refilled too far: %d of %d bytes, %d in one partition", resident, raised, fullest)
					}
				}
				if resident <= raised*(c.leastPercent-1)/100 {
					t.Errorf("the space was refilled to %d of %d bytes, want %d %%", resident, raised, c.leastPercent)
				}
			})
		})
	}
}
