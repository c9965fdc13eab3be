package overview

import (
	"math"
	"runtime/metrics"

	"github.com/pbnjay/memory"
)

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
