package cluster

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// Behind a full sink, commands that only remove or renew use the reserve, and those that add are held back.
func TestTrimsPassAFullSink(t *testing.T) {
	request := func(r structure.Request) space.Op {
		return space.Op{Code: space.OpStructure, Value: structure.Encode(nil, r)}
	}
	trim, push := request(&structure.TrimList{Stop: 1}), request(&structure.Push{Values: [][]byte{{1}}})
	sequence := func(a, b space.Op) space.Op {
		return request(&structure.Sequence{Kind: structure.List, Requests: [][]byte{a.Value, b.Value}})
	}
	b := &backpressureState{limit: 100, behind: map[space.PartitionID]string{0: "shop"}}
	for i, c := range []struct {
		op   space.Op
		held bool
	}{
		{trim, false}, {request(&structure.TrimStream{By: structure.KeepLast}), false}, {sequence(trim, trim), false},
		{space.Op{Code: space.OpRenew}, false}, {space.Op{Code: space.OpChange, Mutations: []space.Mutation{{Code: space.MutUnset}}}, false},
		{push, true}, {sequence(trim, push), true}, {space.Op{Code: space.OpWrite}, true},
		{space.Op{Code: space.OpChange, Mutations: []space.Mutation{{Code: space.MutUnset}, {Code: space.MutSet}}}, true},
	} {
		if err := b.refuses(0, &space.Command{Ops: []space.Op{c.op}}, b.limit); errors.Is(err, ErrHeldBack) != c.held {
			t.Errorf("operation %d: %v", i, err)
		}
	}
}

// The buffers follow the memory limit, unless the configuration sets them.
func TestBuffersFollowMaxMemory(t *testing.T) {
	c := NodeConfig{MaxMemory: 512 << 20, BacklogBytes: 7}
	c.fillDefaults()
	if c.RetentionBytes != 32<<20 || c.BacklogBytes != 7 || c.Logs.MemTableBytes != 4<<20 || c.Logs.CacheBytes != 9<<20 {
		t.Errorf("%+v", c)
	}
	if s := budget.SizesFor(0, 0); s.Retention != DefaultRetentionBytes || s.Backlog != DefaultBacklogBytes {
		t.Errorf("without a limit: %+v", s)
	}
}
