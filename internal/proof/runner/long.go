package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/plan"
	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

var (
	errBudget  = errors.New("the budget has ended")
	errOverran = errors.New("it has not ended within its time limit")
)

// longRun is one call of `make long`. Its loop owns the state; each part runs in a goroutine and sends its result.
//
// The budget counts the time for which the runner has been alive, over all calls that belong to one run. The time
// between an interruption and the next call is free. SIGKILL loses at most one tick of that count.
type longRun struct {
	*runner
	state  state
	jobs   []job
	first  []string
	began  time.Time     // of this call
	before time.Duration // what earlier calls have spent
}

// ended is the result of a part.
type ended struct {
	id     string
	result plan.Result
}

// runLong is `make long`.
func (r *runner) runLong(ctx context.Context, began time.Time, dry bool) error {
	s, err := r.readSettings()
	if err != nil {
		return err
	}
	l := &longRun{runner: r, began: began}
	l.jobs, l.first, err = r.selectJobs(ctx, s)
	if err != nil {
		return err
	}
	if !dry {
		lock, err := lockState(r.root)
		if err != nil {
			return err
		}
		defer lock.Close()
	}
	if err := l.resume(ctx, s); err != nil {
		return err
	}
	if dry {
		l.preview()
		return nil
	}

	// Parts are stopped early enough to end within the budget even if they ignore SIGTERM.
	budget, cancel := context.WithTimeoutCause(ctx, l.left(), errBudget)
	defer cancel()
	err = l.buildCommand(budget)
	if err == nil {
		err = l.loop(budget)
	}
	run, interrupted := l.state.Run, ctx.Err() != nil
	run.Spent = l.spent()
	if !interrupted {
		l.state.Run = nil
	}
	err = errors.Join(err, l.state.save(l.root))
	if err != nil {
		fmt.Fprintln(l.out, "error:", err)
	}
	complete := l.report(run, interrupted)
	if err != nil || interrupted || !complete {
		return errReported
	}
	return nil
}

// resume continues the interrupted run if it has these settings and this commit, and otherwise begins a new one.
func (l *longRun) resume(ctx context.Context, s settings) error {
	commit, err := describeTree(ctx, l.root)
	if err != nil {
		return err
	}
	l.state, err = loadState(l.root)
	if err != nil {
		return err
	}
	old := l.state.Run
	if old != nil && old.Settings == s && old.Commit == commit {
		l.before = old.Spent
		fmt.Fprintf(l.out, "resuming the run on %s: %s of %s are spent, and %d parts have ended\n", commit, seconds(old.Spent), s.Budget, len(old.Done))
		return nil
	}
	if old != nil {
		fmt.Fprintln(l.out, "the interrupted run had another commit or other settings; its results are kept, and a new run begins")
	}
	l.state.Run = &progress{Settings: s, Commit: commit, Seed: cmp.Or(s.Seed, 1+rand.Uint64N(seedMax))}
	fmt.Fprintf(l.out, "%d parts on %s, with a budget of %s, SEED=%d and %g cores\n", len(l.jobs), commit, s.Budget, l.state.Run.Seed, l.cores)
	return nil
}

func (l *longRun) spent() time.Duration { return l.before + time.Since(l.began) }

// left returns the time until parts are stopped. It keeps back the grace period, and a tick for the report.
func (l *longRun) left() time.Duration {
	return l.state.Run.Settings.Budget - l.spent() - l.grace - l.tick
}

// waiting returns the parts that can run here and have not ended in this run, in the order of the plan.
func (l *longRun) waiting() []plan.Part {
	var parts []plan.Part
	for _, j := range l.jobs {
		if j.missing == "" && !slices.Contains(l.state.Run.Done, j.id) {
			parts = append(parts, j.planned(l.state.Parts[j.id]))
		}
	}
	return plan.Order(parts, l.state.Run.Commit, l.first)
}

func (l *longRun) job(id string) job {
	return l.jobs[slices.IndexFunc(l.jobs, func(j job) bool { return j.id == id })]
}

// buildCommand compiles the product before any part starts, because a compiler beside them would disturb their timing.
func (l *longRun) buildCommand(budget context.Context) error {
	needed := slices.ContainsFunc(l.waiting(), func(p plan.Part) bool {
		return p.Estimate() <= l.left() && slices.Contains(l.job(p.ID).suite.Builds, suite.Binary)
	})
	if !needed {
		return nil
	}
	built := make(chan error, 1)
	e := execution{runner: l.runner, base: l.partEnv(), log: l.out}
	go func() { built <- e.build(budget, []string{suite.Binary}) }()
	for {
		saved := l.save()
		select {
		case err := <-built:
			if budget.Err() != nil {
				return saved
			}
			return errors.Join(err, saved)
		case <-time.After(l.tick):
		}
	}
}

func (l *longRun) save() error {
	l.state.Run.Spent = l.spent()
	return l.state.save(l.root)
}

// loop starts what the planner says until nothing runs. If the state cannot be saved, it stops all parts.
func (l *longRun) loop(budget context.Context) error {
	ctx, stop := context.WithCancel(budget)
	defer stop()
	var failure error
	started := map[string]time.Time{}
	results := make(chan ended)
	for {
		if err := l.save(); err != nil {
			failure = err
			stop()
		}
		if ctx.Err() == nil {
			for _, p := range l.next(started) {
				j := l.job(p.ID)
				seed := j.seed(p.History, l.state.Run.Seed)
				started[p.ID] = time.Now()
				l.say("started", p.ID, "expected to take "+seconds(p.Estimate()).String())
				commit := l.state.Run.Commit
				go func() { results <- ended{p.ID, l.runPart(ctx, j, commit, seed, p.Limit())} }()
			}
		}
		if len(started) == 0 {
			return failure
		}
		select {
		case e := <-results:
			delete(started, e.id)
			l.record(e)
		case <-time.After(l.tick):
		}
	}
}

func (l *longRun) next(started map[string]time.Time) []plan.Part {
	var waiting []plan.Part
	var running []plan.Running
	for _, p := range l.waiting() {
		if at, ok := started[p.ID]; ok {
			running = append(running, plan.Running{Part: p, For: time.Since(at)})
		} else {
			waiting = append(waiting, p)
		}
	}
	return plan.Next(waiting, running, l.cores, l.left())
}

func (l *longRun) record(e ended) {
	l.state.Parts[e.id] = l.state.Parts[e.id].With(e.result)
	if e.result.Verdict != plan.Interrupted {
		l.state.Run.Done = append(l.state.Run.Done, e.id)
	}
	l.say(string(e.result.Verdict), e.id, "after "+seconds(e.result.Took).String())
}

func (l *longRun) say(event, id, detail string) {
	fmt.Fprintf(l.out, "%9s  %-11s %s, %s\n", seconds(l.spent()), event, id, detail)
}

// runPart runs a part with its output in a log. The log is then named after the verdict, so that an interrupted
// run does not replace the log of a failure.
func (r *runner) runPart(ctx context.Context, j job, commit string, seed uint64, limit time.Duration) plan.Result {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errOverran)
	defer cancel()
	stem := path.Join(stateDir, strings.ReplaceAll(j.id, "/", "."))
	result := plan.Result{Commit: commit, Seed: seed, Began: time.Now(), Log: stem + ".running.log"}
	log, err := os.Create(filepath.Join(r.root, result.Log)) //nolint:gosec // a path in the developer's clone
	if err == nil {
		defer log.Close()
		fmt.Fprintf(log, "# on %s: %s\n", commit, j.makeLine(seed, r.getenv("DATA")))
		e := execution{runner: r, base: append(r.partEnv(), fmt.Sprint("RAPID_SEED=", seed)), log: log}
		err = e.suite(ctx, j.suite, r.machineVars().With(j.set(seed, r.getenv("DATA"))))
	}
	result.Took = time.Since(result.Began)
	result.Verdict, result.Why = judge(err, context.Cause(ctx))
	// A part compiles the files as they are when it gets to them, so after an edit its pass belongs to no commit.
	if result.Verdict == plan.Passed {
		if now, err := describeTree(context.WithoutCancel(ctx), r.root); err != nil || now != commit {
			result.Commit += " (edited during the run)"
		}
	}
	named := stem + "." + string(result.Verdict) + ".log"
	if os.Rename(filepath.Join(r.root, result.Log), filepath.Join(r.root, named)) == nil { //nolint:gosec // a path in the developer's clone
		result.Log = named
	}
	return result
}

// judge returns the verdict of a part from its error, and from the cause with which its context has ended.
func judge(err, cause error) (plan.Verdict, string) {
	stopped := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	switch {
	case err == nil:
		return plan.Passed, ""
	case !isFailure(err):
		return plan.Skipped, err.Error()
	case !stopped:
		return plan.Failed, err.Error()
	case errors.Is(cause, errOverran):
		return plan.Overran, cause.Error()
	case errors.Is(cause, errBudget):
		return plan.Stopped, cause.Error()
	}
	return plan.Interrupted, ""
}

func seconds(d time.Duration) time.Duration { return d.Round(time.Second) }
