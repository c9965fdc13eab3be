package pairtree_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space/internal/pairtree"
)

// A walk allocates nothing, because its function does not escape. Only a test outside of the package can show that:
// inside, the compiler has analysed the generic functions anyway.
func TestWalksDoNotAllocate(t *testing.T) {
	pairs, triples := new(pairtree.Tree), new(pairtree.Triples)
	pairs.Insert(1, 2)
	triples.Insert(pairtree.Triple{1, 2, 3})

	allocations := testing.AllocsPerRun(100, func() {
		seen := 0
		pairs.AscendFrom(0, 0, func(_, _ uint64) bool { seen++; return true })
		triples.AscendFrom(pairtree.Triple{}, func(pairtree.Triple) bool { seen++; return true })
		triples.DescendFrom(pairtree.Triple{2}, func(pairtree.Triple) bool { seen++; return true })
		if seen != 3 {
			t.Errorf("the walks have seen %d keys, want 3", seen)
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations, want none", allocations)
	}
}
