package collector

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/spacegrid/spacegrid/internal/pace"
)

const (
	paceEvery = time.Second

	// A collection costs by the memory that has pointers, and entries, changes and logs have
	// none. So the heap may grow between two collections by what has pointers, by
	// plainPercent of the rest and by growthBytes, but by mostPercent at most.
	plainPercent = 15
	growthBytes  = 48 << 20
	mostPercent  = 50

	// A process rests when it allocates less than idleBytes in paceEvery. After idleSamples of
	// those, by when resting groups have dropped their logs, it hands back what a load of
	// loadBytes or more has left behind. Go would keep that for minutes.
	idleBytes   = 4 << 20
	idleSamples = 16
	loadBytes   = 64 << 20
)

// adjustGC sets the collector by what the heap holds.
func adjustGC(ctx context.Context) {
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
		// Setting it stops the world, so small differences are let be.
		if want := growth(heap[0].Value.Uint64(), heap[1].Value.Uint64()); want < set-2 || want > set+2 {
			debug.SetGCPercent(want)
			set = want
		}
		// Handing back holds requests up for a tenth of a second where they lack processors.
		if over = l.over(heap[2].Value.Uint64()) || over && l.idle > 0; over && !pace.CPUBusy() {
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

// loadTracker follows what a process allocates.
type loadTracker struct {
	allocated uint64 // in all, at the last look
	busy      uint64 // while it did not rest, since memory was handed back
	idle      int    // looks in a row
}

// over takes one look, and reports once that a load is over.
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
