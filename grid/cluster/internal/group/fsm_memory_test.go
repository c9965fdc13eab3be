package group

import (
	"bytes"
	"io"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A replica lets go of its partitions before it reads a snapshot only if both do not fit into memory. If the snapshot
// then fails, it stops instead of going on without a state.
func TestRestoreDropsTheOldStateIfItMust(t *testing.T) {
	host := func() *FSM { return quietHost(t, space.New(0, space.History{1})) }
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
		h.LacksMemoryFor, h.End = func(int64) bool { return c.lacks }, func(err error) { stopped = err }
		held := false
		_, err := h.Restore(io.MultiReader(readerFunc(func([]byte) (int, error) {
			held = len(h.All()) > 0
			return 0, io.EOF
		}), bytes.NewReader(content)))
		if held == c.lacks || (err != nil) != c.cut || (stopped != nil) != (c.lacks && c.cut) || stopped == nil && len(h.All()) != 1 {
			t.Errorf("%+v: held the old state: %v; %v; stopped: %v", c, held, err, stopped)
		}
	}
}

// A replica that was far behind holds less than the snapshot. It drops its partitions once what it has read does not
// fit beside them.
func TestRestoreDropsTheOldStateWhenTheSnapshotIsLarger(t *testing.T) {
	const room = 3 * restoreCheckBytes
	h := quietHost(t, space.New(0, space.History{1}))
	h.LacksMemoryFor = func(bytes int64) bool { return bytes >= room }
	guard := newRestoreGuard(h, bytes.NewReader(make([]byte, 2*room)))
	for read := restoreCheckBytes; read <= 2*room; read += restoreCheckBytes {
		if _, err := io.CopyN(io.Discard, guard, restoreCheckBytes); err != nil {
			t.Fatal(err)
		}
		if held, want := len(h.All()) > 0, read < room; held != want || guard.dropped == want {
			t.Errorf("after %d bytes: holds the old state: %v, dropped: %v", read, held, guard.dropped)
		}
	}
}
