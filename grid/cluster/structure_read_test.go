package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A read finds a list, which is deleted before its elements are read. The space has other entries in the archive.
func TestAStructureThatGoesDuringAReadIsNotFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{Partitions: 4, HoldBackWait: time.Minute})
		g.stores = map[string]*memoryStore{"a": newMemoryStore()}
		g.start("a")
		g.ready()
		r := g.nodes["a"].Router()
		get := Get{Partition: at(r, "list"), Space: fillLimited(t, r), Key: []byte("list"), Query: &structure.Query{}}
		h := g.nodes["a"].replicaOf(r.State().Table[get.Partition])
		p := h.FSM.Partition(get.Partition)

		push := structure.Encode(nil, &structure.Push{Values: [][]byte{{1}}})
		one(t, r, "list", space.Op{Code: space.OpStructure, Space: get.Space, Key: get.Key, Value: push})
		var found Found
		if found.Entry, found.Code = p.Get(get.Space, get.Key); !found.Entry.Kind.IsStructure() {
			t.Fatalf("the list: %+v", found)
		}
		one(t, r, "list", space.Op{Code: space.OpTake, Space: get.Space, Key: get.Key})

		if err := h.answerQuery(t.Context(), p, &get, &found); err != nil || found.Code != space.CodeNotFound {
			t.Errorf("got %v, %v; want not found", found.Code, err)
		}
	})
}
