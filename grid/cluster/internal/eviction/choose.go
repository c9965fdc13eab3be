package eviction

import (
	"cmp"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// MaxVictims limits the entries that one choice deletes, and so the time for which its sample blocks Apply.
	MaxVictims = 2048
	// samplesPerVictim trades time for accuracy: victims come from about the coldest tenth of the entries.
	samplesPerVictim = 10
	// leastSample makes the choice of a few victims more accurate, which costs little.
	leastSample = 256
)

// Sample is an entry that may be deleted, and what is known of its use.
type Sample struct {
	space.Candidate
	Use

	Partition space.PartitionID
	Space     space.ID
	Lot       uint32 // the result of Lot, by which the random policies choose
}

// Lot returns a pseudo-random number for a key, which changes every second. All leaders thus rank the entries alike, as
// they do under the other policies. With lots of its own, each would delete the whole excess before it saw the deletes of the others.
func Lot(key []byte, now time.Time) uint32 {
	const odd, half = 0x9e3779b97f4a7c15, 32
	h := Hash(key) ^ uint64(now.Unix())*odd
	return uint32((h ^ h>>half) * odd >> half)
}

// Plan is how much one choice deletes at most, and among how many entries it chooses.
type Plan struct {
	Bytes   int64
	Victims int
	Samples int
}

// PlanFor returns the plan to free excess bytes of entries that together count for used bytes.
func PlanFor(excess, used int64, entries int) Plan {
	average := max(used/int64(max(entries, 1)), 1)
	victims := int(min(excess/average+1, MaxVictims))
	samples := max(victims*samplesPerVictim, leastSample)
	return Plan{Bytes: excess, Victims: samples / samplesPerVictim, Samples: samples}
}

// Choose reorders the samples, and returns those that a policy deletes first, as far as the plan goes.
func Choose(policy space.Eviction, samples []Sample, plan Plan) []Sample {
	slices.SortFunc(samples, func(a, b Sample) int { return compare(policy, &a, &b) })
	n := 0
	for freed := int64(0); n < min(len(samples), plan.Victims) && freed < plan.Bytes; n++ {
		freed += samples[n].Charge
	}
	return samples[:n]
}

// compare is negative if a policy deletes a before b. Among equals, the one that was written first goes first.
func compare(policy space.Eviction, a, b *Sample) int {
	written := cmp.Compare(a.Version, b.Version)
	switch {
	case policy.ByRecency():
		return cmp.Or(cmp.Compare(b.Idle, a.Idle), written)
	case policy.ByFrequency():
		return cmp.Or(cmp.Compare(a.Frequency, b.Frequency), cmp.Compare(b.Idle, a.Idle), written)
	case policy == space.EvictVolatileTTL:
		return cmp.Or(cmp.Compare(a.Expires, b.Expires), written)
	}
	return cmp.Compare(a.Lot, b.Lot)
}
