package cluster

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// A replica lets go of its partitions before it reads a snapshot only if both do not fit into memory. If the snapshot
// then fails, it stops instead of going on without a state.
func TestRestoreDropsTheOldStateIfItMust(t *testing.T) {
	host := func() *groupFSM { return quietHost(t, space.New(0, space.History{1})) }
	var snapshot bytes.Buffer
	img, err := host().Image()
	if err == nil {
		err = img.Export(&snapshot)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ lacks, cut bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		h, content := host(), snapshot.Bytes()
		if c.cut {
			content = content[:len(content)/2]
		}
		var stopped error
		h.lacksMemoryFor, h.end = func(int64) bool { return c.lacks }, func(err error) { stopped = err }
		held := false
		_, err := h.Restore(io.MultiReader(readerFunc(func([]byte) (int, error) {
			held = len(h.all()) > 0
			return 0, io.EOF
		}), bytes.NewReader(content)))
		if held == c.lacks || (err != nil) != c.cut || (stopped != nil) != (c.lacks && c.cut) || stopped == nil && len(h.all()) != 1 {
			t.Errorf("%+v: held the old state: %v; %v; stopped: %v", c, held, err, stopped)
		}
	}
}

// A replica that was far behind holds less than the snapshot. It drops its partitions once what it has read does not
// fit beside them.
func TestRestoreDropsTheOldStateWhenTheSnapshotIsLarger(t *testing.T) {
	const room = 3 * restoreCheckBytes
	h := quietHost(t, space.New(0, space.History{1}))
	h.lacksMemoryFor = func(bytes int64) bool { return bytes >= room }
	guard := newRestoreGuard(h, bytes.NewReader(make([]byte, 2*room)))
	for read := restoreCheckBytes; read <= 2*room; read += restoreCheckBytes {
		if _, err := io.CopyN(io.Discard, guard, restoreCheckBytes); err != nil {
			t.Fatal(err)
		}
		if held, want := len(h.all()) > 0, read < room; held != want || guard.dropped == want {
			t.Errorf("after %d bytes: holds the old state: %v, dropped: %v", read, held, guard.dropped)
		}
	}
}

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
	e := nodeEnv{cfg: NodeConfig{MaxMemory: 512 << 20, BacklogBytes: 7}}
	e.applySizes()
	if c := &e.cfg; c.RetentionBytes != 32<<20 || c.BacklogBytes != 7 || c.Logs.MemTableBytes != 4<<20 || c.Logs.CacheBytes != 9<<20 {
		t.Errorf("%+v", c)
	}
	if s := budget.SizesFor(0, 0); s.Retention != DefaultRetentionBytes || s.Backlog != DefaultBacklogBytes {
		t.Errorf("without a limit: %+v", s)
	}
}
