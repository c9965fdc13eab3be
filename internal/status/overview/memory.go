package overview

import (
	"math"
	"runtime/metrics"

	"github.com/pbnjay/memory"
)

// MemoryShare returns this process's live heap as a share of its limit, or 0 if that is unknown.
func MemoryShare() float64 {
	m := readMemory()
	if m.Limit == 0 {
		return 0
	}
	return float64(m.Live) / float64(m.Limit)
}

// readMemory asks the runtime, in a way that does not stop the world.
func readMemory() Memory {
	s := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"},
	}
	metrics.Read(s)
	m := Memory{Used: s[0].Value.Uint64() - s[1].Value.Uint64(), Live: s[2].Value.Uint64(), Limit: s[3].Value.Uint64()}
	if m.Limit == math.MaxInt64 {
		m.Limit = memory.TotalMemory()
	}
	return m
}
