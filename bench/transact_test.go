//go:build proof

package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// Every way to sell is measured in both layouts, passes its audit, and is compared with its baselines.
func TestTransact(t *testing.T) {
	t.Parallel()
	postgrestest.Need(t)
	report, err := Transact(t.Context(), TransactConfig{
		Callers: []int{4}, Shapes: []string{"items"}, Load: Load{Warmup: -1, Duration: 100 * time.Millisecond, Grace: 30 * time.Second},
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range report.Cells {
		if c := &report.Cells[i]; c.Result.Latency.Max == 0 || c.Result.Failed+c.Result.Unanswered > 0 {
			t.Errorf("%s by %s: %+v", c.Name, c.Target, c.Result)
		}
	}
	if len(report.Cells) != 11 || len(report.Ratios) != 21 {
		t.Errorf("%d cells and %d ratios, want 11 and 21; notes: %q", len(report.Cells), len(report.Ratios), report.Notes)
	}
}

// With a delay, no sale is faster than one round trip: neither on four members nor on PostgreSQL's quorum.
func TestTransactDelay(t *testing.T) {
	t.Parallel()
	const roundTrip = 10 * time.Millisecond
	report, err := Transact(t.Context(), TransactConfig{
		Callers: []int{2}, Shapes: []string{"cart"}, Layouts: []string{"several"}, Via: []string{"script", "quorum"},
		Members: 4, Groups: 2, Through: 4, Delay: roundTrip, Load: Load{Warmup: -1, Duration: 100 * time.Millisecond, Grace: 30 * time.Second},
	})
	if err != nil || len(report.Cells) != 2 {
		t.Fatalf("%d cells: %v; notes: %q", len(report.Cells), err, report.Notes)
	}
	for i := range report.Cells {
		if c := &report.Cells[i]; c.Result.Latency.Min < micros(int64(roundTrip)) || c.Result.Figures[figureRoundTrips] < 1 || c.Result.Failed > 0 {
			t.Errorf("%s by %s: %+v", c.Name, c.Target, c.Result)
		}
	}
}

// The audit finds a sale that took effect in part, twice or not at all.
func TestSalesAudit(t *testing.T) {
	for _, x := range []struct {
		sold                  [2]int64
		orders                string
		acknowledged, unknown int64
		want                  string
	}{
		{[2]int64{2, 1}, "0,1 0", 2, 0, ""},
		{[2]int64{2, 1}, "0,1 0", 1, 1, ""},
		{[2]int64{2, 0}, "0,1 0", 2, 0, "item 1 fell by 0"},
		{[2]int64{3, 1}, "0,1 0", 2, 5, "item 0 fell by 3"},
		{[2]int64{2, 1}, "0,1 0", 3, 5, "2 sales took effect"},
		{[2]int64{2, 1}, "0,1 0", 1, 0, "2 sales took effect"},
	} {
		a := newSalesAudit(2)
		a.left = []int64{initialStock - x.sold[0], initialStock - x.sold[1]}
		for order := range strings.FieldsSeq(x.orders) {
			if err := a.addOrder(order); err != nil {
				t.Fatal(err)
			}
		}
		if err := a.check(x.acknowledged, x.unknown); (err == nil) != (x.want == "") || err != nil && !strings.Contains(err.Error(), x.want) {
			t.Errorf("%+v: %v", x, err)
		}
	}
}

// A selection that names nothing known is refused before anything starts.
func TestTransactSelection(t *testing.T) {
	for _, cfg := range []TransactConfig{
		{Shapes: []string{"carts"}}, {Layouts: []string{"two"}}, {Via: []string{"lua"}}, {Callers: []int{0}}, {Clients: -1},
		{Via: []string{"change"}, Shapes: []string{"cart"}}, {Members: membersMax + 1}, {Delay: -1}, {Delay: time.Second},
		{Through: 4}, {Through: 1, Clients: 1},
	} {
		if report, err := Transact(t.Context(), cfg); err == nil || report.Command != "" {
			t.Errorf("%+v was accepted", cfg)
		}
	}
}
