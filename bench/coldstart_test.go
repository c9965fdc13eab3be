//go:build proof

package bench

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

// Members start cold from stores that are made once, and have every entry again; a
// second measurement finds what the first one made, and another one does not.
func TestColdStart(t *testing.T) {
	t.Parallel()
	programtest.Need(t, "redis-server")
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cfg := ColdStartConfig{
		Start: Start{Program: program, Args: memberArgs}, Members: []int{1, 3}, Dir: t.TempDir(), Workload: Workload{Keys: 2000},
	}
	want := []string{"coldstart-1 at spacegrid", "coldstart-3 at spacegrid", "coldstart at pebble iteration", "coldstart at redis"}
	made := 0
	cfg.Progress = func(line string) {
		if len(line) > 5 && line[:5] == "write" {
			made++
		}
	}
	for range 2 {
		report, err := ColdStart(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		var cells []string
		for i := range report.Cells {
			c := &report.Cells[i]
			cells = append(cells, c.Name+" at "+c.Target)
			if c.Result.Ops != 2000 || c.Result.PerSecond == 0 || c.Target == "spacegrid" && c.Result.Figures[figureFirstKey] == 0 {
				t.Errorf("%s: %+v", c.Name, c.Result)
			}
		}
		if !slices.Equal(cells, want) {
			t.Errorf("cells %q, want %q", cells, want)
		}
		if peers := len(want) - 2; len(report.Ratios) != 2*(peers+1) {
			t.Errorf("ratios %+v", report.Ratios)
		}
	}
	if made != len(want)-1 {
		t.Errorf("entries were written %d times, want %d", made, len(want)-1)
	}
	cfg.Workload.Keys = 3000
	if _, err := ColdStart(t.Context(), cfg); !errors.Is(err, ErrOtherData) {
		t.Errorf("a folder with other entries: %v", err)
	}
}
