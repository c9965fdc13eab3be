package autoscale

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const seeds = 150

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(second int) time.Time { return epoch.Add(time.Duration(second) * time.Second) }

// The need is the largest quotient, rounded up and held within the limits that apply at the time.
func TestNeed(t *testing.T) {
	d := Declaration{Instances: Range{3, 20}, Target: Target{40, 0.7, 50}, Override: Override{Range{15, 30}, at(0)}}
	for _, c := range []struct {
		load   Load
		second int
		want   Need
	}{
		{Load{Running: 212, Waiting: 95, CPU: 3.1, Jobs: 40, OnMembers: 3}, 0, Need{8, 5, ReasonConcurrency}},
		{Load{Running: 400, Waiting: 400, Blocked: 380, CPU: 2, OnMembers: 3}, 0, Need{3, 0, ReasonCPU}},
		{Load{Running: 400, Waiting: 400, Blocked: 300, CPU: 2, OnMembers: 3}, 0, Need{5, 2, ReasonConcurrency}},
		{Load{Running: 100, Rejected: 1000, Duration: 0.1}, 0, Need{5, 5, ReasonConcurrency}},
		{Load{CPU: 4.2}, 0, Need{6, 6, ReasonCPU}},
		{Load{Jobs: 201}, 0, Need{5, 5, ReasonJobs}},
		{Load{OnMembers: 5}, 0, Need{3, 0, ReasonMin}},
		{Load{Waiting: 1e300}, 0, Need{20, 20, ReasonMax}},
		{Load{}, -1, Need{15, 15, ReasonMin}},
	} {
		if got := d.Need(c.load, at(c.second)); got != c.want {
			t.Errorf("%+v: %+v, want %+v", c.load, got, c.want)
		}
	}
	d.Target = Target{Concurrency: 1}
	if got := d.Need(Load{CPU: 9, Jobs: 900}, at(0)); got.Need != 3 {
		t.Errorf("signals without a target count: %+v", got)
	}
}

// Members grow one at a time while the cluster is settled, and shrink only after 30 quiet minutes.
func TestDecideMembers(t *testing.T) {
	for load, want := range map[MemberLoad]MemberNeed{
		{Count: 1, Copies: 3}:               {3, ReasonCopies},
		{Count: 1, Copies: 3, Memory: 0.7}:  {4, ReasonMemory},
		{Count: 3, Copies: 3, Memory: 2.1}:  {4, ReasonMemory},
		{Count: 3, Copies: 3, CPU: 2.9}:     {5, ReasonCPU},
		{Count: 3, Copies: 3, Workers: 151}: {4, ReasonWorkers},
	} {
		if got := (Declaration{}).MemberNeed(load); got != want {
			t.Errorf("%+v: %+v, want %+v", load, got, want)
		}
	}
	d, s := Declaration{Members: Range{3, 5}}, MemberScaler{}
	busy, calm := &MemberLoad{Count: 3, Copies: 3, CPU: 2.9}, &MemberLoad{Count: 5, Copies: 3}
	for _, c := range []struct {
		minute  int
		load    *MemberLoad
		settled bool
		to      int
	}{
		{0, busy, false, 0}, {1, busy, true, 4},
		{2, calm, true, 0}, {20, nil, true, 0}, {21, calm, true, 0}, {50, calm, true, 0}, {51, calm, false, 0}, {52, calm, true, 4},
		{53, calm, true, 0}, {54, &MemberLoad{Count: 6, Copies: 3}, true, 5},
	} {
		var decision *Decision
		s, decision = DecideMembers(d, s, c.load, c.settled, at(60*c.minute))
		if (decision == nil) != (c.to == 0) || decision != nil && decision.To != c.to {
			t.Errorf("minute %d: %+v, want %d", c.minute, decision, c.to)
		}
	}
}

// model is a unit as a fluid queue, in steps of a second, with the scaler in the loop.
type model struct {
	d          Declaration
	runs       float64 // of an instance
	duration   float64 // of a call, in seconds, while the dependency keeps up
	dependency float64 // calls a second that it serves in all; 0: any number
	startTime  int     // seconds from a decision until its instances are ready

	scaler    Scaler
	second    int
	counts    []int // by second
	queue     float64
	recent    []Load
	decisions []Decision
}

func shopModel() *model {
	d := Declaration{Instances: Range{3, 20}, Target: Target{Concurrency: 3}, DownAfter: 15 * time.Second}
	return &model{d: d, runs: 4, duration: 0.05, startTime: 2, scaler: Scaler{Count: 3}}
}

func drawModel(r *rand.Rand) *model {
	low, runs := 1+r.IntN(5), float64(2+r.IntN(63))
	d := Declaration{
		Instances: Range{low, low + r.IntN(60)}, Target: Target{Concurrency: runs * (0.3 + 0.6*r.Float64())},
		DownAfter: time.Duration(1+r.IntN(60)) * time.Second,
	}
	return &model{d: d, runs: runs, duration: 0.005 + r.Float64()/2, startTime: 1 + r.IntN(5), scaler: Scaler{Count: low}}
}

// rateFor returns the calls a second that need a number of instances.
func (m *model) rateFor(instances float64) float64 {
	return instances * m.d.Target.Concurrency / m.duration
}

func (m *model) step(rate float64, signal bool) (Load, *Decision) {
	m.counts = append(m.counts, m.scaler.Count)
	ready := slices.Min(m.counts[max(len(m.counts)-m.startTime, 0):])
	slots := float64(ready) * m.runs
	capacity := slots / m.duration
	if m.dependency > 0 {
		capacity = min(capacity, m.dependency)
	}
	l := Load{Completed: min(rate+m.queue, capacity)}
	l.Running = l.Completed * m.duration
	if m.queue += rate - l.Completed; m.queue > 1e-6 {
		l.Running, l.Waiting = slots, min(m.queue, 16*slots)
		l.Rejected, m.queue = m.queue-l.Waiting, l.Waiting
	}
	m.recent = appendBounded(m.recent, 3, l)
	mean := Load{Instances: ready}
	for _, l := range m.recent {
		mean.Running, mean.Waiting = mean.Running+l.Running/3, mean.Waiting+l.Waiting/3
		mean.Rejected, mean.Completed = mean.Rejected+l.Rejected/3, mean.Completed+l.Completed/3
	}
	if mean.Completed > 0 {
		mean.Duration = mean.Running / mean.Completed
	}
	load := &mean
	if !signal {
		load = nil
	}
	var decision *Decision
	if m.scaler, decision = Decide(m.d, m.scaler, load, at(m.second)); decision != nil {
		m.decisions = append(m.decisions, *decision)
	}
	m.second++
	return mean, decision
}

func (m *model) run(rate float64, seconds int) {
	for range seconds {
		m.step(rate, true)
	}
}

func (m *model) path() string {
	var steps []string
	for _, d := range m.decisions {
		steps = append(steps, fmt.Sprintf("%.0fs:%d", d.At.Sub(epoch).Seconds(), d.To))
	}
	return strings.Join(steps, " ")
}

// A fifty-fold spike reaches the maximum within seconds, and the count follows the load back down.
func TestDecideFollowsASpike(t *testing.T) {
	m := shopModel()
	for _, stage := range []struct{ rate, seconds, want int }{{24, 10, 3}, {1200, 6, 20}, {1200, 30, 20}, {600, 30, 10}, {24, 30, 3}} {
		if m.run(float64(stage.rate), stage.seconds); m.scaler.Count != stage.want {
			t.Fatalf("%+v: %s", stage, m.path())
		}
	}
}

// Behind a slow dependency the count never reaches the maximum: each step is taken back with its
// reason, and tried again after a minute. When the dependency recovers, the count follows the load.
func TestDecideDoesNotRunAway(t *testing.T) {
	m := shopModel()
	m.dependency = 100
	m.run(24, 10)
	m.run(1200, 150)
	if slices.Max(m.counts) != 12 || len(m.decisions) != 6 || m.decisions[1].Reason != ReasonIneffective || !strings.Contains(m.scaler.Ineffective, "more instances do not help") {
		t.Fatalf("%s: %q", m.path(), m.scaler.Ineffective)
	}
	m.dependency = 0
	if m.run(1200, 80); m.scaler.Count != 20 || m.scaler.Ineffective != "" {
		t.Fatalf("after the recovery: %s: %q", m.path(), m.scaler.Ineffective)
	}
}

// With a fixed number of callers, more instances empty the queue without completing more. That is
// taken back too, also if the work that a stall has held up completes soon after the step.
func TestDecideSeesCallsWaitInHandlers(t *testing.T) {
	d, s := shopModel().d, Scaler{Count: 4}
	for second := range 30 {
		running := min(4*float64(s.Count), 60)
		completed := 40.0
		if second == 3 {
			completed = 46
		}
		s, _ = Decide(d, s, &Load{Running: running, Waiting: 60 - running, Completed: completed, Duration: running / completed, Instances: s.Count}, at(second))
	}
	if s.Count != 4 || s.Ineffective == "" {
		t.Errorf("%+v", s)
	}
}

// Under drawn loads and outages of the signal, every decision keeps the limits and the pace.
func TestDecideKeepsItsRules(t *testing.T) {
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := drawModel(r)
		limited := r.IntN(3) == 0
		if limited {
			m.dependency = m.rateFor(1 + 30*r.Float64())
		}
		var needs []int // by second; the count while there is no signal
		lastUp, lastDown, lastBack := -100, -100, -100
		for rate, signal := 0.0, true; m.second < 400; {
			if r.IntN(25) == 0 {
				rate, signal = m.rateFor(70*r.Float64()*r.Float64()), r.IntN(5) > 0
			}
			now, before := m.second, m.scaler.Count
			load, d := m.step(rate, signal)
			needs = append(needs, m.d.Need(load, at(now)).Need)
			if !signal {
				needs[now] = before
			}
			check := func(ok bool, rule string) {
				if !ok {
					t.Fatalf("seed %d, second %d: %s: %+v\n%s", seed, now, rule, d, m.path())
				}
			}
			check(m.scaler.Count == m.d.Instances.clamp(m.scaler.Count), "outside the limits")
			if d == nil {
				check(m.scaler.Count == before, "a change without a decision")
				continue
			}
			check(signal, "a change without a signal")
			check(d.From == before && d.To == m.scaler.Count && d.To != d.From && d.Reason != "" && d.Detail != "", "a wrong record")
			switch {
			case d.To > d.From:
				check(d.To <= 4*d.From && d.To <= needs[now], "too far up")
				check(now-lastUp >= m.startTime+2 || lastDown > lastUp, "up before the last step has settled")
				check(now-lastBack >= 60, "up during the hold")
				lastUp = now
			case d.Reason == ReasonIneffective:
				check(limited, "a step that helped was taken back")
				lastBack = now
			default:
				check(d.To >= slices.Max(needs[max(now-int(m.d.DownAfter.Seconds()), 0):]), "below a recent need")
				check(2*d.To >= d.From && now-lastDown >= 5, "down too fast")
				lastDown = now
			}
		}
	}
}

// At a constant load with a little noise, the count comes to rest at the need and stays there.
func TestDecideDoesNotFlap(t *testing.T) {
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := drawModel(r)
		m.d.DownAfter = time.Minute
		// The noise straddles a whole number of instances, which is the worst case.
		need := 1 + r.IntN(40)
		for m.second < 500 {
			m.step(m.rateFor(float64(need)+0.2*(r.Float64()-0.5)), true)
		}
		if rest := m.counts[200:]; slices.Min(rest) != slices.Max(rest) || rest[0] != m.d.Instances.clamp(need+1) {
			t.Fatalf("seed %d, need %d: %s", seed, need, m.path())
		}
	}
}

// New limits apply at once, and a step whose instances never become ready is the last one.
func TestDecideAtItsEdges(t *testing.T) {
	d, s := shopModel().d, Scaler{Count: 3}
	for second := range 100 {
		s, _ = Decide(d, s, &Load{Waiting: 1000, Instances: 3}, at(second))
	}
	if s.Count != 12 {
		t.Errorf("with instances that do not start: %d", s.Count)
	}
	for _, limits := range []Range{{50, 50}, {0, 2}} {
		d.Override = Override{limits, at(200)}
		if s, _ = Decide(d, s, &Load{}, at(100)); s.Count != limits.Max {
			t.Errorf("with limits %v: %d", limits, s.Count)
		}
	}
	d.Instances.Min = 0
	for second := 200; second < 300; second++ {
		s, _ = Decide(d, s, &Load{Instances: s.Count}, at(second))
	}
	if woken, _ := Decide(d, s, &Load{Waiting: 1}, at(300)); s.Count != 0 || woken.Count != 1 {
		t.Errorf("to zero and back: %d, %d", s.Count, woken.Count)
	}
}

// The history and the decisions are bounded, and an unchanged load needs no write.
func TestRecordsAreBounded(t *testing.T) {
	var h History
	var s Status
	for i := range 1000 {
		h, _ = h.Add(Load{Jobs: min(i, 500)}, 3, at(i))
		s.Record(Decision{To: i})
	}
	h, changed := h.Add(Load{Jobs: 500}, 3, at(1000))
	if last := h[len(h)-1]; changed || len(h) != maxPoints || last.At != at(1000).UnixMilli() || h[len(h)-3].Jobs != 499 {
		t.Errorf("%d points, changed %v, last %+v", len(h), changed, last)
	}
	if len(s.Decisions) != MaxDecisions || s.Decisions[MaxDecisions-1].To != 999 {
		t.Errorf("decisions: %+v", s.Decisions)
	}
}
