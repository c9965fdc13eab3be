package collector

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

const (
	paceEvery = time.Second

	// A collection costs by the memory that has pointers, and entries, changes and logs have
	// none. So the heap may grow between two collections by what has pointers, by
	// plainPercent of the rest and by growthBytes, but by mostPercent at most.
	plainPercent = 15
	growthBytes  = 48 << 20
	mostPercent  = 50

	// A collection of a small heap still costs milliseconds, in which calls run slower. So while a process allocates
	// busyBytes in paceEvery, its heap may grow by busyRoom, but at most by 1/busyShare of its limit and by mostBusyPercent.
	busyBytes       = 8 << 20
	busyRoom        = 128 << 20
	busyShare       = 8
	mostBusyPercent = 400

	// A process is idle when it allocates less than idleBytes in paceEvery. After idleSamples such
	// intervals in a row, idle groups have dropped their logs. If the preceding load allocated at
	// least loadBytes, the process then returns its free memory to the OS. Go would keep it for
	// minutes.
	idleBytes   = 4 << 20
	idleSamples = 16
	loadBytes   = 64 << 20
)

// adjustGC adapts the GC percentage to the contents of the heap and to the load, until ctx ends. limit is the memory that the
// process may take, or 0.
func adjustGC(ctx context.Context, limit int64) {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	var l loadTracker
	set, over := mostPercent, false
	for tick := time.Tick(paceEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		metrics.Read(heap)
		live, allocated := heap[0].Value.Uint64(), heap[2].Value.Uint64()
		want := max(growth(live, heap[1].Value.Uint64()), busyGrowth(live, allocated-l.allocated, limit))
		// Setting it stops the world, so small differences are ignored.
		if want < set-2 || want > set+2 {
			debug.SetGCPercent(want)
			set = want
		}
		// Releasing memory delays requests by a tenth of a second when processors are scarce.
		if over = l.over(allocated) || over && l.idle > 0; over && !pace.CPUBusy() {
			over = false
			runtime.GC() // pools are emptied by two collections
			debug.FreeOSMemory()
		}
	}
}

// growth returns by how many percent a heap may grow, of whose live bytes some have pointers.
func growth(live, pointers uint64) int {
	pointers = min(pointers, live)
	room := pointers + (live-pointers)*plainPercent/100 + growthBytes
	return int(min(room*100/max(live, 1), mostPercent))
}

// busyGrowth returns by how many percent a heap may grow because the process has just allocated so many bytes.
func busyGrowth(live, allocated uint64, limit int64) int {
	if allocated < busyBytes {
		return 0
	}
	room := uint64(busyRoom)
	if limit > 0 {
		room = min(room, uint64(limit)/busyShare)
	}
	return int(min(room*100/max(live, 1), mostBusyPercent))
}

// loadTracker detects the end of a burst of allocations.
type loadTracker struct {
	allocated uint64 // total at the last sample
	busy      uint64 // bytes allocated while not idle, since memory was last released
	idle      int    // consecutive idle samples
}

// over records a sample. It returns true once for each burst that has ended.
func (l *loadTracker) over(allocated uint64) bool {
	grown := allocated - l.allocated
	l.allocated = allocated
	if l.idle++; grown >= idleBytes {
		l.busy, l.idle = l.busy+grown, 0
	}
	if l.idle < idleSamples || l.busy < loadBytes {
		return false
	}
	l.busy = 0
	return true
}
