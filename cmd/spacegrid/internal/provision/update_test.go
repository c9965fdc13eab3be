//go:build proof

package provision_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// While the unit is unready on all members, that is an alarm. Both a restart and an update replace the members one by one.
func TestUnreadyMembersAreReplaced(t *testing.T) {
	r := newRig(t, 3)
	r.needLong()
	const keys = "instances: {min: 3}"
	r.declare("--fault, stuck", keys)
	r.run("")
	breakAll := func() {
		r.awaitCount(3)
		file := filepath.Join(r.dir, "stuck")
		r.must(os.WriteFile(file, nil, 0o600))
		r.await("all members to be unready", func() bool {
			in := r.status().Instances
			return len(in) >= 3 && !slices.ContainsFunc(in[:3], func(in dispatch.Instance) bool { return in.State != dispatch.Unready })
		})
		r.must(os.Remove(file))
	}
	breakAll()
	stop := r.load(12, 0) // for the canary
	r.declare("--fault, stuck, --label, two", keys)
	r.expect("unit update app --members-first", 0, "waiting for member m")
	stop()
	breakAll()
	before := r.pids()
	r.awaitAlarm("unit-unready", true)
	if out, _ := r.command("doctor").Output(); !strings.Contains(string(out), "the connection pool is broken") {
		t.Errorf("doctor does not give the cause: %s", out)
	}
	r.declare("--label, three", keys) // a restart does not read the file
	r.expect("unit restart app", 0, "has been restarted")
	r.awaitAlarm("unit-unready", false)
	r.expect("call app work 0", 0, "two")
	if slices.ContainsFunc(r.pids(), func(pid int) bool { return slices.Contains(before, pid) }) {
		t.Errorf("processes %v, before %v", r.pids(), before)
	}
}

// An update does not succeed while a member that someone else has started runs another program. It does once that
// member has been restarted.
func TestUpdateNamesInstancesThatItCannotReplace(t *testing.T) {
	r := newRig(t, 1)
	program, err := os.ReadFile(filepath.Join(bin, "app"))
	r.must(err)
	second := filepath.Join(r.TempDir(), "app")
	r.must(os.WriteFile(second, append(program, 0), 0o700))
	member := func(program string) *process.Process {
		cmd := exec.Command(program, "--name", "own", "--dir", filepath.Join(r.dir, "own"), "--port-base", fmt.Sprint(r.portBase), "--partitions", "4")
		p, err := process.StartCommand("member", filepath.Join(r.TempDir(), "log"), cmd)
		r.must(err)
		r.Cleanup(p.Kill)
		return p
	}
	declare := func(program string) {
		r.must(os.WriteFile(filepath.Join(r.dir, "app.yaml"), fmt.Appendf(nil, "unit: app\nrun: [%s]\ninstances: {min: 2}", program), 0o600))
	}
	old := member(filepath.Join(bin, "app"))
	declare(filepath.Join(bin, "app"))
	p := r.run("")
	p.awaitLine("2 instances are ready")
	stop := r.load(12, 0)
	declare(second)
	r.expect("unit update app", 1, "not on member own")
	stop()
	r.awaitAlarm("unit-outdated", true)
	r.expect("unit update app", 1, "not on member own")
	r.expect("unit restart app", 1, "it has not started member own")
	r.expect("unit update app", 1, "not on member own")

	r.must(old.End(syscall.SIGTERM, patience))
	member(second)
	r.await("the update to be done", func() bool { return r.status().Provisioner.Update.State == autoscale.UpdateDone })
	r.awaitAlarm("unit-outdated", false)
	declare(filepath.Join(bin, "app"))
	r.expect("unit update app --members-first", 1, "nothing was changed")
	p.end(syscall.SIGINT)
}

// A rollback, automatic or not, forgets the schedules that only the rejected version had.
func TestRollbackForgetsSchedules(t *testing.T) {
	r := newRig(t, 1)
	const keys = "instances: {min: 1}"
	r.declare("--hourly", keys)
	r.run("")
	r.awaitCount(1)
	check := func(extra bool) {
		t.Helper()
		out, err := r.command("jobs schedules").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "hourly") || strings.Contains(string(out), "extra") != extra {
			t.Fatalf("%v: %s", err, out)
		}
	}
	r.declare("--hourly, --extra, --fault, exit", keys)
	r.expect("unit update app", 1, "was rolled back")
	check(false)
	stop := r.load(12, 0)
	r.declare("--hourly, --extra", keys)
	r.expect("unit update app", 0, "runs version")
	stop()
	check(true)
	r.expect("unit rollback app", 0, "runs version")
	check(false)
}

// An update that a successor has rolled back stays rolled back in the next run.
func TestInterruptedUpdateStaysRolledBack(t *testing.T) {
	r := newRig(t, 1)
	r.needLong()
	const keys = "instances: {min: 2}"
	r.declare("--label, one", keys)
	first := r.run("")
	r.awaitCount(2)
	r.declare("--label, two", keys)
	update := r.command("unit update app")
	r.must(update.Start())
	defer func() { _, _ = update.Process.Kill(), update.Wait() }()
	r.await("the update is published", func() bool { return r.status().Provisioner.Update.State == autoscale.UpdateRunning })
	first.end(syscall.SIGKILL)
	second := r.run("")
	second.awaitLine("rolling back the update")
	second.end(syscall.SIGINT)
	r.run("").awaitLine("which was rolled back")
}
