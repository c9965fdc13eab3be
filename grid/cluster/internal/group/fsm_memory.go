package group

import (
	"io"
	"runtime"

	"github.com/spacegrid/spacegrid/grid/space"
)

// restoreCheckBytes is how much of a snapshot is read between two checks of the memory.
const restoreCheckBytes = 1 << 20

// restoreGuard reads a snapshot for FSM.Restore, and drops the old partitions as soon as they do not
// fit into memory beside the new ones. Until the snapshot is read, the replica then serves nothing, like a new one.
//
// The first check assumes that the snapshot is as large as the old state. A replica that was far behind
// gets a larger one, so the check is repeated while the snapshot is read.
type restoreGuard struct {
	fsm           *FSM
	from          io.Reader
	read, checked int64 // bytes: so far, and at the last check
	dropped       bool
}

func newRestoreGuard(h *FSM, from io.Reader) *restoreGuard {
	g := &restoreGuard{fsm: h, from: from}
	g.makeRoomFor(h.Bytes())
	return g
}

func (g *restoreGuard) Read(b []byte) (int, error) {
	n, err := g.from.Read(b)
	if g.read += int64(n); g.read-g.checked >= restoreCheckBytes {
		g.checked = g.read
		// Memory is measured at the last garbage collection, so count all bytes read as not yet included.
		g.makeRoomFor(g.read)
	}
	return n, err
}

// makeRoomFor drops the old partitions if the member has no room for so many bytes more.
func (g *restoreGuard) makeRoomFor(bytes int64) {
	h := g.fsm
	if len(h.All()) == 0 || h.LacksMemoryFor == nil || !h.LacksMemoryFor(bytes) {
		return
	}
	g.dropped = true
	h.partitions.Store(map[space.PartitionID]*Hosted{})
	h.Restored()
	runtime.GC() // a snapshot is read faster than a concurrent collection frees the old state
}

// Bytes returns the size of the entries and changelogs of all partitions. Only the apply goroutine may call it.
func (h *FSM) Bytes() (sum int64) {
	for _, p := range h.All() {
		status := p.Status()
		sum += status.Bytes + status.LogBytes
	}
	return sum
}
