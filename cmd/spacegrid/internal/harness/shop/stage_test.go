//go:build proof && linux

package shop

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

var long = flag.Bool("autoscale.long", false, "run the acceptance runs, which take minutes and need a quiet machine")

// process is an instance as the operating system knows it.
type process struct {
	pid  int
	args []string
}

func (p process) has(arg string) bool { return slices.Contains(p.args, arg) }

func (p process) name() string { return p.args[slices.Index(p.args, "--name")+1] }

// stage is a rig whose processes are counted ten times a second.
type stage struct {
	*rig
	t *testing.T

	mu            sync.Mutex
	started       map[int]time.Time // by pid: the last count that did not have the process
	mostSeen      int
	mostPanicking int
}

func newStage(t *testing.T, s setup) *stage {
	r, err := openRig(t.Context(), s)
	st := &stage{rig: r, t: t, started: map[int]time.Time{}}
	var counting sync.WaitGroup
	t.Cleanup(func() {
		counting.Wait()
		if t.Failed() {
			t.Logf("the logs are in %s; the provisioner said:\n%s", r.dir, r.provisionerLog())
		}
		if err := r.close(t.Failed()); err != nil {
			t.Error(err)
		}
		for _, p := range st.processes() {
			t.Errorf("process %d is an orphan: %v", p.pid, p.args)
			syscall.Kill(p.pid, syscall.SIGKILL)
		}
	})
	must(t, err)
	counting.Go(func() {
		for before := time.Now(); cli.Sleep(t.Context(), 100*time.Millisecond); {
			now := time.Now()
			st.count(before)
			before = now
		}
	})
	return st
}

// processes returns the instances, which run from copies of the program in the rig's directory.
func (s *stage) processes() (all []process) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			line, _ := os.ReadFile("/proc/" + e.Name() + "/cmdline")
			if p := (process{pid, strings.Split(string(line), "\x00")}); s.dir != "" && strings.HasPrefix(p.args[0], s.dir+"/") && p.has(instanceWord) {
				// An instance leads its process group. The Go runtime briefly forks one that does not, to probe for pidfd.
				if group, _ := syscall.Getpgid(pid); group == pid {
					all = append(all, p)
				}
			}
		}
	}
	return all
}

func (s *stage) count(before time.Time) {
	all, panicking := s.processes(), 0
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range all {
		if _, known := s.started[p.pid]; !known && p.has("--worker") {
			s.started[p.pid] = before
		}
		if p.has("--panics") {
			panicking++
		}
	}
	s.mostSeen, s.mostPanicking = max(s.mostSeen, len(all)), max(s.mostPanicking, panicking)
}

// highest returns the most instances that have run at once, and the most of the version that panics.
func (s *stage) highest() (instances, panicking int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mostSeen, s.mostPanicking
}

// slowestStart returns the longest time from the start of a worker to its first answer.
func (s *stage) slowestStart(calls []call) (slowest time.Duration) {
	first := map[int]time.Time{}
	for _, c := range slices.Backward(calls) {
		first[c.page.PID] = c.ended
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for pid, started := range s.started {
		answered, ok := first[pid]
		if !ok {
			answered = time.Now()
		}
		slowest = max(slowest, answered.Sub(started))
	}
	return slowest
}

func (s *stage) startLoad(rate int) *load {
	l := startLoad(s.t.Context(), s.items, rate, buyEvery, s.visit)
	s.t.Cleanup(func() { l.stop() })
	return l
}

func (s *stage) await(what string, done func(context.Context) error) {
	s.t.Helper()
	labtest.Await(s.t, patience, what, done)
}

// awaitProcesses waits until the number of processes is in a range, and all are attached.
func (s *stage) awaitProcesses(least, most int) {
	s.t.Helper()
	s.await(fmt.Sprintf("%d to %d instances", least, most), func(ctx context.Context) error {
		n := len(s.processes())
		if known, err := s.instances(ctx); n < least || n > most || known != n {
			return errors.Join(fmt.Errorf("there are %d processes, and the grid knows %d", n, known), err)
		}
		return nil
	})
}

// kill kills some workers or members.
func (s *stage) kill(workers bool, n int) {
	victims := slices.DeleteFunc(s.processes(), func(p process) bool { return p.has("--worker") != workers })
	if len(victims) < n {
		s.t.Fatalf("there are %d processes to kill, want %d", len(victims), n)
	}
	for _, p := range victims[:n] {
		must(s.t, syscall.Kill(p.pid, syscall.SIGKILL))
	}
}

// update changes the arguments of the program, and waits for the outcome of spacegrid unit update.
func (s *stage) update(args ...string) error {
	s.args = args
	must(s.t, s.declare())
	said, err := s.command(s.t.Context(), "unit", "update", unitName).CombinedOutput()
	s.t.Logf("%s", said)
	return err
}

// wantAllWith fails unless every process has an argument.
func (s *stage) wantAllWith(arg string) {
	s.t.Helper()
	for _, p := range s.processes() {
		if !p.has(arg) {
			s.t.Errorf("%s runs without %s", p.name(), arg)
		}
	}
}

// finish ends the load, and proves that receipts, grid and stores agree.
func (s *stage) finish(l *load) *proof {
	s.t.Helper()
	p, err := s.prove(s.t.Context(), l.stop())
	must(s.t, err)
	s.t.Logf("%d calls answered, %d failed, %d unclear; %d visits, %d receipts, %d orders", p.Answered, p.Failed, p.Unclear, p.Visits, p.Receipts, p.Orders)
	if len(p.Violations) > 0 || p.Receipts == 0 {
		s.t.Errorf("%d receipts; violations: %q", p.Receipts, p.Violations)
	}
	return p
}

// dueBetween returns the calls that were due in a span of time.
func dueBetween(calls []call, from, to time.Time) []call {
	return slices.DeleteFunc(slices.Clone(calls), func(c call) bool { return c.due.Before(from) || !c.due.Before(to) })
}

func wantNoFailure(t *testing.T, when string, calls []call) {
	t.Helper()
	if failed := slices.DeleteFunc(slices.Clone(calls), func(c call) bool { return c.err == nil }); len(failed) > 0 || len(calls) == 0 {
		t.Errorf("%d of %d calls have failed %s", len(failed), len(calls), when)
		for _, c := range failed[:min(5, len(failed))] {
			t.Logf("%s, after %v: %v", c.due.Format("15:04:05.000"), c.ended.Sub(c.due), c.err)
		}
	}
}

// figure logs a field of the closing line of make autoscale.
func figure[N ~int | ~int64](t *testing.T, name string, n N) {
	t.Helper()
	t.Logf("figure %s %d", name, n)
}

// within logs a time as a figure, and fails the run if it is not below its limit.
func within(t *testing.T, name string, took, limit time.Duration) {
	t.Helper()
	figure(t, name+"_ms", took.Milliseconds())
	if took >= limit {
		t.Errorf("%s is %v, want less than %v", name, took, limit)
	}
}

var must = labtest.Must
