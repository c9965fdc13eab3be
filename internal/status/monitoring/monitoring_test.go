package monitoring

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

var update = flag.Bool("update", false, "write the files in docs/monitoring, and the chart's rules")

// The files that users take are what the table says.
func TestFilesFollowTheTable(t *testing.T) {
	for name, want := range map[string][]byte{
		"docs/monitoring/alerts.yml": Rules(), "docs/monitoring/dashboard.json": Dashboard(), "deploy/chart/alerts.yml": Rules(),
	} {
		path := "../../../" + name
		if *update {
			os.WriteFile(path, want, 0o644)
		}
		if got, _ := os.ReadFile(path); !bytes.Equal(got, want) {
			t.Errorf("%s is out of date: go test ./internal/status/monitoring -update", name)
		}
	}
}

// The manual has every alarm and alert, with its weight and its time.
func TestManualListsAlarmsAndAlerts(t *testing.T) {
	has := func(page, name, weight, after string) {
		row := fmt.Appendf(nil, "| `%s` | %s | %s |", name, weight, after)
		if text, _ := os.ReadFile("../../../docs/" + page); !bytes.Contains(text, row) {
			t.Errorf("%s lacks a row that begins with %s", page, row)
		}
	}
	for _, k := range overview.Kinds() {
		has("alarms.md", k.Name, map[bool]string{true: "grave", false: "warning"}[k.Grave], span(k.For))
	}
	for _, s := range Signals() {
		if a := s.Alert; a != nil {
			has("metrics.md", a.Name, a.severity(), span(a.For))
		}
	}
}
