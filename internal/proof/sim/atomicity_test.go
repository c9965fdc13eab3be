//go:build proof

package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/sim"
)

// Plain commands, pipelines, MULTI, transactions and handlers on the same few keys keep their
// guarantees beside each other, under all faults. The usual seeds have a cluster and a single
// member; with -sim.time one seed follows the other.
func TestAtomicity(t *testing.T) {
	run := func(seed uint64) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			o := sim.DeriveAtomicity(seed)
			o.Length = min(o.Length, usualLength)
			sim.RunAtomicity(t, o)
		})
	}
	switch {
	case *runTime > 0:
		for start, seed := time.Now(), max(*onlySeed, 1); time.Since(start) < *runTime && !t.Failed(); seed++ {
			run(seed)
		}
	case *onlySeed != 0:
		run(*onlySeed)
	default:
		run(4)
		run(2)
	}
}
