//go:build proof

package bench

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// Changes reach every database beside the plain writes of the same changes; skewed
// ones are folded on the way; all of them are durable in the end; and nothing that was
// made is left.
func TestPump(t *testing.T) {
	postgrestest.Need(t)
	dir := t.TempDir()
	report, err := Pump(t.Context(), PumpConfig{
		Dir: dir, Workload: Workload{Keys: 500_000, Zipf: 8}, Load: Load{Warmup: 50 * time.Millisecond, Duration: 250 * time.Millisecond},
		Backlog: 50_000,
	})
	if err != nil {
		t.Fatal(err)
	}
	var cells, ratios []string
	for i := range report.Cells {
		c := &report.Cells[i]
		cells = append(cells, c.Name+" at "+c.Target)
		f := c.Result.Figures
		if c.Result.Ops == 0 || f[figureRows] == 0 || f[figureBatch] == 0 || f[figureCatchUp] == 0 {
			t.Errorf("%s at %s: %+v", c.Name, c.Target, c.Result)
		}
		if folded := f[figureRows] < c.Result.PerSecond/2; folded != (strings.HasSuffix(c.Name, "-skewed") && c.Target == "spacegrid") {
			t.Errorf("%s at %s: %.0f changes a second are %.0f rows", c.Name, c.Target, c.Result.PerSecond, f[figureRows])
		}
	}
	for _, r := range report.Ratios {
		ratios = append(ratios, r.Name+" by "+r.Peer)
	}
	wantCells := `pump-store-uniform at spacegrid
pump-store-uniform at pebble beside a grid
pump-store-uniform at pebble alone
pump-store-skewed at spacegrid
pump-store-skewed at pebble beside a grid
pump-store-skewed at pebble alone
pump-backlog-uniform at spacegrid
pump-backlog-uniform at pebble alone
pump-backlog-skewed at spacegrid
pump-backlog-skewed at pebble alone
pump-postgres-uniform at spacegrid
pump-postgres-uniform at upserts of 1000 rows`
	if got := strings.Join(cells, "\n"); got != wantCells {
		t.Errorf("cells:\n%s", got)
	}
	wantRatios := `pump-store-uniform by pebble beside a grid
pump-store-uniform by pebble alone
pump-store-skewed by pebble beside a grid
pump-store-skewed by pebble alone
pump-backlog-uniform by pebble alone
pump-backlog-skewed by pebble alone
pump-postgres-uniform by upserts of 1000 rows`
	if got := strings.Join(ratios, "\n"); got != wantRatios {
		t.Errorf("ratios:\n%s", got)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// A sink that is not known is refused before anything is started.
func TestPumpRefuses(t *testing.T) {
	if _, err := Pump(t.Context(), PumpConfig{Sinks: []string{"oracle"}}); err == nil || !strings.Contains(err.Error(), "oracle") {
		t.Error(err)
	}
}
