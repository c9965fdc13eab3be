package cluster

import (
	"bytes"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// Readers take no lock. One that has seen the first write of a command sees its last one too.
func TestReadsSeeACommandWhole(t *testing.T) {
	n, err := openNode(t.Context(), NodeConfig{Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := n.Router()
	id := defaultSpace(t, r)
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer done.Store(true)
		for round := range sweeptest.Count(40) {
			c := &Call{}
			for i := range 2000 {
				c.Ops = append(c.Ops, space.Op{Code: space.OpWrite, Space: id, Key: []byte(strconv.Itoa(i)), Value: []byte(strconv.Itoa(10 + round))})
			}
			if r.Do(t.Context(), []*Call{c}); c.Err != nil {
				t.Error(c.Err)
			}
		}
	})
	for !done.Load() {
		first, _ := read(t, r, id, "0")
		if last, _ := read(t, r, id, "1999"); last < first {
			t.Fatalf("the first key was of round %q, and then the last one of round %q", first, last)
		}
		// The same in one request to the leader, which passes the barrier before its first read.
		gets := slices.Repeat([]Get{{Space: id, Key: []byte("0")}, {Space: id, Key: []byte("1999")}}, 500)
		found, err := n.Read(t.Context(), r.State().Table[0], Linearizable, gets)
		if err != nil || !slices.IsSortedFunc(found, func(a, b Found) int { return bytes.Compare(a.Entry.Value, b.Entry.Value) }) {
			t.Fatalf("a read of one request has gone back to an earlier round: %v", err)
		}
	}
}

// During a cold start, a read waits for its partition if the store cannot answer it: one of elements, or one in
// a partition that had a prepared transaction when its members stopped.
func TestReadsThatAStoreCannotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, store := newRig(t, 1, NodeConfig{}), newMemoryStore()
		g.stores = map[string]*memoryStore{"a": store}
		g.start("a")
		g.ready()
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		push := structop.Op([]byte("list"), &structure.Push{Values: [][]byte{{1}}})
		push.Space = id
		one(t, r, "list", push)
		prepare := &Call{Partition: at(r, "b"), Ops: []space.Op{
			{Code: space.OpPrepare, Txn: space.TxnID{Session: 1, Number: 1}, Target: 1 << 60, Lease: time.Minute},
			{Code: space.OpWrite, Space: id, Key: []byte("b"), Value: []byte("new")},
		}}
		if r.Do(t.Context(), []*Call{prepare}); prepare.Reply.Err() != nil || at(r, "b") == at(r, "list") {
			t.Fatal(prepare.Reply.Err(), at(r, "b"))
		}
		if err := g.nodes["a"].Close(); err != nil {
			t.Fatal(err)
		}
		store.slow = make(chan struct{})
		defer close(store.slow)
		g.start("a")
		r = g.nodes["a"].Router()
		g.eventually("the cluster is formed", func() bool { return len(r.State().Table) > 0 })
		if _, found := read(t, r, id, "list"); !found {
			t.Error("the entry of the list is not read from the store")
		}
		elements := structure.QueryOf(structure.Encode(nil, &structure.Dump{Kind: structure.List, Limit: 1}))
		for key, query := range map[string]*structure.Query{"list": elements, "b": nil} {
			l := &Lookup{Get: Get{Partition: at(r, key), Space: id, Key: []byte(key), Query: query}}
			if r.Read(t.Context(), Linearizable, []*Lookup{l}); l.Err == nil {
				t.Errorf("%s was answered from the store: %+v", key, l.Found)
			}
		}
	})
}

// A new space is never reported as missing, however long its definition takes to commit in a partition.
func TestANewSpaceInASlowGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{})
		g.start("a")
		g.ready()
		r := g.nodes["a"].Router()
		resume, err := g.nodes["a"].replicaOf(r.State().Table[at(r, "k")]).Raft.Pause(t.Context(), func() {})
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { time.Sleep(3 * definitionWait); resume() })
		if _, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "new"}}); err != nil {
			t.Fatal(err)
		}
		def, _ := r.State().Space("new")
		wg.Go(func() {
			if _, err := r.Explain(t.Context(), Match{Space: def.ID, Limit: 1}); err != nil {
				t.Errorf("the state of its indexes: %v", err)
			}
		})
		l := &Lookup{Get: Get{Partition: at(r, "k"), Space: def.ID, Key: []byte("k")}}
		if r.Read(t.Context(), Linearizable, []*Lookup{l}); l.Err != nil || l.Found.Code != space.CodeNotFound {
			t.Errorf("a read: %v, %v", l.Found.Code, l.Err)
		}
	})
}
