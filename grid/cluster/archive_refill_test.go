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
		{"a page is larger than the share", 2400, 1000, refillTo},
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
				var use spaceUse
				for range 2 * refillRest {
					time.Sleep(dutyEvery)
					if use = n.useOf(made.Space, raised); use.uneven || use.above(archiveTo) {
						t.Fatalf("the space was refilled too far: %+v", use)
					}
				}
				if !use.above(c.leastPercent - 1) {
					t.Errorf("the space was not refilled: %+v", use)
				}
			})
		})
	}
}
