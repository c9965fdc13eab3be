//go:build proof

package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/sim"
)

// A member that is alone applies writes before its disk has them. Whenever the power fails, nobody has
// been told of anything that is gone then; and those who join it later have everything.
func TestAMemberAlone(t *testing.T) {
	first := max(*onlySeed, 1)
	for start, seed := time.Now(), first; seed == first || time.Since(start) < *runTime && !t.Failed(); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			o := sim.Derive(seed)
			o.Alone, o.Disk, o.Members, o.Copies, o.Liveness, o.Length = true, true, 3, 3, false, min(2*o.Length, usualLength)
			reached := sim.Run(t, o)
			if *onlySeed == 0 && seed == first && reached.Count(sim.PowerFailed) == 0 {
				t.Errorf("the power has not failed:\n%s", reached)
			}
		})
	}
}
