package autoscale

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// fleet runs a Rollout and Plan against processes that start and stop after drawn delays.
type fleet struct {
	t         *testing.T
	r         *rand.Rand
	want      int
	calls     int                // of each ready process in a second
	failing   map[string]float64 // share of calls, by version
	processes []Process
	second    int

	mostNew int      // processes of the new version at one time
	order   []string // the roles in which the new version has appeared
}

func newFleet(t *testing.T, seed uint64) *fleet {
	r := rand.New(rand.NewPCG(seed, 2))
	f := &fleet{t: t, r: r, want: r.IntN(25), calls: 10 + r.IntN(90), failing: map[string]float64{}}
	for i := range 3 + f.want {
		// Failures from before the update must not count.
		f.processes = append(f.processes, Process{Name: fmt.Sprint("p", i), Member: i < 3, Version: "old", State: Ready, Calls: Calls{1000, 500}})
	}
	return f
}

func (f *fleet) count(match func(Process) bool) int {
	return len(slices.DeleteFunc(slices.Clone(f.processes), func(p Process) bool { return !match(p) }))
}

// step carries out one plan, checks the capacity, and lets a second pass.
func (f *fleet) step(goal Goal) {
	plan := Plan(goal, f.processes, true)
	for i, version := range plan.Start {
		f.processes = append(f.processes, Process{Name: fmt.Sprint("w", f.second, "-", i), Version: version, State: Starting, Started: at(f.second)})
	}
	for i := range f.processes {
		if slices.Contains(plan.Stop, f.processes[i].Name) {
			f.processes[i].State = Stopping
		}
	}
	workers := func(s State) int { return f.count(func(p Process) bool { return !p.Member && p.State == s }) }
	if workers(Ready) < f.want || workers(Starting) > 4 || workers(Ready)+workers(Starting) > f.want+max((f.want+3)/4, 1) ||
		f.count(func(p Process) bool { return p.Member && p.State != Ready }) > 1 {
		f.t.Fatalf("second %d, %d workers wanted: %+v", f.second, f.want, f.processes)
	}
	f.mostNew = max(f.mostNew, f.count(func(p Process) bool { return p.Version == "new" }))
	var next []Process
	for _, p := range f.processes {
		if role := fmt.Sprint("member=", p.Member); p.Version == "new" && !slices.Contains(f.order, role) {
			f.order = append(f.order, role)
		}
		switch {
		case p.State == Ready:
			for range f.calls {
				if p.Calls.Total++; f.r.Float64() < f.failing[p.Version] {
					p.Calls.Failed++
				}
			}
		case f.r.IntN(2) == 0:
		case p.State == Starting:
			p.State = Ready
		case p.Member:
			p.Version, p.State, p.Calls, p.Functions, p.Restart = goal.MemberVersion, Starting, Calls{}, nil, false
		default:
			continue
		}
		next = append(next, p)
	}
	f.processes, f.second = next, f.second+1
}

// update runs a rollout to its end, and then checks that only one version is left.
func (f *fleet) update(request Request, during func(*Rollout)) (_ Update, seconds int) {
	r := NewRollout(request, "old", "new")
	for r.Advance(f.processes, true, at(f.second)); r.State == UpdateRunning; {
		if f.step(r.Goal(f.want)); f.second > 1000 {
			f.t.Fatalf("stuck: %+v", r.Update)
		}
		if r.Advance(f.processes, true, at(f.second)); during != nil {
			during(r)
		}
	}
	seconds, version := f.second, map[UpdateState]string{UpdateDone: "new", UpdateRolledBack: "old"}[r.State]
	f.calls = 0
	for range 120 {
		f.step(Goal{Workers: f.want, WorkerVersion: version, MemberVersion: version, MembersNow: r.UndoesMembersFirst()})
	}
	if n := f.count(func(p Process) bool { return p.Version == version && p.State == Ready }); n != 3+f.want || n != len(f.processes) {
		f.t.Fatalf("after %+v: %+v", r.Update, f.processes)
	}
	return r.Update, seconds
}

// A good version replaces every process, in the requested order, and capacity never falls.
func TestRolloutOfAGoodVersion(t *testing.T) {
	for seed := range uint64(60) {
		f := newFleet(t, seed)
		request := Request{MembersFirst: seed%2 == 0}
		if seed%5 == 0 {
			f.calls = 0 // the canary is then judged by time
		}
		if u, _ := f.update(request, nil); u.State != UpdateDone || f.order[0] != fmt.Sprint("member=", request.MembersFirst) {
			t.Errorf("seed %d: %+v in the order %v", seed, u, f.order)
		}
	}
}

// A version that fails a tenth of its calls is gone within 30 seconds, and never had a second instance.
func TestRolloutOfABadVersion(t *testing.T) {
	for seed := range uint64(60) {
		f := newFleet(t, seed)
		f.failing["new"] = 0.1
		if u, seconds := f.update(Request{}, nil); u.State != UpdateRolledBack || f.mostNew != 1 || seconds > 30 {
			t.Errorf("seed %d: %+v after %d s with %d instances", seed, u, seconds, f.mostNew)
		}
	}
}

// A version that goes bad after its canary is rolled back too, and capacity never falls.
func TestRolloutJudgesEveryPhase(t *testing.T) {
	for seed := range uint64(40) {
		f := newFleet(t, seed)
		f.want, f.processes = f.want+1, append(f.processes, Process{Name: "extra", Version: "old", State: Ready})
		u, _ := f.update(Request{}, func(r *Rollout) {
			if r.Detail == string(phaseMembers) {
				f.failing["new"] = 0.9
			}
		})
		if u.State != UpdateRolledBack {
			t.Errorf("seed %d: %+v", seed, u)
		}
	}
}

// A method that always fails is rolled back, although few calls are its own, and it runs only on the member that is replaced last.
func TestRolloutJudgesEachFunction(t *testing.T) {
	for seed := range uint64(20) {
		f, fails := newFleet(t, seed), seed%2 == 0
		runs := map[string]uint64{}
		u, _ := f.update(Request{}, func(*Rollout) {
			if leader := &f.processes[2]; leader.State == Ready {
				runs[leader.Version]++
				calls := Calls{Total: runs[leader.Version]}
				if fails && leader.Version == "new" {
					calls.Failed = calls.Total
				}
				leader.Functions = map[string]Calls{"handler order": calls}
			}
		})
		if rolledBack := u.State == UpdateRolledBack; rolledBack != fails || fails && !strings.HasPrefix(u.Detail, "handler order: ") {
			t.Errorf("seed %d: %+v", seed, u)
		}
	}
}

// A restart stops no worker before its replacement is ready, even if the old ones are not ready either.
func TestRestartKeepsUnreadyWorkers(t *testing.T) {
	var processes []Process
	for i := range 8 {
		processes = append(processes, Process{Name: fmt.Sprint("w", i), Version: "v", State: Starting, Restart: true})
	}
	goal := Goal{Workers: 8, WorkerVersion: "v"}
	if a := Plan(goal, processes, true); len(a.Stop) != 0 || len(a.Start) != 2 {
		t.Errorf("at first: %+v", a)
	}
	if a := Plan(goal, append(processes, Process{Name: "new", Version: "v", State: Ready}), true); len(a.Stop) != 1 {
		t.Errorf("with a ready replacement: %+v", a)
	}
}

// Failures that hit both versions alike, as those of a dependency do, rarely roll back a good one.
func TestRolloutToleratesSharedFailures(t *testing.T) {
	rolledBack := 0
	for seed := range uint64(60) {
		f := newFleet(t, seed)
		f.failing = map[string]float64{"old": 0.2, "new": 0.2}
		if u, _ := f.update(Request{}, nil); u.State != UpdateDone {
			rolledBack++
		}
	}
	if rolledBack > 2 {
		t.Errorf("%d of 60 were rolled back", rolledBack)
	}
}

// A rollback stops a member whose methods fail at once, and not after all workers. If the members came first, the new
// workers may need their methods, so the workers return first.
func TestRollbackReversesTheOrder(t *testing.T) {
	processes := []Process{
		{Name: "w", Version: "new", State: Ready},
		{Name: "m1", Member: true, Version: "new", State: Ready},
		{Name: "m2", Member: true, Version: "old", State: Ready},
	}
	for membersFirst, want := range map[bool][]string{false: {"m1"}, true: nil} {
		r := NewRollout(Request{MembersFirst: membersFirst}, "old", "new")
		r.phases = r.phases[len(r.phases)-1:]
		r.Fail("a method fails")
		goal := Goal{Workers: 1, WorkerVersion: "old", MemberVersion: "old", MembersNow: r.UndoesMembersFirst()}
		if got := Plan(goal, processes, true).Stop; !slices.Equal(got, want) {
			t.Errorf("members first: %v; stops %v", membersFirst, got)
		}
	}
}

// Surplus workers stop in this order: not ready, then youngest. A member waits for the whole grid.
func TestPlanChoosesWhatToStop(t *testing.T) {
	processes := []Process{
		{Name: "oldest", Version: "v", State: Ready, Started: at(0)},
		{Name: "unready", Version: "v", State: Starting, Started: at(1)},
		{Name: "youngest", Version: "v", State: Ready, Started: at(3)},
		{Name: "middle", Version: "v", State: Ready, Started: at(2)},
		{Name: "m1", Member: true, Version: "old", State: Ready},
	}
	if got := Plan(Goal{Workers: 2, WorkerVersion: "v", MemberVersion: "v"}, processes, false); !slices.Equal(got.Stop, []string{"unready", "youngest"}) || got.Start != nil {
		t.Errorf("%+v", got)
	}
}

// Members whose unit is not ready are restarted first, one at a time, and only while the raft groups are healthy.
func TestPlanRestartsUnreadyMembers(t *testing.T) {
	states := map[byte]State{'r': Ready, 'u': Starting, 's': Stopping}
	for _, c := range []struct {
		members          string // a state for each; capitals have the new version
		healthy, onTrial bool
		stop, awaited    string
	}{
		{"uuu", true, true, "m1", "member m1 to be replaced"},
		{"uuu", false, true, "", "all members to serve their raft groups (m2 is ill)"},
		{"suu", true, true, "", "member m1 to stop"},
		{"Uuu", true, true, "", "member m1 to become ready (it loads)"},
		{"Rru", true, true, "m3", "member m2 to be replaced"},
		{"uUU", true, false, "m1", "member m2 to become ready (it loads)"},
		{"uRR", false, false, "m1", "all members to serve their raft groups (m2 is ill)"},
		{"rUR", true, false, "", "member m2 to become ready (it loads)"},
		{"RRR", true, true, "", ""},
	} {
		var processes []Process
		for i, letter := range []byte(c.members) {
			p := Process{Name: fmt.Sprint("m", i+1), Member: true, Version: "old", State: states[letter|' '], Why: "it loads"}
			if letter < 'a' {
				p.Version = "new"
			}
			processes = append(processes, p)
		}
		goal := Goal{WorkerVersion: "new", MemberVersion: "new", OnTrial: c.onTrial}
		stop, awaited := Plan(goal, processes, c.healthy).Stop, Awaited(goal, processes, map[bool]string{false: "m2 is ill"}[c.healthy])
		if strings.Join(stop, " ") != c.stop || awaited != c.awaited {
			t.Errorf("%+v: stops %v, and waits for %q", c, stop, awaited)
		}
	}
}

// A restart replaces every process, and capacity never falls.
func TestRestartReplacesEveryProcess(t *testing.T) {
	for seed := range uint64(20) {
		f := newFleet(t, seed)
		for i := range f.processes {
			f.processes[i].Restart = true
		}
		r := NewRollout(Request{Restart: true}, "old", "old")
		for r.Advance(f.processes, true, at(f.second)); r.State == UpdateRunning && f.second < 1000; r.Advance(f.processes, true, at(f.second)) {
			f.step(r.Goal(f.want))
		}
		if fresh := f.count(func(p Process) bool { return p.Runs("old") }); r.State != UpdateDone || fresh != 3+f.want || fresh != len(f.processes) {
			t.Errorf("seed %d: %+v with %+v", seed, r.Update, f.processes)
		}
	}
}

// A rollout that makes no progress for its patience is rolled back, and says what it has waited for.
func TestRolloutGivesUp(t *testing.T) {
	members := []Process{{Name: "m1", Member: true, Version: "old", State: Ready}, {Name: "m2", Member: true, Version: "old", State: Ready}}
	r := NewRollout(Request{MembersFirst: true}, "old", "new")
	r.Patience, r.Waits = time.Minute, "m3"
	r.Advance(members, false, at(0))
	members[0].Version = "new"
	r.Advance(members, false, at(50))
	if r.Advance(members, false, at(109)); r.State != UpdateRunning {
		t.Fatalf("too early: %+v", r.Update)
	}
	if r.Advance(members, false, at(110)); r.State != UpdateRolledBack || !strings.HasSuffix(r.Detail, "for m3") {
		t.Errorf("%+v", r.Update)
	}
}

// Restart delays double up to a limit, failures at one time count once, and stability resets them.
func TestBackoff(t *testing.T) {
	var b Backoff
	now := epoch
	for i := range 70 {
		b.Fail("a", now)
		b.Fail("b", now)
		delay := min(250*time.Millisecond<<min(i, 20), 30*time.Second)
		if now = now.Add(delay); b.Failures != i+1 || b.Allows(now.Add(-1)) || !b.Allows(now) {
			t.Fatalf("failure %d: %+v", i+1, b)
		}
	}
	b.Observe(false, now)
	if b.Observe(true, now.Add(9*time.Second)); b.Failures == 0 {
		t.Error("forgotten too early")
	}
	if b.Observe(true, now.Add(10*time.Second)); b.Failures != 0 {
		t.Error("not forgotten")
	}
}
