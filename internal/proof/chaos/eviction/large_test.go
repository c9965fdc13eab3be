//go:build proof

package eviction

import (
	"crypto/rand"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	mib = 1 << 20
	// entryMiB is how many values of 1 MiB go into one command, and so into one log entry.
	entryMiB    = 4
	largeRounds = 20
	// besideWrites is the least number of small writes in each turn.
	besideWrites = 3
)

// Small writes succeed while another client writes 1 to 16 MiB at once. A value that large cannot be stored, so values of
// 1 MiB in one partition stand for it: the log and the store carry the same bytes. It prints the longest small write
// beside each large one, as the median and the maximum over the rounds.
func TestLargeWrites(t *testing.T) {
	ports := connectAll(t, startMembers(t), 0)
	sizes, chunk := []int{0, 1, 4, 16}, make([]byte, mib)
	longest := make([][]time.Duration, len(sizes))
	for range largeRounds {
		for i, size := range sizes {
			pipe := ports[0].Pipeline()
			for first := 0; first < size; first += entryMiB {
				var pairs []any
				for n := first; n < min(first+entryMiB, size); n++ {
					_, _ = rand.Read(chunk) // it never fails
					pairs = append(pairs, "{large}"+strconv.Itoa(n), slices.Clone(chunk))
				}
				pipe.MSet(t.Context(), pairs...)
			}
			done := make(chan error, 1)
			go func() {
				_, err := pipe.Exec(t.Context())
				done <- err
			}()
			var slowest time.Duration
			for n := 0; n < besideWrites || len(done) == 0; n++ {
				began := time.Now()
				labtest.Must(t, ports[1].Set(t.Context(), "small", n, 0).Err())
				slowest = max(slowest, time.Since(began))
			}
			labtest.Must(t, <-done)
			longest[i] = append(longest[i], slowest)
			time.Sleep(time.Duration(size) * 50 * time.Millisecond) // the stores catch up
		}
	}
	for i, size := range sizes {
		slices.Sort(longest[i])
		t.Logf("beside %2d MiB: median %v, maximum %v", size, longest[i][largeRounds/2].Round(time.Millisecond), longest[i][largeRounds-1].Round(time.Millisecond))
	}
}
