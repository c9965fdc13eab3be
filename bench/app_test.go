package bench

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
)

// The sale's methods and tables are those of the guide in release 0.7.0, so that a gain can come only from the product.
func TestAppSaleIsTheReleasedGuide(t *testing.T) {
	for path, want := range map[string]string{
		"../internal/proof/apps/concert/hold.go":   "a5672c7138377e0beff4b43f12edaea219e434a6a37f7c96c817416ffcf8f75c",
		"../internal/proof/apps/concert/pay.go":    "f0a04a9d5ee3c880adcbdcf57884048675d65f45180ff00962d436c9c11fad8e",
		"../internal/proof/apps/concert/tables.go": "e4c32c7a28ec6a003efc80e47870fad31831217569691e6908c9dfe342ff3885",
	} {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		released := bytes.Replace(source, []byte("package concert\n"), []byte("package main\n"), 1)
		if got := fmt.Sprintf("%x", sha256.Sum256(released)); got != want {
			t.Errorf("%s has changed: restore it, and add a workload for the new code", path)
		}
	}
}

// A setting that cannot be is refused before anything starts.
func TestAppRefusesSettings(t *testing.T) {
	for want, cfg := range map[string]AppConfig{
		`unknown workload "sale"`: {Workloads: []string{"sale"}},
		`unknown side "postgres"`: {Sides: []string{"postgres"}},
		"[3 16] members":          {Members: []int{3, 16}},
		"[-1] workers":            {Workers: []int{-1}},
		"-1 partitions":           {Partitions: -1},
		`"few" raft groups`:       {Groups: "few"},
		"-1 warehouses":           {Warehouses: -1},
		`unknown entry "leader"`:  {Entry: "leader"},
		"there are none":          {Entry: "workers"},
		"GOMAXPROCS of -1":        {Procs: -1},
		"a pool of 1025":          {Pool: 1025},
		"a scale of -1":           {Scale: -1},
		"-1 existing orders":      {Existing: -1},
		"101 runs":                {Runs: 101},
		"a rate of -1":            {Load: Load{Rate: -1}},
	} {
		cfg.Program = "absent"
		if _, err := App(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want one with %q", err, want)
		}
	}
}

// The grid is compared with each peer of its workload and with its own baseline, within each turn.
func TestAppRatios(t *testing.T) {
	cfg := AppConfig{Workloads: []string{"hold", "hold-no-search"}, Sides: []string{thisBuild, "function-3"}, Members: []int{3}, Workers: []int{0}}
	cells := cfg.cells()
	for i, rates := range [][]float64{{100, 300, 200}, {1000, 1000, 400}, {400, 400, 400}, {}} {
		for _, rate := range rates {
			cells[i].runs = append(cells[i].runs, AppRun{Requests: 1, PerSecond: rate, Processes: []ProcessCost{
				{Name: "a", Role: roleLeader, CPU: 30}, {Name: "b", Role: roleMember, CPU: 20}, {Name: "c", Role: roleCaller, CPU: 9},
				{Name: "d", Role: roleDatabase, CPU: float64(100 * i)}, {Name: "e", Role: roleDatabase, CPU: 100},
			}})
		}
	}
	var report Report
	report.addApps(cells)
	var text strings.Builder
	if err := report.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	if len(report.Apps) != 3 || len(report.AppRatios) != 2 || report.Apps[0].PerSecond != (Spread{200, 100, 300}) || report.Apps[0].ServersCPU.Median != 50 {
		t.Errorf("%+v", report)
	}
	peer := AppRun{Processes: []ProcessCost{{Role: roleServer, CPU: 50}, {Role: roleDatabase, CPU: 125}, {Role: roleCaller, CPU: 200}}}
	if ours, theirs := report.Apps[0].Capacity.Median, peer.capacity(); ours != 1e6/30 || theirs != 8000 {
		t.Errorf("the grid's capacity is %v, and a peer's %v", ours, theirs)
	}
	for _, want := range []string{
		"hold at spacegrid: a (leader) 30.0 µs, b 20.0 µs",
		"hold at spacegrid ÷ hold at function-3: rate 0.30 × (0.10 to 0.50), time of the database 0.50 ×",
		"hold at spacegrid ÷ hold-no-search at spacegrid: rate 0.50 × (0.25 to 0.75)",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &text)
		}
	}
}

// Each size of grid is compared with the first, and with its own baseline. The plot has a line for each workload.
func TestAppSizes(t *testing.T) {
	cfg := AppConfig{Workloads: []string{"hold", "hold-no-search"}, Sides: []string{thisBuild, "function-1"}, Members: []int{3, 6}, Workers: []int{0}}
	cells := cfg.cells()
	for i, busiest := range []float64{100, 50, 10, 80, 100, 10} {
		cells[i].runs = []AppRun{{Requests: 1, PerSecond: 1, Processes: []ProcessCost{{Role: roleLeader, CPU: busiest}, {Role: roleDatabase, CPU: 1}}}}
	}
	var report Report
	report.addApps(cells)
	var text, plot strings.Builder
	if err := errors.Join(report.WriteText(&text), PlotApps(&plot, report.Apps)); err != nil {
		t.Fatal(err)
	}
	for want, times := range map[string]int{
		"capacity  ":                            2,
		"hold at spacegrid-6: 2.00 ×":           1,
		"hold-no-search at spacegrid-6: 0.80 ×": 1,
		"÷ hold-no-search at spacegrid-6":       1,
		"<polyline":                             2,
		"<circle":                               4,
		">20,000<":                              1,
		">requests a second":                    1,
		"%!":                                    0,
	} {
		if all := text.String() + plot.String(); strings.Count(all, want) != times {
			t.Errorf("want %q %d times in:\n%s", want, times, all)
		}
	}
}

// Requests enter at every member and worker, unless only one kind is named.
func TestAppEntries(t *testing.T) {
	for entry, want := range map[string]string{"": "m1 m2 m3 w1 w2", "members": "m1 m2 m3", "workers": "w1 w2"} {
		cfg, err := AppConfig{Program: "absent", Workers: []int{2}, Entry: entry}.withDefaults()
		if got := strings.Join(cfg.cells()[0].entries(strings.Fields("m1 m2 m3 w1 w2")), " "); got != want || err != nil {
			t.Errorf("with the entry %q they enter at %s: %v", entry, got, err)
		}
	}
}

// postingSession always makes the same request, and accepts only status 200.
type postingSession struct{ body string }

func (*postingSession) Next(r *workload.Request) error {
	r.Target.Add("/holds")
	r.User.Add("ann")
	r.Body.Add("{}")
	return nil
}

func (s *postingSession) Answered(status int, body []byte) bool {
	s.body = string(body)
	return status == http.StatusOK
}

// A connection repeats a request with its id until the outcome is known, also if the server closes it meanwhile. It fails at a
// server that ignores the id, or gives a response that the application may not.
func TestAppConnection(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	for name, c := range map[string]struct {
		respond       func(n int64) (int, string)
		body, failure string
		retries       int64
	}{
		"in chunks":   {respond: func(int64) (int, string) { return http.StatusOK, long }, body: long},
		"ignored id":  {respond: func(n int64) (int, string) { return http.StatusOK, strings.Repeat("x", int(n)) }, body: "x", failure: "its repetition"},
		"a failure":   {respond: func(int64) (int, string) { return http.StatusInternalServerError, "no" }, body: "no", failure: "unexpected response 500"},
		"unavailable": {respond: func(n int64) (int, string) { return []int{503, 504, 200, 200}[n-1], "ok" }, body: "ok", retries: 2},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			var first atomic.Pointer[string]
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				key := r.Header.Get("Idempotency-Key")
				if first.CompareAndSwap(nil, &key); key == "" || key != *first.Load() || r.Header.Get("From") != "ann" {
					t.Errorf("the headers are %v", r.Header)
				}
				status, body := c.respond(requests.Add(1))
				if status == http.StatusServiceUnavailable {
					w.Header().Set("Connection", "close")
				}
				w.WriteHeader(status)
				_, _ = io.WriteString(w, body)
			}))
			defer server.Close()
			var session postingSession
			conn, err := workload.Dial(t.Context(), server.Listener.Addr().String(), &session, 1)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.CheckID = true
			err = conn.Do(t.Context())
			if (err == nil) != (c.failure == "") || !strings.Contains(fmt.Sprint(err), c.failure) || session.body != c.body || conn.Retries != c.retries {
				t.Errorf("%v, after %d retries and a body of %d bytes", err, conn.Retries, len(session.body))
			}
		})
	}
}
