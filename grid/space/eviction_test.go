package space_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// newCache returns a partition at a level whose space 1 has been given a policy, and the code of that.
func newCache(t *testing.T, level space.Level, policy space.Eviction) (*space.Partition, space.Code) {
	t.Helper()
	p := newPartition(t)
	apply(t, p, 0, space.LevelCommand(level))
	return p, apply(t, p, 0, space.DefineCommand(&space.Definition{ID: 1, Name: "any", MemoryLimit: 1 << 20, Evict: policy})).Code
}

func keysOf(candidates []space.Candidate) (keys []string) {
	for _, c := range candidates {
		keys = append(keys, string(c.Key))
	}
	return keys
}

// An eviction deletes only what the policy allows, and nothing that was written, claimed or locked since it was chosen.
func TestEvictionSparesWhatHasChanged(t *testing.T) {
	for policy, want := range map[space.Eviction][]string{
		space.EvictLRU: {"leased", "plain"}, space.EvictVolatileLRU: {"leased"}, space.EvictNothing: nil, space.EvictToArchive: nil,
	} {
		p, _ := newCache(t, space.LevelEviction, space.EvictRandom)
		for _, key := range []string{"leased", "plain", "rewritten", "claimed", "locked"} {
			op := put(key, "v")
			if key != "plain" {
				op.Lease = time.Hour
			}
			apply(t, p, 0, command(op))
		}
		victims := p.Candidates(nil, 1, 100, 7)
		apply(t, p, 0, command(put("rewritten", "w")))
		apply(t, p, 0, command(space.Op{Code: space.OpClaim, Space: 1, Key: []byte("claimed")}))
		prepare := space.Op{Code: space.OpPrepare, Txn: space.TxnID{Session: 1, Number: 1}, Home: 3, Target: uint64(time.Minute)}
		apply(t, p, 0, session(1, 0, space.Time(time.Minute), prepare, put("locked", "w")))
		apply(t, p, 0, space.DefineCommand(&space.Definition{ID: 1, Name: "any", MemoryLimit: 1 << 20, Evict: policy}))

		before := apply(t, p, 0, space.TickCommand()).Seq
		apply(t, p, 0, space.EvictCommand(1, victims))
		changes, err := p.Changelog().Read(nil, before, 1<<20)
		var got []string
		for _, c := range changes {
			if c.Op == space.Removed && c.Cause == space.Evicted {
				got = append(got, string(c.Key))
			}
		}
		if slices.Sort(got); err != nil || len(victims) != 5 || !slices.Equal(got, want) || p.TakeEvicted(1) != uint64(len(want)) {
			t.Errorf("%v has evicted %v of %v, want %v (%v)", policy, got, keysOf(victims), want, err)
		}
	}
}

// A sample reaches every entry once from any seed, finds the few leases among many entries, and by expiry is exact.
func TestCandidates(t *testing.T) {
	const entries = 5000
	for policy, want := range map[space.Eviction][]string{space.EvictVolatileLFU: {"k4000", "k2000"}, space.EvictVolatileTTL: {"k4000", "k2000"}, space.EvictLFU: nil} {
		p, _ := newCache(t, space.LevelEviction, policy)
		for i := 1; i <= entries; i++ {
			op := put(fmt.Sprint("k", i), "v")
			if i%2000 == 0 {
				op.Lease = time.Hour / time.Duration(i)
			}
			apply(t, p, 0, command(op))
		}
		for seed := range uint64(8) {
			seed *= 0x9e3779b97f4a7c15
			if policy.Volatile() {
				if got := keysOf(p.Candidates(nil, 1, 3, seed)); !slices.Equal(got, want) {
					t.Errorf("%v: %v, want %v", policy, got, want)
				}
				continue
			}
			all := keysOf(p.Candidates(nil, 1, 2*entries, seed))
			if slices.Sort(all); len(all) != entries || len(slices.Compact(all)) != entries {
				t.Errorf("seed %d: %d candidates are not the %d entries", seed, len(all), entries)
			}
		}
	}
}

// What a space is charged covers the memory that it takes while entries come and go, and returns to 0 with them.
func TestChargeCoversMemory(t *testing.T) {
	for _, size := range []int{20, 1000, 10_000, 40_000} {
		const limit, slack = 200 << 10, 10
		p, _ := newCache(t, space.LevelEviction, space.EvictRandom)
		for i := range 20 * limit / (size + 100) {
			apply(t, p, 0, command(put(fmt.Sprint("k", i), strings.Repeat("v", size))))
			for seed := uint64(i); ; seed++ {
				if charged, _ := p.Charge(1); charged <= limit {
					break
				}
				apply(t, p, 0, space.EvictCommand(1, p.Candidates(nil, 1, 1, seed*0x9e3779b97f4a7c15)))
			}
			if resident := p.Resident(1); resident > limit+limit/slack {
				t.Fatalf("values of %d bytes take %d of %d bytes", size, resident, limit)
			}
		}
		apply(t, p, 0, space.EvictCommand(1, p.Candidates(nil, 1, space.MaxOps, 0)))
		if charged, entries := p.Charge(1); charged != 0 || entries != 0 {
			t.Errorf("an emptied space is charged %d bytes for %d entries", charged, entries)
		}
	}
}

// A policy and its operation need their level. A definition keeps its policy, and an early client sees no limit in it.
func TestEvictionFormat(t *testing.T) {
	p, code := newCache(t, space.LevelEviction-1, space.EvictLRU)
	if evict := apply(t, p, 0, space.EvictCommand(1, nil)).Code; code != space.CodeInvalid || evict != space.CodeInvalid {
		t.Errorf("at the previous level, the definition gets %v and the eviction %v", code, evict)
	}
	def := space.Definition{ID: 1, Name: "default", MemoryLimit: 1 << 30, Evict: space.EvictVolatileTTL, SharedLimit: true}
	got, err := space.DecodeDefinition(space.AppendDefinition(nil, &def))
	if err != nil || got.MemoryLimit != def.MemoryLimit || got.Evict != def.Evict || !got.SharedLimit || got.Archives() {
		t.Errorf("decoded as %+v, %v", got, err)
	}
	if bare := def.Bare(); bare.MemoryLimit != 0 || bare.Level() != space.LevelFirst {
		t.Errorf("an early client gets %+v", bare)
	}
}
