//go:build proof

package bench

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// Every row of the services is measured beside its baseline.
func TestServices(t *testing.T) {
	if _, err := Services(t.Context(), CompareConfig{Parts: []string{"routes"}}); err == nil {
		t.Error("an unknown row is accepted")
	}
	var wg sync.WaitGroup // most of a row's time is spent waiting for its members to start and stop
	for row, want := range map[string][]string{
		"service": {"service", "method"}, "route": {"route", "net/http"}, "scatter": {"scatter", "Aggregate"}, "start": {"worker"},
	} {
		wg.Go(func() {
			report, err := Services(t.Context(), CompareConfig{
				Parts: []string{row}, Runs: 1, Workload: Workload{Keys: 1000}, Load: Load{Warmup: -1, Duration: 200 * time.Millisecond},
			})
			var targets []string
			for _, c := range report.Cells {
				if targets = append(targets, c.Target); c.Result.Failed > 0 {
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
