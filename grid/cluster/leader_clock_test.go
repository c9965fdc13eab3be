package cluster

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A clock that is set while its member runs is not taken for an outage after the next crash.
func TestSettingTheClockEndsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset atomic.Int64
		g := newRig(t, 1, NodeConfig{Dir: "data", Partitions: 1, Wall: func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }})
		g.start("a")
		g.ready()
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		for key, lease := range map[string]time.Duration{"short": time.Minute, "long": time.Hour} {
			one(t, r, key, space.Op{Code: space.OpWrite, Space: id, Key: []byte(key), Value: []byte("v"), Lease: lease})
		}
		offset.Store(int64(24 * time.Hour))
		time.Sleep(2 * clockEvery * dutyEvery)
		g.crash("a")
		time.Sleep(time.Minute)
		g.start("a")
		g.ready()
		for key, want := range map[string]space.Code{"short": space.CodeNotFound, "long": space.OK} {
			l := &Lookup{Get: Get{Space: id, Key: []byte(key)}}
			if g.nodes["a"].Router().Read(t.Context(), Linearizable, []*Lookup{l}); l.Err != nil || l.Found.Code != want {
				t.Errorf("%s: %v, %v, want %v", key, l.Found.Code, l.Err, want)
			}
		}
	})
}

// A new leader with a wrong wall clock and no clock reading of its own, as just after a start, uses
// the readings of the others.
func TestNewLeaderWithAWrongClockEndsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset atomic.Int64
		g := newRig(t, 3, NodeConfig{Partitions: 1, Wall: func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		one(t, r, "k", space.Op{Code: space.OpWrite, Space: id, Key: []byte("k"), Value: []byte("v"), Lease: time.Hour})
		time.Sleep(4 * clocksEvery)
		var leader *groupReplica
		for _, n := range g.nodes {
			if h := n.replicaOf(1); h.serving() != nil {
				leader = h
			} else {
				n.clocks.readings.Clear()
			}
		}
		offset.Store(int64(24 * time.Hour))
		before := leader.serving()
		leader.HandOver(t.Context())
		g.eventually("another member leads", func() bool { return leader.serving() != before })
		if _, ok := read(t, r, id, "k"); !ok {
			t.Error("the lease has ended")
		}
	})
}
