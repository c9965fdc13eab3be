package cluster

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A long queue is served in arrival order and without a pause, although each batch takes time to be
// applied. A write or failure at any position does not change the order.
func TestRowsFollowEachOther(t *testing.T) {
	const callers, each, applying = 60, time.Millisecond, 4 * time.Millisecond
	for _, between := range []string{"nothing", "a write", "a failure"} {
		for place := 0; place < callers && (place == 0 || between != "nothing"); place += 13 {
			t.Run(fmt.Sprint(between, " at ", place), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var x *queueing
					wrote := false
					c := &turnstile{during: func(_ context.Context, call *Invocation) {
						if between == "a write" && string(call.Body) == strconv.Itoa(place) && !wrote {
							wrote = true
							one(t, x.r, "hot", space.Op{Code: space.OpChange, Space: defaultSpace(t, x.r), Key: []byte("hot"), Mutations: []space.Mutation{{Code: space.MutAdd, Arg: []byte{100}}}})
						}
						time.Sleep(each)
					}}
					x = queueingAmongThree(t, c, applying/2)
					start, got := time.Now(), make([]int, callers)
					for i := range callers {
						if between == "a failure" && i == place {
							x.come(t.Context(), spoilt, func(int, error) {})
						}
						x.come(t.Context(), strconv.Itoa(i), func(n int, err error) {
							if got[i] = n; err != nil {
								t.Error(err)
							}
						})
					}
					x.wg.Wait()
					for i, n := range got {
						if n != i+2 && (!wrote || n != i+102) {
							t.Fatalf("in the order of their coming, callers were answered %v", got)
						}
					}
					if took := time.Since(start); between == "nothing" && (took > held50+callers*each+3*applying || c.runs.Load() != callers+2) {
						t.Errorf("%d runs in %v", c.runs.Load(), took)
					}
				})
			})
		}
	}
}

// A call that arrives while a long batch is in flight is run at once, although the queue was empty.
func TestLatecomersAreRunBehindALongRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const way = 5 * time.Millisecond
		c := &turnstile{}
		x := queueingAmongThree(t, c, way)
		var got numbers
		got.add(1)
		answered := func(n int, err error) {
			if got.add(n); err != nil {
				t.Error(err)
			}
		}
		for range hotkey.LongBatch {
			x.come(t.Context(), "", answered)
		}
		time.Sleep(held50 + 3*way) // the first batch is done, and theirs has reached the followers
		before := c.runs.Load()
		x.come(t.Context(), "", answered)
		got.mu.Lock()
		answers := len(got.got)
		got.mu.Unlock()
		if before != hotkey.LongBatch+2 || c.runs.Load() != before+1 || answers != 1 {
			t.Errorf("%d runs before the latecomer and %d with it, %d answers", before, c.runs.Load(), answers)
		}
		x.wg.Wait()
		got.once(t)
	})
}

// queueingAmongThree is newQueueing at the leader of three members, with a network delay of way from
// then on.
func queueingAmongThree(t *testing.T, c *turnstile, way time.Duration) (x *queueing) {
	t.Helper()
	g := newRig(t, 3, NodeConfig{Partitions: 1, Handlers: c})
	g.start("a", "b", "c")
	g.ready()
	g.eventually("the cluster is whole", g.whole)
	g.eventually("it is at its level", func() bool { return g.levels(space.NewestLevel) })
	for _, n := range g.nodes {
		if n.replicaOf(1).serving() != nil {
			x = queueingAt(t, n, c)
		}
	}
	for i := range 9 {
		g.net.Delay(name(i/3), name(i%3), way)
	}
	return x
}
