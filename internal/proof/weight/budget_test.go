//go:build proof

package weight_test

import (
	"os"
	"testing"
)

// The compiler's time is proportional to its output, which no load on the machine changes. Each budget is about a tenth
// above what was measured. Before you raise one, look for a generic type that more packages have begun to reach.
func TestCompiledSizesStayWithinTheirBudgets(t *testing.T) {
	// These are the settings of scripts/env, so under make everything is compiled already.
	t.Setenv("GOFLAGS", "-trimpath -gcflags=all=-dwarf=false -buildvcs=false")
	t.Setenv("CGO_ENABLED", "0")
	for _, budget := range []struct {
		what      string
		packages  []string
		megabytes int64
	}{
		{"all tests", []string{"-test", module + "/..."}, 2190},
		{"the demo", []string{module + "/cmd/demo"}, 550},
	} {
		var bytes int64
		for _, archive := range goTool(t, append([]string{"list", "-deps", "-export", "-f", "{{.Export}}"}, budget.packages...)...) {
			info, err := os.Stat(archive)
			if err != nil {
				t.Fatal(err)
			}
			bytes += info.Size()
		}
		t.Logf("%s: %d MB", budget.what, bytes/1e6)
		if bytes/1e6 > budget.megabytes {
			t.Errorf("the compiler writes %d MB for %s, and the budget is %d", bytes/1e6, budget.what, budget.megabytes)
		}
	}
}
