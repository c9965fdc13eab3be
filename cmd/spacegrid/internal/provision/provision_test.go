//go:build proof

package provision_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
)

// From nothing, a unit starts its grid, follows its load up and down without a failed call, and
// stops without an orphan. The next run has the data and the decisions.
func TestRunFollowsTheLoad(t *testing.T) {
	r := newRig(t, 1)
	r.declare("", "instances: {min: 1, max: 4}\ntarget: {concurrency: 3}\ndown_after: 1s")
	p := r.run("")
	p.awaitLine("1 instance is ready")
	stop := r.load(16, 0)
	r.awaitCount(4)
	r.expect("unit scale app --max 2", 0, "1 to 2 instances")
	r.awaitCount(2)
	if errs := stop(); len(errs) > 0 {
		t.Errorf("failed calls: %v", errs)
	}
	r.expect("write default k kept", 0, "")
	if p.end(syscall.SIGINT); len(r.pids()) > 0 {
		t.Fatalf("left running: %v", r.pids())
	}
	r.run("")
	r.awaitCount(1)
	r.expect("read default k", 0, "kept")
	r.expect("unit status app", 0, "concurrent calls need")
}

// A version that ends, never becomes ready or panics is rolled back, and no old process is touched.
func TestBadVersionsAreRolledBack(t *testing.T) {
	r := newRig(t, 1)
	const keys = "instances: {min: 2}\n"
	r.declare("", keys)
	r.run("")
	r.awaitCount(2)
	before := r.pids()
	r.expect("unit update app", 0, "have not changed")
	r.expect("unit rollback app", 1, "there is no previous version")
	r.load(12, 0)
	for _, c := range []struct{ fault, keys, says string }{
		{"exit", "", "ended (exit status 1)"},
		{"panic", "", "calls failed on the new version"},
		{"hang", "ready_within: 1s", "was not ready with unit app within 1s"},
	} {
		r.declare("--fault, "+c.fault, keys+c.keys)
		r.expect("unit update app", 1, c.says)
		if !slices.Equal(r.pids(), before) {
			t.Fatalf("after %s: processes %v, before %v", c.fault, r.pids(), before)
		}
	}
}

// A second provisioner waits. When the first is killed, it adopts every process, starts none twice,
// and replaces one that dies.
func TestSuccessorAdopts(t *testing.T) {
	r := newRig(t, 1)
	r.declare("", "instances: {min: 3}")
	first := r.run("")
	r.awaitCount(3)
	before, second := r.pids(), r.run("")
	second.awaitLine("waiting until it ends")
	first.end(syscall.SIGKILL)
	second.awaitLine("3 instances are ready")
	s := r.awaitCount(3)
	if !slices.Equal(r.pids(), before) {
		t.Fatalf("processes %v, before %v", r.pids(), before)
	}
	r.must(syscall.Kill(s.Instances[2].PID, syscall.SIGKILL))
	second.awaitLine("ended (exit status unknown)")
	r.awaitCount(3)
}

// What keeps a unit from starting is named at once, and leaves no process.
func TestStartFailsWithItsCause(t *testing.T) {
	r := newRig(t, 2)
	r.declare("--no-such-flag", "instances: {min: 3}")
	r.expect("unit run app.yaml", 1, "ends with: error: unknown flag: --no-such-flag")

	l, err := net.Listen("tcp", r.addr())
	r.must(err)
	r.expect("unit run app.yaml", 1, "set members.port_base")
	l.Close()

	r.must(os.WriteFile(filepath.Join(r.dir, "text"), []byte("no program"), 0o700))
	for run, want := range map[string]struct {
		status int
		says   string
	}{"./missing": {2, "build it first"}, "./text": {1, "exec format error"}, "": {2, `"run" is missing`}} {
		r.must(os.WriteFile(filepath.Join(r.dir, "app.yaml"), fmt.Appendf(nil, "unit: app\nrun: [%s]\ninstances: {min: 3}\n%s", run, r.members), 0o600))
		r.expect("unit run app.yaml", want.status, want.says)
	}
}

// Under load, an update and a rollback replace every worker and member, and no call fails. A new
// run does not return to the version that was rolled back.
func TestUpdateReplacesEverything(t *testing.T) {
	r := newRig(t, 3)
	r.needLong()
	const keys = "instances: {min: 7}"
	r.declare("--label, one", keys)
	p := r.run("")
	old := r.awaitCount(7).Provisioner.Version
	stop := r.load(20, 0)
	r.declare("--fault, exit", keys)
	r.expect("unit update app --members-first", 1, "member m1 ended")
	r.awaitCount(7)
	r.declare("--label, two", keys)
	r.expect("unit update app", 0, "restarting the members")
	if r.awaitCount(7).Provisioner.Version == old {
		t.Fatal("the version has not changed")
	}
	r.expect("call app work 0", 0, "two")
	r.expect("unit rollback app", 0, "runs version "+old)
	if errs := stop(); len(errs) > 0 {
		t.Errorf("failed calls: %v", errs)
	}
	p.end(syscall.SIGINT)
	r.run("").awaitLine("7 instances are ready")
	r.expect("call app work 0", 0, "one")
	if copies, _ := os.ReadDir(filepath.Join(r.dir, ".spacegrid", "app", "versions")); len(copies) != 2 {
		t.Errorf("copies: %v", copies)
	}
}

// Behind a slow dependency the count returns below the maximum, and the alarm says why.
func TestSlowDependencyCausesNoRunaway(t *testing.T) {
	r := newRig(t, 1)
	r.needLong()
	r.declare("", "instances: {min: 1, max: 20}\ntarget: {concurrency: 3}")
	r.run("")
	r.awaitCount(1)
	stop := r.load(60, 40)
	r.awaitAlarm(autoscale.AlarmIneffective, true)
	r.expect("unit status app", 0, "more instances do not help")
	if decisions := r.status().Provisioner.Decisions; slices.ContainsFunc(decisions, func(d autoscale.Decision) bool { return d.To == 20 }) {
		t.Errorf("%+v", decisions)
	}
	stop()
	r.awaitAlarm(autoscale.AlarmIneffective, false)
}

// A provisioner with another state directory waits for the claim. When the holder hangs, that is an
// alarm; its successor then stops the holder's workers through the grid.
func TestClaimHasOneHolder(t *testing.T) {
	r := newRig(t, 1)
	r.needLong()
	r.declare("", "instances: {min: 3}")
	first := r.run("")
	r.awaitCount(3)
	r.must(first.Process.Signal(syscall.SIGSTOP))
	r.awaitAlarm(autoscale.AlarmAway, true)
	r.expect("unit update app", 3, "no provisioner runs")

	r.members = ""
	r.declare("", "instances: {min: 3}")
	second := r.run("--state other")
	second.awaitLine("3 instances are ready")
	r.awaitAlarm(autoscale.AlarmAway, false)
	r.must(first.Process.Signal(syscall.SIGCONT))
	first.awaitLine("another provisioner holds the claim")
	if n := len(r.pids()); n != 3 || strings.Count(second.Logged(), "adopted worker") != 2 {
		t.Fatalf("%d processes", n)
	}
	r.expect("unit scale app --min 1 --max 2 --for 1h", 0, "until")
	r.await("a worker to stop", func() bool { return len(r.pids()) == 2 })
	second.end(syscall.SIGINT)
	first.awaitLine("took over")
}

// Without a signal no worker starts or stops. A worker that hangs is killed and replaced.
func TestNoSignalChangesNothing(t *testing.T) {
	r := newRig(t, 1)
	r.needLong()
	r.declare("", "instances: {min: 3}\nready_within: 8s")
	p := r.run("")
	s, before := r.awaitCount(3), r.pids()
	r.must(syscall.Kill(s.Instances[0].PID, syscall.SIGSTOP))
	p.awaitLine("alarm unit-no-signal")
	r.must(syscall.Kill(s.Instances[0].PID, syscall.SIGCONT))
	p.awaitLine("alarm unit-no-signal has cleared")
	if r.awaitCount(3); !slices.Equal(r.pids(), before) {
		t.Fatalf("processes %v, before %v", r.pids(), before)
	}
	r.must(syscall.Kill(s.Instances[1].PID, syscall.SIGSTOP))
	p.awaitLine("killing it")
	r.awaitCount(3)
}

// A member is added when the limits ask for it, and leaves with its data handed over when they fall.
func TestMembersJoinAndLeave(t *testing.T) {
	r := newRig(t, 3)
	r.needLong()
	three := r.members
	r.declare("", "instances: {min: 3, max: 4}\ndown_after: 1s")
	p := r.run("")
	r.awaitCount(3)
	r.expect("write default k kept", 0, "")
	for _, members := range []string{"members: {min: 4}", three} {
		r.members = members
		r.declare("", "instances: {min: 3, max: 4}\ndown_after: 1s")
		r.expect("unit apply app.yaml", 0, "")
		if members != three {
			r.await("m4 to join", func() bool {
				in := r.status().Instances
				return len(in) == 4 && in[3].Name == "m4"
			})
		}
	}
	p.awaitLine("member m4 has left")
	r.awaitCount(3)
	r.expect("read default k", 0, "kept")
	if kept, _ := filepath.Glob(filepath.Join(r.dir, "data", "m4*")); len(kept) != 1 || !strings.Contains(kept[0], "m4.left-") {
		t.Errorf("directories of m4: %v", kept)
	}
}
