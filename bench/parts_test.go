//go:build proof

package bench

import (
	"context"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

// Reads from outside find what was written, and idle members are held to their limits.
func TestPartsWithProcesses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the memory of processes is read on Linux")
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	r, err := Compare(t.Context(), CompareConfig{
		Parts: []string{"reads", "idle"}, Start: Start{Program: program, Args: memberArgs}, Members: 1, Clients: 2, Callers: []int{8},
		Peers: "/nowhere/peers", Runs: 1, Workload: Workload{Keys: 200}, Load: short,
	})
	if err != nil || len(r.Cells) != 2 || len(r.Limits) != 2 {
		t.Fatalf("%+v, %v", r, err)
	}
	for _, c := range r.Cells {
		if c.Result.Latency.Max == 0 || c.Result.Failed+c.Result.Missed > 0 {
			t.Errorf("%s: %+v", c.Name, c.Result)
		}
	}
	if memory := r.Limits[1]; memory.Ours < 1 || memory.Met != (memory.Ours <= memory.AtMost) {
		t.Errorf("%+v", memory)
	}
	if !strings.Contains(strings.Join(r.Notes, "\n"), "not compared with olric") {
		t.Errorf("notes %q", r.Notes)
	}
}

// The parts on many keys measure every cell without a failure, against Redis where it is installed.
func TestDeployedParts(t *testing.T) {
	t.Parallel()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	r, err := Compare(t.Context(), CompareConfig{
		Parts: []string{"single", "cluster", "disk"}, Start: Start{Program: program, Args: memberArgs}, Clients: 2, Callers: []int{8},
		Runs: 1, Workload: Workload{Keys: 200}, Load: short,
	})
	if err != nil {
		t.Fatal(err)
	}
	ours := 0
	for _, c := range r.Cells {
		if c.Result.Latency.Max == 0 || c.Result.Failed+c.Result.Missed > 0 {
			t.Errorf("%s at %s: %+v", c.Name, c.Target, c.Result)
		}
		if c.Target == "spacegrid" {
			ours++
		}
	}
	if ours != 11 || len(r.Ratios) != len(r.Cells)-ours {
		t.Errorf("%d cells of ours, %d in all, and %d ratios", ours, len(r.Cells), len(r.Ratios))
	}
}

// A round counts when every subscriber has all of it, and not when changes stay out.
func TestAudienceCountsWhatArrives(t *testing.T) {
	b := &broadcaster{}
	server := httptest.NewServer(b)
	defer server.Close()
	defer b.Close()
	a, err := subscribe(t.Context(), server.Listener.Addr().String(), 5)
	defer a.close()
	if err != nil {
		t.Fatal(err)
	}
	w, l := Workload{}.withDefaults(), Load{Duration: 1}
	if r, err := a.measure(t.Context(), w, l, b); err != nil || r.Ops != 5*fanRound {
		t.Errorf("%+v, %v", r, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if r, err := a.measure(ctx, w, l, &broadcaster{}); err == nil {
		t.Errorf("nothing was sent, and it counts %+v", r)
	}
}
