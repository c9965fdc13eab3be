//go:build proof

package surge

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
)

// On member processes, every way to sell leaves the orders that its replies promise.
func TestSurgeVerifiesOrdersOnMemberProcesses(t *testing.T) {
	cfg := Config{
		Folder: t.TempDir(), Binary: binarytest.Path(t), Via: []string{viaRedis, viaHTTP, viaHandler, viaEntries, viaRoute},
		Factors: []float64{0.5}, Duration: 300 * time.Millisecond, Warmup: time.Millisecond, Deadline: 5 * time.Second, Connections: 30,
	}
	report, err := Run(t.Context(), cfg)
	if err != nil || len(report.Sales) != len(cfg.Via) {
		t.Fatalf("%v\n%s", err, report.Text(true))
	}
	for _, sales := range report.Sales {
		if s := sales.Surges[0]; !sales.Verified || s.Succeeded == 0 || s.Failed > 0 || s.Health.Probes == 0 || s.Health.TermsBefore == 0 {
			t.Errorf("%s:\n%s", sales.Via, report.Text(true))
		}
	}
	plot := report.Plot()
	if err := xml.Unmarshal([]byte(plot), new(struct{})); err != nil || strings.Count(plot, "<polyline") != len(cfg.Via) {
		t.Errorf("%v\n%s", err, plot)
	}
}

// Under overload too, every acknowledged sale has its order and no refused one has.
func TestRefusedSalesHaveNoEffect(t *testing.T) {
	report, err := Run(t.Context(), Config{
		Folder: t.TempDir(), Binary: binarytest.Path(t), Via: []string{viaRedis, viaHTTP},
		Factors: []float64{3}, Duration: 2 * time.Second, Warmup: time.Millisecond, Connections: 3000, Reconnect: true,
	})
	if err != nil || len(report.Sales) != 2 || !report.Sales[0].Verified || !report.Sales[1].Verified {
		t.Fatalf("%v\n%s", err, report.Text(true))
	}
	t.Log(report.Text(false))
}

// With a control and another build, each surge is made three times, at a multiple of the other build's capacity.
func TestSurgeIsComparedInOneRun(t *testing.T) {
	// A lower limit would refuse some of the callers that test the recovery, until its timeout.
	report, err := Run(t.Context(), Config{
		Folder: t.TempDir(), Binary: binarytest.Path(t), Against: binarytest.Path(t), Control: recoveryCallers, Via: []string{viaRedis},
		Factors: []float64{0.5}, Duration: 300 * time.Millisecond, Warmup: time.Millisecond, Deadline: 5 * time.Second, Connections: 30,
	})
	if err != nil {
		t.Fatal(err)
	}
	sales := report.Sales[0]
	s, other := sales.Surges[0], sales.Against.Surges[0]
	if s.Scheduled != sales.Against.Capacity.Goodput/2 || s.Control.Scheduled != s.Scheduled || other.Scheduled != s.Scheduled ||
		s.Control.Succeeded == 0 || s.Goal != s.Control.Ratio || !sales.Verified || !sales.Against.Verified {
		t.Error(report.Text(true))
	}
}
