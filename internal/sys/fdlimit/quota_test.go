package fdlimit_test

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// The reserve is a quarter of the limit within its bounds, and leaves clients at least half.
func TestReserve(t *testing.T) {
	for limit, want := range map[int]int{256: 128, 1024: 512, 2048: 512, 4096: 1024, 1 << 20: 2048} {
		if got := fdlimit.Reserve(limit); got != want {
			t.Errorf("%d of %d are reserved, want %d", got, limit, want)
		}
	}
}

// A full quota refuses or evicts its oldest holder, and a late release frees nobody else's slot.
func TestQuota(t *testing.T) {
	q := fdlimit.NewQuota(2)
	var evicted []int
	var releases []func()
	for i := range 4 {
		releases = append(releases, q.Acquire(func() { evicted = append(evicted, i) }))
	}
	releases[0]()
	if _, ok := q.TryAcquire(); ok || !slices.Equal(evicted, []int{0, 1}) {
		t.Errorf("a slot is free: %t; evicted: %v", ok, evicted)
	}
	releases[2]()
	if _, ok := q.TryAcquire(); !ok {
		t.Error("a released slot is not free")
	}
}
