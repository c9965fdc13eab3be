package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// While partitions are loading, any member serves reads by key from the stores. Reads that a store
// cannot answer reliably wait, as do writes. No read is served from a store once a write may have
// been acknowledged.
func TestReadsWhileLoading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{})
		members := []string{"a", "b", "c"}
		g.stores = map[string]*memoryStore{}
		for _, m := range members {
			g.stores[m] = newMemoryStore()
		}
		g.start(members...)
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		write(t, r, id, "kept", "first")
		one(t, r, "leased", space.Op{Code: space.OpWrite, Space: id, Key: []byte("leased"), Value: []byte("short"), Lease: time.Hour})
		time.Sleep(time.Second)
		loaded := make(chan struct{})
		for _, m := range members {
			g.stores[m].freeze()
			g.crash(m)
			g.stores[m].thaw()
			g.stores[m].slow = loaded
		}
		time.Sleep(time.Second)
		g.start(members...)
		for _, m := range members {
			r = g.nodes[m].Router()
			g.eventually("the cluster is formed", func() bool { return len(r.State().Table) > 0 })
			if v, ok := read(t, r, id, "kept"); v != "first" || !ok {
				t.Errorf("%s: the entry is %q, %t while it is being loaded", m, v, ok)
			}
			if v, ok := read(t, r, id, "none"); ok {
				t.Errorf("%s: an entry that nobody wrote is %q", m, v)
			}
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		l := &Lookup{Get: Get{Partition: at(r, "leased"), Space: id, Key: []byte("leased")}}
		if r.Read(short, Linearizable, []*Lookup{l}); !errors.Is(l.Err, ErrUnavailable) {
			t.Errorf("an entry whose lease may have ended is answered: %+v", l)
		}
		second := &Call{Partition: at(r, "kept"), Ops: []space.Op{{Code: space.OpWrite, Space: id, Key: []byte("kept"), Value: []byte("second")}}}
		written := make(chan struct{})
		go func() {
			defer close(written)
			r.Do(t.Context(), []*Call{second})
		}()
		time.Sleep(time.Second)
		select {
		case <-written:
			t.Error("a write was acknowledged before its partition was there")
		default:
		}
		close(loaded)
		<-written
		if second.Err != nil {
			t.Fatal(second.Err)
		}
		for _, m := range members {
			if v, _ := read(t, g.nodes[m].Router(), id, "kept"); v != "second" {
				t.Errorf("%s: the entry is %q after a write was acknowledged", m, v)
			}
		}
	})
}
