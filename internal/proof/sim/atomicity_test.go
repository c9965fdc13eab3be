//go:build proof

package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/sim"
)

// Plain commands, pipelines, MULTI, transactions and handlers on the same few keys keep their
// guarantees beside each other, under all faults. The usual seeds have a cluster whose partitions
// move, a single member and a cluster with one group, and are shortened; with -sim.time one seed
// follows the other.
func TestAtomicity(t *testing.T) {
	run := func(seed uint64, length time.Duration) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			o := sim.DeriveAtomicity(seed)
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
		run(20, min(usualLength, 4*time.Second))
		run(2, min(usualLength, 2*time.Second))
		run(3, min(usualLength, 3*time.Second))
	}
}
