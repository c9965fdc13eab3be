package collector

import (
	"slices"
	"testing"
)

func TestGrowthFollowsPointers(t *testing.T) {
	for _, c := range []struct {
		live, pointers uint64
		want           int
	}{{0, 0, 50}, {20 << 20, 5 << 20, 50}, {400 << 20, 8 << 20, 28}, {16 << 30, 64 << 20, 15}, {4 << 30, 3 << 30, 50}} {
		if got := growth(c.live, c.pointers); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

func TestASmallHeapGrowsFurtherUnderLoad(t *testing.T) {
	for name, c := range map[string]struct {
		live, allocated uint64
		limit           int64
		want            int
	}{
		"little load":   {64 << 20, 1 << 20, 0, 0},
		"no limit":      {64 << 20, 50 << 20, 0, 200},
		"a large limit": {64 << 20, 50 << 20, 16 << 30, 200},
		"a small limit": {64 << 20, 50 << 20, 128 << 20, 25},
		"an empty heap": {0, 50 << 20, 0, 400},
		"a large heap":  {16 << 30, 1 << 30, 0, 0},
	} {
		if got := busyGrowth(c.live, c.allocated, c.limit); got != c.want {
			t.Errorf("%s: %d%%, want %d%%", name, got, c.want)
		}
	}
}

func TestMemoryIsHandedBackOnceAfterALoad(t *testing.T) {
	var l loadTracker
	var allocated uint64
	var at []int
	for look := range 1000 {
		allocated += 1 << 20
		if look >= 100 && look <= 200 {
			allocated += 50 << 20
		}
		if l.over(allocated) {
			at = append(at, look)
		}
	}
	if !slices.Equal(at, []int{200 + idleSamples}) {
		t.Errorf("handed back at looks %v", at)
	}
}
