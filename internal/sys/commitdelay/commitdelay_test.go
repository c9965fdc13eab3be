package commitdelay

import (
	"testing"
	"time"
)

const ms = time.Millisecond

func TestFirstDelay(t *testing.T) {
	for name, c := range map[string]struct {
		done, backlog int
		took          time.Duration
		target        int
		limit         time.Duration
	}{
		"two sets":       {20, 10, 3 * ms, 30, 6 * ms},
		"one set":        {20, 0, 3 * ms, 20, 6 * ms},
		"a slow round":   {20, 10, time.Second, 30, maxLong},
		"many callers":   {1000, 10, 3 * ms, FullRound, 6 * ms},
		"a few callers":  {3, 4, time.Second, 0, 0},
		"a fast round":   {20, 10, ms, 0, 0},
		"a full backlog": {20, FullRound, 3 * ms, 0, 0},
	} {
		if d := new(Policy).After(c.done, c.backlog, c.took); d.Target != c.target || d.Limit != c.limit {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

// Under an open load a round takes little more than the short delay adds, although the long one is tried again and again.
func TestAnOpenLoadGetsShortDelays(t *testing.T) {
	const rounds, took, perMillisecond = 1000, 4 * ms, 5
	var p Policy
	var waited time.Duration
	backlog := int(took/ms) * perMillisecond
	done := backlog
	for range rounds {
		d := p.After(done, backlog, took)
		needed := time.Duration(max(d.Target-backlog, 0)) * ms / perMillisecond
		p.Record(d, needed <= d.Limit)
		wait := min(needed, d.Limit)
		done = backlog + int(wait*perMillisecond/ms)
		waited += wait
	}
	if mean := waited / rounds; mean > 3*took/4 {
		t.Errorf("a round of %v is delayed by %v", took, mean)
	}
}

// Callers that mostly return in time keep the long delay, and get it back after they have stayed away.
func TestAClosedLoopGetsLongDelays(t *testing.T) {
	const took = 3 * ms
	var p Policy
	next := func(reached bool) time.Duration {
		d := p.After(20, 10, took)
		p.Record(d, reached)
		return d.Limit
	}
	for round := range 100 {
		if limit := next(round%4 != 3); limit != 2*took {
			t.Fatalf("round %d waits for %v", round, limit)
		}
	}

	long := 0
	for next(false) == 2*took {
		long++
	}
	if long > maxScore {
		t.Errorf("%d long delays have run out in a row", long)
	}
	for range shortRounds - 1 {
		if limit := next(true); limit != took/2 {
			t.Fatalf("a short delay is %v", limit)
		}
	}
	if limit := next(true); limit != 2*took {
		t.Errorf("the delay stays at %v", limit)
	}
}
