package plan_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/plan"
)

const commit = "now"

// part returns a part whose suite is its id up to a slash, and whose estimate is minutes plus a tenth.
func part(id string, cores float64, minutes int) plan.Part {
	name, number, _ := strings.Cut(id, "/")
	index, _ := strconv.Atoi(number)
	return plan.Part{ID: id, Suite: name, Index: index, Cores: cores, Quiet: cores == 0, Usual: time.Duration(minutes) * time.Minute}
}

func ran(id string, verdict plan.Verdict, on string, day int64) plan.Part {
	p := part(id, 1, 1)
	p.History = p.With(plan.Result{Verdict: verdict, Commit: on, Began: time.Unix(day*86400, 0)})
	return p
}

func ids(parts []plan.Part) string {
	var all []string
	for _, p := range parts {
		all = append(all, p.ID)
	}
	return strings.Join(all, " ")
}

// Failures come first, then what never ran, then the oldest pass. Chosen suites go ahead until they have passed here.
func TestOrder(t *testing.T) {
	parts := []plan.Part{
		ran("fresh", plan.Passed, commit, 1), ran("newer", plan.Passed, "old", 5), ran("older", plan.Passed, "old", 2),
		part("wide/0", 1, 1), part("wide/1", 1, 1), ran("stopped", plan.Stopped, commit, 9),
		ran("skipped", plan.Skipped, commit, 8), ran("failed", plan.Failed, "old", 6), ran("overran", plan.Overran, commit, 7),
	}
	for first, want := range map[string]string{
		"":                 "failed overran skipped wide/0 stopped wide/1 older newer fresh",
		"newer fresh wide": "newer wide/0 wide/1 failed overran skipped stopped older fresh",
	} {
		if got := ids(plan.Order(parts, commit, strings.Fields(first))); got != want {
			t.Errorf("with %q first, the order is %q, want %q", first, got, want)
		}
	}
}

// An estimate follows the last pass. A quick failure does not lower it, and an unfinished run raises it.
func TestEstimate(t *testing.T) {
	p := part("a", 1, 10)
	for _, step := range []struct {
		verdict    plan.Verdict
		took, want time.Duration
	}{
		{plan.Failed, time.Second, 11 * time.Minute},
		{plan.Passed, 100 * time.Second, 110 * time.Second},
		{plan.Interrupted, time.Second, 110 * time.Second},
		{plan.Stopped, 200 * time.Second, 220 * time.Second},
		{plan.Passed, 50 * time.Second, 55 * time.Second},
	} {
		p.History = p.With(plan.Result{Verdict: step.verdict, Took: step.took})
		if got := p.Estimate(); got != step.want {
			t.Errorf("after a run %s at %s, the estimate is %s, want %s", step.verdict, step.took, got, step.want)
		}
	}
}

// On two cores, with 20 minutes left, exactly these parts start. Zero cores stand for a quiet machine.
func TestNext(t *testing.T) {
	type parts = []plan.Part
	for _, c := range []struct {
		name             string
		running, waiting parts
		want             string
	}{
		{"waiting beside computing", nil, parts{part("a", 1.5, 5), part("b", 1.5, 5), part("c", 0.5, 9)}, "a c"},
		{"too long", nil, parts{part("a", 1, 19), part("b", 1, 18)}, "b"},
		{"quiet runs alone", nil, parts{part("a", 0, 5), part("b", 0.5, 1)}, "a"},
		{"quiet is not delayed", parts{part("r", 1, 3)}, parts{part("a", 0, 5), part("b", 0.5, 4), part("c", 0.5, 2)}, "c"},
		{"no reservation for what would end late", parts{part("r", 1, 9)}, parts{part("a", 0, 10), part("b", 0.5, 15)}, "b"},
		{"one part of a suite", nil, parts{part("a/0", 0.5, 5), part("a/1", 0.5, 5), part("b", 0.5, 5)}, "a/0 b"},
		{"larger than the machine", nil, parts{part("a", 4, 5), part("b", 0.5, 1)}, "a"},
	} {
		var running []plan.Running
		for _, p := range c.running {
			running = append(running, plan.Running{Part: p})
		}
		if got := ids(plan.Next(c.waiting, running, 2, 20*time.Minute)); got != c.want {
			t.Errorf("%s: %q start, want %q", c.name, got, c.want)
		}
	}
}

// For any parts, a whole run ends within the budget, starts no part twice, never overloads the machine, and leaves
// out only what no longer fits at its end.
func TestAnyRunKeepsItsLimits(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		cores, budget := float64(1+random.IntN(4)), time.Duration(random.IntN(120))*time.Minute
		var parts []plan.Part
		for i := range random.IntN(30) {
			parts = append(parts, part(strconv.Itoa(random.IntN(10))+"/"+strconv.Itoa(i), float64(random.IntN(4))/2, 1+random.IntN(10)))
		}
		starts := plan.Preview(parts, cores, budget)
		var end time.Duration
		for i, s := range starts {
			end = max(end, s.At+s.Estimate())
			used := s.Cores
			for _, other := range starts[:i] {
				overlaps := other.At+other.Estimate() > s.At
				if overlaps {
					used += other.Cores
				}
				if other.ID == s.ID || overlaps && (s.Quiet || other.Quiet || s.Suite == other.Suite || used > cores) {
					t.Fatalf("seed %d: %+v starts beside or after %+v on %g cores, want it to wait or be left out", seed, s, other, cores)
				}
			}
		}
		if end > budget {
			t.Fatalf("seed %d: the run ends after %s, want at most %s", seed, end, budget)
		}
		for _, p := range parts {
			if end+p.Estimate() <= budget && !slices.ContainsFunc(starts, func(s plan.Start) bool { return s.ID == p.ID }) {
				t.Fatalf("seed %d: %s is left out, want it to run in the last %s", seed, p.ID, budget-end)
			}
		}
	}
}
