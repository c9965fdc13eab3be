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
