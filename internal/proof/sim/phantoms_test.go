//go:build proof

package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/sim"
)

// No limit that rests on a search is exceeded, under all faults. The usual seeds are shortened, and have moving
// partitions with one group at first and with several; with -sim.time one seed follows the other.
func TestPhantoms(t *testing.T) {
	run := func(seed uint64, length time.Duration) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			o := sim.DerivePhantoms(seed)
			o.Length = min(o.Length, length)
			sim.RunAtomicity(t, o)
		})
	}
	switch {
	case *runTime > 0:
		for start, seed := time.Now(), max(*onlySeed, 1); time.Since(start) < *runTime && !t.Failed(); seed++ {
			run(seed, usualLength)
		}
	case *onlySeed != 0:
		run(*onlySeed, usualLength)
	default:
		run(6, min(usualLength, 3*time.Second))
		run(20, min(usualLength, 3*time.Second))
	}
}
