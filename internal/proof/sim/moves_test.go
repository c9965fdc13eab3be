//go:build proof

package sim_test

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/sim"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

var strikeRounds = flag.Int("sim.strikes", 0, "strike at each step of a move, with each victim, so often")

// enoughStrikes is how often each must have hit for the verdict not to be unknown.
const enoughStrikes = 20

// Whoever leads the source, the target or the control group crashes while a partition is frozen:
// clients lose nothing and see nothing twice.
func TestCrashesWhileFrozen(t *testing.T) {
	o := sim.Derive(5)
	o.Liveness, o.Strikes = false, []sim.Strike{
		{Step: scale.StepFreeze, Victim: "source"}, {Step: scale.StepSeal, Victim: "source"},
		{Step: scale.StepSeal, Victim: "control"}, {Step: scale.StepDecide, Victim: "target"},
	}
	if reached := sim.Run(t, o); reached.Count(sim.Thawed) == 0 {
		t.Errorf("no partition was thawed:\n%s", reached)
	}
}

// TestCrashesAtEachStep does the same for all steps and victims, with a new seed in each round.
func TestCrashesAtEachStep(t *testing.T) {
	if *strikeRounds == 0 {
		t.Skip("run it with make sim-moves")
	}
	var all sim.Reached
	for seed := max(*onlySeed, 1); seed < max(*onlySeed, 1)+uint64(*strikeRounds) && !t.Failed(); seed++ {
		o := sim.Derive(seed)
		o.Liveness, o.Strikes = false, sim.Strikes()
		if o.Copies > 3 { // five of five add nothing but time
			o.Members, o.Copies = 4, 3
		}
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { all.Merge(sim.Run(t, o)) })
	}
	least, outcome := *strikeRounds, "passed"
	for _, s := range sim.Strikes() {
		least = min(least, all.Count(s.String()))
	}
	if t.Failed() {
		outcome = "failed"
	} else if least < enoughStrikes {
		outcome = "unknown"
	}
	fmt.Fprintf(os.Stdout, "%s{\"outcome\":%q,\"strikes\":%d,\"least_hits\":%d,\"moved\":%d,\"thawed\":%d}\n",
		&all, outcome, len(sim.Strikes()), least, all.Count(sim.Moved), all.Count(sim.Thawed))
}

// TestMovesUnderFaults has partitions move and groups come and go under all the usual faults.
func TestMovesUnderFaults(t *testing.T) {
	if *runTime == 0 {
		t.Skip("run it with make sim-moves")
	}
	var all sim.Reached
	for start, seed := time.Now(), max(*onlySeed, 1); time.Since(start) < *runTime && !t.Failed(); seed++ {
		o := sim.Derive(seed)
		o.Moving = true
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { all.Merge(sim.Run(t, o)) })
	}
	t.Logf("reached\n%s", &all)
}

// The usual clients and the workloads atomicity and phantoms keep their guarantees while three members grow to five and shrink
// again under faults. Even seeds run the first, and odd seeds the others in turn.
func TestResizeUnderFaults(t *testing.T) {
	if *runTime == 0 && *onlySeed == 0 {
		t.Skip("run it with make sim-resize")
	}
	first := max(*onlySeed, 1)
	for start, seed := time.Now(), first; seed == first || time.Since(start) < *runTime && !t.Failed(); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			switch seed % 4 {
			case 1:
				sim.RunAtomicity(t, sim.DeriveAtomicity(seed).Resized())
			case 3:
				sim.RunAtomicity(t, sim.DerivePhantoms(seed).Resized())
			default:
				sim.Run(t, sim.Derive(seed).Resized())
			}
		})
	}
}
