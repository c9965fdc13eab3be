//go:build proof

package bench

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// Every row of the views is measured beside its baselines, with entries of the stated size.
func TestViews(t *testing.T) {
	if value, err := grid.Marshal(itemOf(&Op{Key: make([]byte, 16), Value: make([]byte, 100)})); err != nil || len(value) != 100 {
		t.Errorf("an entry of 100 bytes has %d: %v", len(value), err)
	}
	if _, err := Views(t.Context(), CompareConfig{Parts: []string{"reads"}}); err == nil {
		t.Error("an unknown row is accepted")
	}
	var wg sync.WaitGroup // most of a row's time is spent waiting for its members to start and stop
	for row, want := range map[string][]string{
		"read":    {"view", "ReadLocal", "map"},
		"write":   {"eventual", "partitioned"},
		"commit":  {"eventual", "partitioned"},
		"visible": {"eventual"},
		"worker":  {"view"},
	} {
		wg.Go(func() {
			report, err := Views(t.Context(), CompareConfig{
				Parts: []string{row}, Runs: 1, Workload: Workload{Keys: 1000}, Load: Load{Rate: 500, Warmup: -1, Duration: 200 * time.Millisecond},
			})
			var targets []string
			for _, c := range report.Cells {
				targets = append(targets, c.Target)
				if c.Result.Failed > 0 || c.Result.Ops == 0 && c.Result.Latency.Max == 0 {
					t.Errorf("%s at %s: %+v", c.Name, c.Target, c.Result)
				}
			}
			if err != nil || !slices.Equal(targets, want) {
				t.Errorf("row %s has measured %q, want %q: %v", row, targets, want, err)
			}
		})
	}
	wg.Wait()
}
