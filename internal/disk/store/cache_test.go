package store

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// Pebble charges memtables to the block cache. If they take all of it, every lookup reads whole filters from the disk.
func TestMemTablesLeaveRoomForBlocks(t *testing.T) {
	for _, memory := range []int64{0, budget.MinMemory, 1 << 30, 64 << 30} {
		s := budget.SizesFor(memory, 0)
		if blocks := s.StoreCache - memTablesMax*s.StoreMemTable; blocks < s.StoreMemTable {
			t.Errorf("a memory limit of %d leaves %d bytes for blocks", memory, blocks)
		}
	}
	if s := budget.SizesFor(0, 0); s.StoreCache != DefaultCacheBytes {
		t.Errorf("the cache has %d bytes without a limit, and %d by default", s.StoreCache, DefaultCacheBytes)
	}
}
