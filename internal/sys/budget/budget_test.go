package budget

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Without limits, and on large machines, the buffers have their full sizes. Under any limit they take at most a
// quarter of it, and the reserves of the disk keep their order.
func TestSizesFollowTheLimits(t *testing.T) {
	full, large := SizesFor(0, 0), SizesFor(4<<30, 16<<30)
	if large.Scripts = 0; full != large || full.Retention != 256*mib || full.Backlog != 512*mib || full.StoreCache != 256*mib || full.LogCache != 72*mib {
		t.Errorf("without limits %+v, on a large machine %+v", full, large)
	}
	for limit := int64(MinMemory); limit < 1<<40; limit *= 2 {
		s := SizesFor(limit, 0)
		if sum := s.Backlog + s.Scripts + s.StoreCache + s.LogCache + s.RecentLog; sum > limit/4 || s.Retention > s.Backlog/2 {
			t.Errorf("%d of %d bytes of memory: %+v", sum, limit, s)
		}
		if s = SizesFor(0, limit); s.StoreReserve >= s.Ballast || s.Ballast > s.Reserve/2 || s.Ballast < 2*(s.StoreMemTable+s.LogMemTable) {
			t.Errorf("a disk of %d bytes: %+v", limit, s)
		}
	}
}

// A level rises at its mark, and leaves Full only some way below it.
func TestLevels(t *testing.T) {
	var memory, disk Level
	for i, step := range []struct {
		needed, free int64
		want         Level
	}{
		{69, 1400, Normal}, {70, 1399, High}, {79, 1000, High}, {80, 999, Full}, {86, 600, Full}, {87, 599, Critical},
		{77, 1099, Full}, {76, 1100, High}, {79, 1000, High}, {0, 5000, Normal},
	} {
		memory, disk = MemoryLevel(100, step.needed, memory), Disk{Free: step.free, Reserve: 800, Snapshots: 200}.Level(disk)
		if memory != step.want || disk != step.want {
			t.Errorf("step %d: memory at %d and disk at %d, want %d", i, memory, disk, step.want)
		}
	}
	if MemoryLevel(0, 1<<40, Full) != Normal {
		t.Error("there is no limit")
	}
}

// Needed counts what is reachable, and not garbage.
func TestNeededIsTheLiveMemory(t *testing.T) {
	const size = 64 * mib
	held := make([]byte, size)
	runtime.GC()
	with := Needed()
	runtime.KeepAlive(held)
	runtime.GC()
	if freed := with - Needed(); freed < size*3/4 {
		t.Errorf("%d of %d bytes were freed", freed, size)
	}
}

// Requests that each need more than the whole pool all finish, and never hold more than the pool and one request.
func TestPoolBoundsRequestsWithoutDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, each = 10, 30
		pool := NewPool(size)
		var mu sync.Mutex
		var wg sync.WaitGroup
		held, peak := 0, 0
		count := func(bytes int) {
			mu.Lock()
			defer mu.Unlock()
			held += bytes
			peak = max(peak, held)
		}
		for range 20 {
			wg.Go(func() {
				r := pool.Reserve()
				defer r.Release()
				for range each {
					if err := r.Grow(t.Context(), 1); err != nil {
						t.Error(err)
					}
					count(1)
					time.Sleep(time.Millisecond)
				}
				count(-each)
			})
		}
		if wg.Wait(); peak > size+each || pool.free != size {
			t.Errorf("a peak of %d, and %d free at the end", peak, pool.free)
		}
	})
}

// A strict pool lends only what it has, and does not make anybody wait.
func TestStrictPoolRefusesAtOnce(t *testing.T) {
	pool := NewPool(10)
	pool.SetStrict(true)
	r := pool.Reserve()
	if err := r.Grow(context.Background(), 10); err != nil {
		t.Error(err)
	}
	if err := r.Grow(context.Background(), 1); !errors.Is(err, ErrExhausted) {
		t.Errorf("beyond the pool: %v", err)
	}
}
