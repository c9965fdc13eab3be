package eviction

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

func hashOf(i int) uint64 { return Hash(fmt.Append(nil, "key:", i)) }

// A table that grows with its entries keeps the last use of nearly every key.
func TestTableGrows(t *testing.T) {
	const keys = 200_000
	entries := 0
	table := NewTable(func() int { return entries })
	for ; entries < keys; entries++ {
		table.Touch(hashOf(entries), time.Duration(entries)*tick, 0, false)
	}
	known := 0
	for i := range keys {
		if use := table.Use(hashOf(i), keys*tick); use.Idle == time.Duration(keys-i)*tick {
			known++
		}
	}
	if known < keys*98/100 {
		t.Errorf("%d of %d keys are known", known, keys)
	}
}

// The counter rises with the logarithm of the uses and decays by the minute. Under LFU a scan does not displace a hot key.
func TestFrequency(t *testing.T) {
	table, r := NewTable(func() int { return 0 }), rand.New(rand.NewPCG(1, 2))
	var counts []uint8
	for key, uses := range []int{0, 1, 100, 10_000} {
		for range uses {
			table.Touch(hashOf(key), 0, r.Uint32(), true)
		}
		counts = append(counts, table.Use(hashOf(key), 0).Frequency)
	}
	if counts[0] != 0 || counts[1] != firstCount || counts[2] <= firstCount+1 || counts[3] < 4*counts[2] || counts[3] > 8*counts[2] {
		t.Errorf("counters %v", counts)
	}
	for key := range 100_000 {
		table.Touch(hashOf(100+key), time.Second, r.Uint32(), true)
	}
	if got, want := table.Use(hashOf(3), 3*time.Minute), (Use{3 * time.Minute, counts[3] - 3}); got != want {
		t.Errorf("after a scan and three minutes: %v, want %v", got, want)
	}
}

// Each policy deletes in its own order, and no more than frees the planned bytes.
func TestChoose(t *testing.T) {
	sample := func(key string, idle time.Duration, frequency uint8, expires int64, lot uint32) Sample {
		return Sample{Candidate: space.Candidate{Key: []byte(key), Expires: expires, Charge: 100}, Use: Use{idle, frequency}, Lot: lot}
	}
	for policy, want := range map[space.Eviction][]string{
		space.EvictLRU: {"a", "b"}, space.EvictVolatileLFU: {"b", "c"}, space.EvictVolatileTTL: {"c", "d"}, space.EvictRandom: {"d", "a"},
	} {
		samples := []Sample{sample("d", 1, 9, 2, 1), sample("c", 2, 5, 1, 4), sample("b", 3, 5, 3, 3), sample("a", 4, 8, 4, 2)}
		var got []string
		for _, victim := range Choose(policy, samples, PlanFor(101, 400, len(samples))) {
			got = append(got, string(victim.Key))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v deletes %v, want %v", policy, got, want)
		}
	}
	if plan := PlanFor(1<<40, 1<<41, 1<<30); plan.Victims != MaxVictims {
		t.Errorf("a large excess gets %+v", plan)
	}
}
