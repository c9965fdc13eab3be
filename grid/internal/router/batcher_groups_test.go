package router

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// threeGroups is onlyC with a group for each of its first three partitions.
type threeGroups struct{ onlyC }

func (t threeGroups) State() *control.State {
	s := t.onlyC.State()
	s.Table = []control.GroupID{1, 2, 3}
	s.Groups = append(s.Groups, control.Group{ID: 2, Replicas: s.Groups[0].Replicas}, control.Group{ID: 3, Replicas: s.Groups[0].Replicas})
	return s
}

// taking returns a router to three groups, whose request latencies are given by way.
func taking(t *testing.T, way func(space.PartitionID) time.Duration) *Router {
	s := &countingMember{answers: map[uint64]space.Reply{}}
	s.before = func(_ context.Context, _ int, subs []rpc.Submission) { time.Sleep(way(subs[0].Partition)) }
	r := NewRouter(RouterConfig{Topology: threeGroups{}, Self: "c", Local: s})
	t.Cleanup(func() { r.Close() })
	return r
}

// keepCalling makes callers write for a second, each to the partitions that to picks, and returns
// the number of writes of each.
func keepCalling(t *testing.T, r *Router, callers int, to func(caller int) int) []int {
	counts, end := make([]int, callers), time.Now().Add(time.Second)
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			for ; time.Now().Before(end); counts[i]++ {
				c := countIn(space.PartitionID(to(i)), 1, "k")
				if r.Do(t.Context(), []*Call{c}); Failure(c) != nil {
					t.Error(Failure(c))
					return
				}
			}
		})
	}
	wg.Wait()
	return counts
}

// The callers of one group do not wait for the requests to another, however many they are.
func TestGroupsDoNotDelayEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := taking(t, func(p space.PartitionID) time.Duration {
			return []time.Duration{time.Millisecond, 4 * time.Millisecond}[p]
		})
		counts := keepCalling(t, r, 40, func(caller int) int { return caller % 2 })
		for caller := 0; caller < len(counts); caller += 2 {
			if counts[caller] < 500 { // in every other request at least
				t.Fatalf("caller %d has written %d times in a second, want 500", caller, counts[caller])
			}
		}
	})
}
