package resp

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// Connections that are runnable together are usually all served before the first one writes. A lone
// connection soon stops yielding.
func TestRepliesWaitForOthersWhoAreReady(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const conns, batches = 20, 100
	var served, inCompany atomic.Int64
	var wg sync.WaitGroup
	for range conns {
		wg.Go(func() {
			var m replyYield
			for range batches {
				before := served.Load()
				if m.yield(&served); served.Load() > before+1 {
					inCompany.Add(1)
				}
			}
		})
	}
	wg.Wait()
	if n := inCompany.Load(); served.Load() != conns*batches || n < conns*batches/2 {
		t.Errorf("of %d batches, %d were served beside others", served.Load(), n)
	}

	var m replyYield
	looks := 0
	for range 10 * yieldMaxSkip {
		if m.left == 0 {
			looks++
		}
		m.yield(&served)
	}
	if looks < 10 || looks > 20 {
		t.Errorf("alone it has looked for others %d times", looks)
	}
}
