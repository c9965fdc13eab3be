package router

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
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
func taking(t *testing.T, way func(space.PartitionID) time.Duration) (*Router, *countingMember) {
	s := &countingMember{answers: map[uint64]space.Reply{}}
	s.before = func(_ context.Context, _ int, subs []rpc.Submission) { time.Sleep(way(subs[0].Partition)) }
	r := NewRouter(RouterConfig{Topology: threeGroups{}, Self: "c", Local: s})
	t.Cleanup(func() { r.Close() })
	return r, s
}

// keepCalling makes callers write for a second, each to the partitions that to picks, and returns
// the number of writes of each.
func keepCalling(t *testing.T, r *Router, callers int, to func(caller int, draw *rand.Rand) int) []int {
	counts, end := make([]int, callers), time.Now().Add(time.Second)
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			for draw := rand.New(rand.NewPCG(1, uint64(i))); time.Now().Before(end); counts[i]++ {
				c := countIn(space.PartitionID(to(i, draw)), 1, "k")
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

// Callers that alternate between groups are nearly all in every round. Without the barrier, batches
// would be little more than half as large.
func TestRequestsToSeveralGroupsLeaveTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := taking(t, func(p space.PartitionID) time.Duration { return time.Duration(3000+370*int(p)) * time.Microsecond })
		const callers = 60
		keepCalling(t, r, callers, func(_ int, draw *rand.Rand) int { return draw.IntN(3) })
		if each := float64(s.count) / float64(len(s.requests)); each < 0.75*callers/3 {
			t.Errorf("a request had %.1f of %d callers on average", each, callers)
		}
	})
}

// Each request to a slow group delays the callers of another group by the duration of one request.
func TestASlowGroupBreaksTheWave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answered atomic.Bool
		r, _ := taking(t, func(p space.PartitionID) time.Duration {
			if p == 0 && answered.Swap(true) { // its first reply was fast, so the link does not count as slow
				return 50 * time.Millisecond
			}
			return time.Millisecond
		})
		counts := keepCalling(t, r, 40, func(caller int, _ *rand.Rand) int { return caller % 2 })
		for caller := 1; caller < len(counts); caller += 2 {
			if counts[caller] < 450 { // in every other request at least
				t.Fatalf("caller %d has written %d times in a second", caller, counts[caller])
			}
		}
	})
}

// Small batches do not wait at the barrier.
func TestFewCallersMakeNoWave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := taking(t, func(p space.PartitionID) time.Duration { return time.Duration(2+p) * time.Millisecond })
		counts := keepCalling(t, r, 3, func(caller int, _ *rand.Rand) int { return caller })
		if counts[0] != 500 || counts[1] != 334 || counts[2] != 250 {
			t.Errorf("in a second they have written %v times", counts)
		}
	})
}

// A caller may give up at the barrier. Its write has had no effect, and the next caller in the
// queue flushes.
func TestACallerLeavesBeforeTheWave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &countingMember{}
		r := counted(t, s)
		defer r.Close()
		w := &r.writeBatchers[1]
		w.mu.waiters, w.mu.took = minWaitersForBarrier, 4*time.Millisecond
		r.barrier.enter()
		time.Sleep(2 * time.Millisecond)

		ctx, leave := context.WithCancel(t.Context())
		first, others := callerGroup{t: t, r: r}, callerGroup{t: t, r: r}
		first.start(ctx, countIn(0, 1, "leaves"))
		others.start(t.Context(), countIn(0, 1, "stays"))
		expectRequests(t, s)
		leave()
		first.wg.Wait()
		if err := first.calls[0].Err; !errors.Is(err, rpc.ErrUnavailable) {
			t.Errorf("who has left was told %v", err)
		}
		others.wait()
		expectRequests(t, s, []string{"stays"})
	})
}
