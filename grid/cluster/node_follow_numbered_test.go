package cluster

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A member's stream has the numbered fields of a change, whether or not the member has a replica of it.
func TestEveryMemberFollowsNumberedFields(t *testing.T) {
	inRig(t, 2, NodeConfig{Groups: 1, Copies: 1, Partitions: 2}, func(t *testing.T, g *rig, r *Router) {
		id, label := defaultSpace(t, r), space.Label{Events: 4, Origin: 7}
		ctx, cancel := context.WithCancel(t.Context())
		var following sync.WaitGroup
		defer following.Wait()
		defer cancel()
		labels := make(chan space.Label, len(g.nodes))
		for _, n := range g.nodes {
			following.Go(func() {
				_ = n.Router().Follow(ctx, everywhere(r, id), func(it FollowItem) error { // ends with ctx
					for i := range it.Changes {
						labels <- it.Changes[i].Label()
					}
					return nil
				})
			})
		}
		time.Sleep(time.Second)
		one(t, r, "k", space.Op{Code: space.OpWrite, Space: id, Key: []byte("k"), Value: []byte("v"), Label: &label})
		time.Sleep(time.Second)
		synctest.Wait()
		if len(labels) != len(g.nodes) {
			t.Fatalf("%d of %d members got the change", len(labels), len(g.nodes))
		}
		for range g.nodes {
			if got := <-labels; got != label {
				t.Errorf("a member got the label %+v, want %+v", got, label)
			}
		}
	})
}
