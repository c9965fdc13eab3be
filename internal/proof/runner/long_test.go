package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/plan"
	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

// stubborn is a command with a child that ignores SIGTERM. Both hold the named pipe bin/alive open for as long as they live.
const stubborn = `exec 3>bin/alive; (trap '' TERM; echo >&3; exec sleep 600) & wait`

// interruptible hangs in its second suite, until the file bin/go-on exists.
var interruptible = []suite.Suite{
	shell("before", "echo before >>bin/ran"),
	shell("hangs", "echo hangs >>bin/ran; [ -e bin/go-on ] || { "+stubborn+"; }"),
	shell("after", "echo after >>bin/ran"),
}

// watchStubborn returns channels that are closed when the command stubborn has started, and when all its processes have ended.
func (c clone) watchStubborn() (started, gone <-chan struct{}) {
	name := filepath.Join(c.root, "bin", "alive")
	must(c.t, syscall.Mkfifo(name, 0o600))
	first, last := make(chan struct{}), make(chan struct{})
	go func() {
		pipe, err := os.Open(name) // this waits for the command
		if err != nil {
			return
		}
		defer pipe.Close()
		pipe.Read(make([]byte, 1))
		close(first)
		io.Copy(io.Discard, pipe)
		close(last)
	}()
	return first, last
}

func await(t *testing.T, event <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-event:
	case <-time.After(patience):
		t.Fatalf("waited %s for %s", patience, what)
	}
}

func (c clone) state() state {
	c.t.Helper()
	s, err := loadState(c.root)
	must(c.t, err)
	return s
}

func (c clone) wantRan(want string) {
	c.t.Helper()
	if got := strings.Join(strings.Fields(c.read("bin/ran")), " "); got != want {
		c.t.Errorf("these ran: %q, want %q", got, want)
	}
	c.write("bin/ran", "")
}

func wantLastLine(t *testing.T, out, want string) {
	t.Helper()
	if !strings.HasSuffix(strings.TrimSuffix(out, errReported.Error()), "\nparts: "+want+"\n") {
		t.Errorf("want the last line to count %q in:\n%s", want, out)
	}
}

// Results are kept by commit, a failure runs first and with its seed, and what cannot run or does not fit is named.
func TestResultsDecideTheNextRun(t *testing.T) {
	lacking := shell("lacking", "true")
	lacking.Needs = []suite.Need{{Name: "Nothing", Programs: []string{"no-such-program"}, Install: "get it"}}
	benchmark := shell("benchmark", "echo benchmark >>bin/ran")
	benchmark.Kind = suite.Benchmark
	c := newClone(t,
		shell("good", "echo good$ARGS >>bin/ran; [ $SPACEGRID_REQUIRE = all ]"),
		shell("bad", "echo bad >>bin/ran; echo seed $RAPID_SEED; [ -e repair ]"),
		shell("skips", "echo '--- SKIP: TestIt (0s)'; echo skips >>bin/ran"),
		long("slow", 2*time.Hour, suite.Command{Shell: "true"}),
		lacking, benchmark,
	)
	out := c.run(false, "long", "ARGS=-short", "SPACEGRID_REQUIRE=")
	c.wantRan("good bad skips")
	wantAll(t, out, "exit status 1; see bin/long/bad.failed.log", "to repeat it: make bad RAPID_SEED=", "skipped TestIt",
		"not run: no time was left\n  never ran: slow\n", "not run: needs Nothing (get it)\n  never ran: lacking\n")
	wantLastLine(t, out, "1 passed on this commit, 0 passed earlier, 2 failed, 2 never ran")
	failure := c.state().Parts["bad"].Last

	c.write("repair", "")
	wantLastLine(t, c.run(true, "long", "SUITES=good,slow", "BUDGET=1s"), "0 passed on this commit, 1 passed earlier, 0 failed, 1 never ran")
	c.commit()
	wantLastLine(t, c.run(false, "long"), "2 passed on this commit, 0 passed earlier, 1 failed, 2 never ran")
	c.wantRan("bad skips good")
	pass := c.state().Parts["bad"].Last
	if pass.Seed != failure.Seed || pass.Commit == failure.Commit {
		t.Errorf("after %+v came %+v, want the same seed on another commit", failure, pass)
	}
	wantAll(t, c.read(pass.Log), "\nseed ")

	c.commit()
	c.run(true, "long", "SUITES=benchmark,good")
	c.wantRan("benchmark good")
	c.run(false, "long", "FIRST=bad")
	c.wantRan("bad skips good")
	wantAll(t, c.run(false, "long", "SUITES=god"), "did you mean good")
	wantAll(t, c.run(false, "long", "BUDGET=90"), "give a duration")
}

// A pass during which the files were edited does not count for the commit.
func TestAnEditSpoilsAPass(t *testing.T) {
	c := newClone(t, shell("edits", "echo >>go.mod"))
	wantLastLine(t, c.run(true, "long"), "0 passed on this commit, 1 passed earlier, 0 failed, 0 never ran")
}

// Two parts that fit the cores run at once: each needs the other to get on.
func TestPartsOverlap(t *testing.T) {
	writes, reads := shell("writes", "echo >bin/pipe"), shell("reads", "cat bin/pipe")
	writes.Cores, reads.Cores = suite.Waits, suite.Waits
	c := newClone(t, writes, reads)
	c.sh("mkfifo bin/pipe")
	wantLastLine(t, c.run(true, "long", "BUDGET="+(2*patience).String()), "2 passed on this commit, 0 passed earlier, 0 failed, 0 never ran")
}

// At the end of the budget a part is stopped with all its processes. It is no pass, and needs more time in the next plan.
func TestTheBudgetStopsAPart(t *testing.T) {
	c := newClone(t, long("hangs", time.Millisecond, suite.Command{Shell: stubborn}))
	_, gone := c.watchStubborn()
	r, out := c.runner("BUDGET=5s")
	must(t, r.runLong(t.Context(), time.Now(), false))
	await(t, gone, "the end of the part's processes")
	wantAll(t, out.String(), "  stopped ", "the budget has ended; see bin/long/hangs.stopped.log")
	wantLastLine(t, out.String(), "0 passed on this commit, 0 passed earlier, 0 failed, 1 never ran")
	if got := (plan.Part{History: c.state().Parts["hangs"]}).Estimate(); got < 100*time.Millisecond {
		t.Errorf("the next estimate is %s, want the time for which it ran", got)
	}
}

// Parts must end so early that the grace period is still within the budget.
func TestTheBudgetKeepsBackTheGracePeriod(t *testing.T) {
	c := newClone(t, long("fits", 5*time.Minute, suite.Command{Shell: "echo fits >>bin/ran"}))
	c.run(true, "long", "BUDGET=6m") // the grace period is a minute here
	c.wantRan("")
	c.run(true, "long", "BUDGET=8m")
	c.wantRan("fits")
}

// A part that exceeds its own limit has overrun, which counts as a failure.
func TestAPartOverruns(t *testing.T) {
	c := newClone(t)
	r, _ := c.runner()
	result := r.runPart(t.Context(), job{id: "hangs", suite: shell("hangs", "sleep 600")}, "commit", 1, 0)
	if result.Verdict != plan.Failed {
		t.Errorf("without a directory for its log the verdict is %s, want %s", result.Verdict, plan.Failed)
	}
	c.sh("mkdir " + stateDir)
	result = r.runPart(t.Context(), job{id: "hangs", suite: shell("hangs", "sleep 600")}, "commit", 1, 100*time.Millisecond)
	if result.Verdict != plan.Overran {
		t.Errorf("the result is %+v, want the verdict %s", result, plan.Overran)
	}
}

// However the runner is ended, its part's processes end too. The same command then repeats only that part, and goes on
// with what is left of the budget.
func TestAnInterruptedRunResumes(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			c := newClone(t, interruptible...)
			started, gone := c.watchStubborn()
			var out bytes.Buffer
			cmd := exec.CommandContext(t.Context(), os.Args[0], "long")
			cmd.Env, cmd.Stdout = append(cleanEnv(), asRunner+"="+c.root), &out
			must(t, cmd.Start())
			await(t, started, "the second part")
			wantAll(t, c.run(false, "long"), "another `make long` is running")
			must(t, cmd.Process.Signal(signal))
			err := cmd.Wait()
			await(t, gone, "the end of the part's processes")
			if signal != syscall.SIGKILL {
				if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != exitInterrupted {
					t.Errorf("the runner ended with %v, want status %d", err, exitInterrupted)
				}
				wantAll(t, out.String(), "the same command resumes it\n  never ran: hangs, after\n")
			}
			c.wantRan("before hangs")

			saved := c.state()
			if saved.Run == nil || saved.Run.Spent <= 0 {
				t.Fatalf("the saved run is %+v, want one with time spent", saved.Run)
			}
			saved.Run.Spent += time.Hour
			must(t, saved.save(c.root))
			c.write("bin/go-on", "")
			resumed := c.run(true, "long")
			c.wantRan("hangs after")
			wantAll(t, resumed, "resuming", "ran, in 1h")
			wantLastLine(t, resumed, "3 passed on this commit, 0 passed earlier, 0 failed, 0 never ran")
			if run := c.state().Run; run != nil {
				t.Errorf("the state still has the run %+v, want none after its end", run)
			}
		})
	}
}
