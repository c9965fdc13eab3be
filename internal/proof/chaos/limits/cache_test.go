//go:build proof

package limits

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// A cache whose limit is more than its members can hold evicts, and no write is refused.
func TestCacheEvictsBeforeItsMemberIsFull(t *testing.T) {
	const memory = 128 * mib
	for _, c := range []struct {
		members, groups int
		durability      string
		values, size    int
	}{{1, 1, "disk", 7000, 20_000}, {1, 1, "memory", 7000, 20_000}, {3, 3, "disk", 7000, 20_000}, {3, 1, "disk", 7000, 20_000}, {1, 1, "disk", 400_000, 100}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := startWith(t, lab.Config{
				Members: c.members, Groups: c.groups, DiskBytes: -1, Flags: []string{"--max-memory", strconv.Itoa(memory), "--durability", c.durability},
			})
			s.must(s.do(s.redis, "CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "allkeys-lru").Err())
			if _, refused := s.fill(s.redis, c.values, c.size, set(c.size)); len(refused) > 0 {
				t.Errorf("write %d was refused", refused[0])
			}
			left, err := s.do(s.redis, "DBSIZE").Int()
			if s.must(err); left*c.size < memory/50 {
				t.Errorf("only %d values are left", left)
			}
			t.Logf("%d MiB of values are left; needed %d MiB, peak %d MiB", left*c.size/mib, s.limitsOf(s.Member(0)).NeededMemory/mib, s.checkPeak())
		})
	}
}

// A member that refuses to DUMP a large list does not build the payload first.
func TestRefusedDumpTakesLittleMemory(t *testing.T) {
	const items, size, payloadMiB = 1500, 100_000, 63
	// The collector is to run early, so that the peak shows what is live.
	s := startWith(t, lab.Config{Members: 1, DiskBytes: -1, Env: []string{"GOGC=5"}, Flags: []string{"--max-memory", strconv.Itoa(maxMemory())}})
	if _, refused := s.fill(s.redis, items, size, func(i int) []any { return []any{"RPUSH", "list", value(i, size)} }); len(refused) > 0 {
		t.Fatalf("item %d was refused", refused[0])
	}
	before := s.checkPeak()
	if err := s.do(s.redis, "DUMP", "list").Err(); err == nil || !strings.Contains(err.Error(), "spacegrid export") {
		t.Errorf("DUMP: %v", err)
	}
	after := s.checkPeak()
	if t.Logf("the peak was %d MiB, and is %d", before, after); after-before >= payloadMiB*3/4 {
		t.Error("the refusal has taken the memory of a payload")
	}
}
