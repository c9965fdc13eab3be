package bench

import (
	"context"
	"encoding/xml"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// costRun is a run with the given times of members, beside a worker and a caller that is the busiest of all.
func costRun(sales, worker float64, members ...float64) scaleRun {
	run := scaleRun{result: Result{PerSecond: sales}, processes: []ProcessCost{{Role: roleCaller, CPU: 900}, {Role: roleWorker, CPU: worker}}}
	for _, cpu := range members {
		run.processes = append(run.processes, ProcessCost{Role: roleMember, CPU: cpu})
	}
	return run
}

// The busiest member or worker sets the capacity. Rows are relative to their own target, and builds are compared
// within each turn.
func TestScaleCapacities(t *testing.T) {
	cell := func(name, target string, runs ...scaleRun) *scaleCell {
		return &scaleCell{name: name, target: target, runs: runs}
	}
	failing := costRun(30, 50, 10, 20)
	failing.result.Failed, failing.result.Unanswered = 2, 1
	var r Report
	r.addScale(1, [][]*scaleCell{
		{
			cell("few", "new", costRun(10, 0, 100, 60), costRun(30, 0, 250, 50), costRun(20, 0, 200, 10)),
			cell("few", "old", costRun(10, 0, 400, 240), costRun(10, 0, 500, 100), costRun(10, 0, 200, 10)),
		},
		{cell("many", "new", failing), cell("many", "old")},
	}, []*scaleCell{cell("servers", "absent"), cell("servers", "peer", costRun(80, 0, 10))})

	if len(r.Scale) != 4 || len(r.Cells) != 4 {
		t.Fatalf("%d capacities and %d cells, want one for each of the 4 cells with runs", len(r.Scale), len(r.Cells))
	}
	few, old, many := r.Scale[0], r.Scale[1], r.Scale[2]
	if few.Capacity != (Spread{5000, 4000, 10000}) || few.MembersCPU != (Spread{210, 160, 300}) || few.Processes[2].CPU != 200 {
		t.Errorf("the first configuration: %+v", few)
	}
	if many.Capacity.Median != 20000 || many.RelativeCapacity != 4 || many.RelativeSales != 1.5 || old.RelativeCapacity != 1 {
		t.Errorf("with a busy worker: %+v; the other build: %+v", many, old)
	}
	want := []Pair{{Name: "few", Target: "new", Against: "old", Sales: Spread{2, 1, 3}, Capacity: Spread{2, 1, 4}, MembersCPU: Spread{0.5, 0.25, 1}}}
	if !slices.Equal(r.Pairs, want) {
		t.Errorf("pairs %+v, want %+v", r.Pairs, want)
	}
	if len(r.Ratios) != 1 || r.Ratios[0].Peer != "peer" || r.Ratios[0].Ratio != 0.25 {
		t.Errorf("ratios %+v, want the first configuration at a quarter of the peer", r.Ratios)
	}
	if r.Limits[0].Ours != 3 || r.Limits[0].Met {
		t.Errorf("limit %+v, want 3 failures", r.Limits[0])
	}
}

// The builds of a pair run back to back with the same seed, and swap their order in every turn.
func TestScaleAlternates(t *testing.T) {
	var order []string
	cell := func(name string) *scaleCell {
		return &scaleCell{measure: func(_ context.Context, l Load, _ int) (*scaleRun, error) {
			order = append(order, fmt.Sprint(name, l.Seed))
			return &scaleRun{}, nil
		}}
	}
	err := ScaleConfig{Runs: 3}.measure(t.Context(), [][]*scaleCell{{cell("a"), cell("b")}, {cell("c"), cell("d")}})
	if got, want := strings.Join(order, " "), "a1 b1 c1 d1 b2 a2 d2 c2 a3 b3 c3 d3"; err != nil || got != want {
		t.Errorf("order %s, want %s: %v", got, want, err)
	}
}

// Costs are those between the nearest samples around the measured interval.
func TestSamplerCosts(t *testing.T) {
	s := &cpuSampler{processes: []sampledProcess{{name: "one", role: roleMember}}}
	for i := range int64(5) {
		s.samples = append(s.samples, cpuSample{at: time.Duration(10 * (i + 1)), used: []time.Duration{time.Duration(i*i) * time.Millisecond}, sold: 10 * i})
	}
	for _, x := range []struct {
		from, to time.Duration
		want     float64
	}{{20, 30, 300}, {25, 35, 400}, {0, 20, 100}, {45, 99, 700}} {
		first, last := s.enclosing(x.from, x.to)
		if costs, err := s.costs(first, last, last.sold-first.sold); err != nil || costs[0].CPU != x.want {
			t.Errorf("from %d to %d: %+v, want %v µs: %v", x.from, x.to, costs, x.want, err)
		}
	}
	if _, err := s.costs(s.samples[0], s.samples[1], 0); err == nil {
		t.Error("a run without sales has costs")
	}
}

// A setting out of range is refused before anything is started.
func TestScaleRefusesSettings(t *testing.T) {
	for want, cfg := range map[string]ScaleConfig{
		"[3 16] members":          {Members: []int{3, scaleMembersMax + 1}},
		"[0] members":             {Members: []int{0}},
		"[-1] workers":            {Workers: []int{-1}},
		"[33] workers":            {Workers: []int{scaleWorkersMax + 1}},
		"-1 raft groups":          {Groups: -1},
		"10000001 items":          {Items: scaleItemsMax + 1},
		"work of 1s":              {Work: time.Second},
		"GOMAXPROCS of -1":        {Procs: -1},
		"quota of 0.01":           {Quota: 0.01},
		"quota of NaN":            {Quota: math.NaN()},
		"101 runs":                {Runs: runsMax + 1},
		"-1 clients":              {Load: Load{Clients: -1}},
		`unknown peer "redis"`:    {Peers: []string{"redis"}},
		"peers sell without work": {Peers: []string{peerPostgres}, Work: 1},
		"to compare with":         {Against: "./absent"},
	} {
		cfg.Program = "./absent"
		if _, err := Scale(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// A peer that is not installed has a note and no cell.
func TestScaleWithoutTarantool(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	var r Report
	cells := ScaleConfig{Peers: []string{peerTarantool}}.peers(t.Context(), &r)
	if len(cells) != 0 || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "apt-get install tarantool") {
		t.Errorf("%d cells, notes %q", len(cells), r.Notes)
	}
}

// The audit of Tarantool accepts only a whole catalog that agrees with the orders.
func TestParseAudit(t *testing.T) {
	const whole = "stock 0 999999999\nstock 1 1000000000\norder 0\n"
	for text, want := range map[string]string{
		whole:                          "<nil>",
		whole + "order 1\n":            "item 1 fell by 0",
		"stock 0 999999999\norder 0\n": "item 1 fell by 1000000000",
		whole + "stock 2 5\n":          "not in the catalog",
		whole + "stock 1 many\n":       "invalid syntax",
		whole + "order\n":              "neither",
	} {
		a, err := parseAudit(text, 2)
		if err == nil {
			err = a.check(1, 0)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// The plot is well-formed, and has a line for each target, or for each of its member counts if it has workers.
func TestPlotCapacities(t *testing.T) {
	at := func(target string, members, workers int, capacity float64) Capacity {
		return Capacity{Target: target, Members: members, Workers: workers, Capacity: Spread{Median: capacity}}
	}
	capacities := []Capacity{at("a", 3, 6, 2000), at("a", 3, 0, 1000), at("a", 4, 0, 1200), at("<b>", 3, 0, 500), at("<b>", 6, 0, 700)}
	want := []capacitySeries{
		{"a, members: 3", []capacityPoint{{3, 1000}, {9, 2000}}},
		{"a, members: 4", []capacityPoint{{4, 1200}}},
		{"<b>", []capacityPoint{{3, 500}, {6, 700}}},
	}
	if got := seriesOf(capacities); !reflect.DeepEqual(got, want) {
		t.Errorf("series %v, want %v", got, want)
	}
	var b strings.Builder
	if err := PlotCapacities(&b, capacities); err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Lines []struct {
			Points string `xml:"points,attr"`
		} `xml:"g>polyline"`
	}
	// A third of the width and half of the height, then the upper right corner.
	if err := xml.Unmarshal([]byte(b.String()), &svg); err != nil || len(svg.Lines) != 3 || svg.Lines[0].Points != "226,185 600,70" {
		t.Errorf("lines %v: %v", svg.Lines, err)
	}
}
