package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

type tick = processingunit.Job[processingunit.Tick]

func listJobs(t *testing.T, g *grid.Grid, s jobs.Selection) *jobs.Listing {
	s.Limit = jobs.DefaultLimit
	return must(must(jobs.Open(t.Context(), g, "jobs")).List(t.Context(), s))
}

// freshView returns a member's overview, after the time for which an earlier one is shared.
func freshView(t *testing.T, g *grid.Grid) *overview.View {
	time.Sleep(overview.Fresh)
	return must(g.Node().Monitor().View(t.Context()))
}

func alarmText(v *overview.View, name string) string {
	for _, a := range v.Alarms {
		if a.Name == name {
			return a.Where + ": " + a.Says
		}
	}
	return ""
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("error %v, want %v", err, want)
	}
}

// Dead jobs keep their error, attempts and times over the loss of a member, and raise an alarm that names
// the error. Retrying them all applies each effect once, and leaves a job whose key is in use.
func TestDeadJobsAreReportedAndRetried(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var up atomic.Bool
		c.Deploy(workers(options{Attempts: 3, Pause: 200 * time.Millisecond}, func(ctx context.Context, j *job) error {
			if j.Value.N > 0 {
				return j.Snooze(ctx, time.Hour)
			} else if !up.Load() {
				return errors.New("the bank is down")
			}
			return j.Done(ctx, count("paid"))
		}))
		ctx, g := t.Context(), c.Dial()
		queue := counters(t, g, "jobs")
		for i := range 20 {
			must(queue.Write(ctx, counter{Name: fmt.Sprint("j", i)}))
		}
		c.Await("all are dead", func() bool { time.Sleep(time.Second); return listJobs(t, g, jobs.Selection{}).Counts[jobs.Dead] == 20 })
		if text := alarmText(freshView(t, c.Member(0)), "jobs-dead"); !strings.Contains(text, "queue jobs") || !strings.Contains(text, "20 dead jobs") || !strings.Contains(text, "the bank is down") {
			t.Errorf("the alarm is %q", text)
		}
		c.Kill(1)
		for _, j := range listJobs(t, g, jobs.Selection{}).Jobs {
			if f := j.Failure; j.Attempts != 3 || f.Error != "the bank is down" || !f.First.Before(f.Last) || strings.Contains(string(j.Value), "_failure") {
				t.Fatalf("dead job %+v with %+v", j, f)
			}
		}
		must(queue.Write(ctx, counter{Name: "j0", N: 1}))
		up.Store(true)
		q := must(jobs.Open(ctx, g, "jobs"))
		if o := must(q.RetryAll(ctx)); o != (jobs.Outcome{Done: 19, Left: 1}) {
			t.Errorf("retrying all: %+v", o)
		}
		wantError(t, q.Retry(ctx, []byte("j0")), grid.ErrExists)
		wantError(t, q.Discard(ctx, []byte("j0")), nil)
		time.Sleep(2 * time.Second)
		if v, paid := freshView(t, c.Member(0)), must(counters(t, g, "counters").Read(ctx, "paid")); paid.N != 19 || alarmText(v, "jobs-dead") != "" || v.Queues[0].Waiting != 1 {
			t.Errorf("%d paid, queues %+v", paid.N, v.Queues)
		}
	}, groupstest.PerMember)
}

// A snoozed job stays absent for reads, but can be listed, moved and cancelled. A running one cannot.
func TestWaitingJobsCanBeManaged(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		c.Deploy(workers(options{}, func(ctx context.Context, j *job) error {
			if d.note(j.Value.Name, j.Attempts); j.Value.Name == "slow" {
				time.Sleep(2 * time.Second)
			}
			return j.Snooze(ctx, 50*time.Minute)
		}))
		ctx, g := t.Context(), c.Dial()
		queue := counters(t, g, "jobs")
		for _, name := range []string{"a", "b", "slow"} {
			must(queue.Write(ctx, counter{Name: name}))
		}
		time.Sleep(time.Second)
		_, err := queue.Read(ctx, "a")
		wantError(t, err, grid.ErrNotFound)
		if l := listJobs(t, g, jobs.Selection{}); l.Counts[jobs.Waiting] != 2 || l.Counts[jobs.Running] != 1 || time.Until(l.Jobs[1].Due).Round(time.Minute) != 50*time.Minute {
			t.Errorf("listing %+v", l)
		}
		wantError(t, processingunit.Cancel(ctx, g, "jobs", "slow"), grid.ErrClaimed)
		wantError(t, processingunit.Cancel(ctx, g, "jobs", "b"), nil)
		wantError(t, processingunit.Cancel(ctx, g, "jobs", "b"), grid.ErrNotFound)

		wantError(t, processingunit.Reschedule(ctx, g, "jobs", "a", time.Now().Add(3*time.Second)), nil)
		time.Sleep(2 * time.Second)
		d.want(t, "a", "a 0")
		time.Sleep(2 * time.Second)
		d.want(t, "a", "a 0", "a 0")

		// A cold start ends the delay, as this does, but the job still waits for its time.
		tomorrow := time.Now().Add(24 * time.Hour)
		wantError(t, processingunit.Reschedule(ctx, g, "jobs", "a", tomorrow), nil)
		b := g.NewBatch()
		b.Do(space.Op{Code: space.OpWake, Space: queue.Definition().ID, Key: []byte("a")})
		wantError(t, g.Run(ctx, b), nil)
		must(b.Result(0))
		time.Sleep(time.Second)
		d.want(t, "a", "a 0", "a 0")
		if l := listJobs(t, g, jobs.Selection{Key: []byte("a")}); len(l.Jobs) != 1 || !l.Jobs[0].Due.Equal(tomorrow) {
			t.Errorf("listing %+v", l)
		}
	})
}

// The record of a failure survives a restart from the data directory. With FinalRefusals, a refusal ends
// a job at its first attempt.
func TestAFinalRefusalSurvivesARestart(t *testing.T) {
	ctx, config := t.Context(), grid.Config{Dir: t.TempDir(), Partitions: 2}
	g := must(grid.Open(ctx, config))
	wantError(t, workers(options{FinalRefusals: true}, func(context.Context, *job) error { return processingunit.Refuse("no such card") })().Deploy(ctx, g), nil)
	must(counters(t, g, "jobs").Write(ctx, counter{Name: "a"}))
	wait := grid.ClaimOptions{Wait: time.Minute}
	wantError(t, must(g.Claim(ctx, "jobs-dead", "a", wait)).Nack(ctx, grid.NackOptions{Uncounted: true}), nil)
	wantError(t, g.Close(), nil)

	g = must(grid.Open(ctx, config))
	defer g.Close()
	if l := listJobs(t, g, jobs.Selection{}); len(l.Jobs) != 1 || l.Jobs[0].State != jobs.Dead || l.Jobs[0].Attempts != 1 || !strings.Contains(l.Jobs[0].Failure.Error, "no such card") {
		t.Errorf("listing %+v", l)
	}
}

// A job whose entry has no room for the error is still retried, and dies after its attempts.
func TestAFullEntryFailsWithoutARecord(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		type large struct {
			Name string `grid:"name,key"`
			Text string `grid:"text"`
		}
		c.Deploy(workers(options{Attempts: 2}, func(context.Context, *processingunit.Job[large]) error { return errors.New("no") }))
		g := c.Member(0)
		must(must(grid.OpenSpace[large](t.Context(), g, "jobs")).Write(t.Context(), large{"a", strings.Repeat("x", space.MaxValueBytes-30)}))
		time.Sleep(3 * time.Second) // less than a lease
		if text := alarmText(freshView(t, g), "jobs-dead"); !strings.Contains(text, "No error is recorded") {
			t.Errorf("the alarm is %q", text)
		}
	})
}

// Write makes a diary the destination of a log.
func (d *diary) Write(line []byte) (int, error) {
	d.note(string(line))
	return len(line), nil
}

// A saga that was undone is counted once and logged with its refusal, and the load has its functions.
func TestAnUndoneSagaIsCountedAndLogged(t *testing.T) {
	var log diary
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		slow := func(context.Context, *job) error { time.Sleep(100 * time.Millisecond); return nil }
		c.Deploy(workers(options{}, processingunit.Steps(
			processingunit.Step[counter]{Name: "charge", Do: slow, Undo: slow},
			processingunit.Step[counter]{Name: "issue", Do: func(context.Context, *job) error { return processingunit.Refuse("sold out") }},
		)))
		g := c.Member(0)
		must(counters(t, g, "jobs").Write(t.Context(), counter{Name: "a"}))
		time.Sleep(3 * time.Second)
		f := must(g.Host().Dispatcher().Loads(t.Context())).Units["workers"].Functions[0]
		if f.Undone != 1 || f.Runs != 3 || f.Errors != 0 || f.Rate < 0.9 || f.Rate > 1 || f.Mean < 60 || f.P99 < f.Mean {
			t.Errorf("function %+v", f)
		}
		if text := strings.Join(log.with(""), "\n"); !strings.Contains(text, `"a saga has been undone"`) || !strings.Contains(text, "sold out") {
			t.Errorf("the log is %s", text)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }))
}

// A schedule shows its runs and its last error, can be run on request, and raises an alarm while it fails.
// A queue without workers shows the age of its jobs.
func TestSchedulesAreVisibleAndRunOnRequest(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		var down atomic.Bool
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("shop")
			processingunit.Every(u, "nightly", "0 3 * * *", func(_ context.Context, j *tick) error {
				if down.Load() {
					return errors.New("the disk is full")
				}
				d.note(j.Value.At.Format("02 15"))
				return nil
			}, options{Pause: time.Hour}) // a retry just before the last request would make that an extra run
			return u
		})
		ctx, g, three := t.Context(), c.Member(0), time.Date(2000, 1, 1, 3, 0, 0, 0, time.UTC)
		wantError(t, jobs.RunSchedule(ctx, g, "shop", "weekly"), grid.ErrNotFound)
		wantError(t, jobs.RunSchedule(ctx, g, "shop", "nightly"), nil)
		if s := freshView(t, g).Schedules[0]; s.Schedule != "0 3 * * *" || s.Last.IsZero() || !s.Next.Equal(three) {
			t.Errorf("after a requested run: %+v", s)
		}

		down.Store(true)
		c.Advance(4 * time.Hour)
		must(g.CreateSpace(ctx, space.Definition{Name: "dead", Shape: space.ShapeFields, Key: "name"}))
		queue := counters(t, g, "idle")
		must(g.AlterSpace(ctx, "idle", grid.Alteration{MaxAttempts: new(3), DeadLetter: new("dead")}))
		must(queue.Write(ctx, counter{Name: "a"}))
		freshView(t, g)
		time.Sleep(4 * time.Second)
		v := freshView(t, g)
		if text := alarmText(v, "schedule-late"); !strings.Contains(text, "schedule shop/nightly") || !strings.Contains(text, "the disk is full") || v.Queues[0].OldestSeconds < 5 {
			t.Errorf("the alarm is %q, and the queues are %+v", text, v.Queues)
		}

		down.Store(false)
		wantError(t, jobs.RunSchedule(ctx, g, "shop", "nightly"), nil)
		v = freshView(t, g)
		if s := v.Schedules[0]; alarmText(v, "schedule-late") != "" || !s.Next.Equal(three.Add(24*time.Hour)) || s.Failure.Error != "the disk is full" {
			t.Errorf("after the repair: %+v", s)
		}
		d.want(t, "", "01 00", "01 03")
	})
}

// A version with another time for a nightly run takes over without a second run on that day.
func TestANewVersionMovesASchedule(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		for _, schedule := range []string{"0 3 * * *", "0 4 * * *"} {
			u := processingunit.New("shop")
			processingunit.Every(u, "nightly", schedule, func(_ context.Context, j *tick) error { d.note(j.Value.At.Format("02 15")); return nil }, options{})
			wantError(t, u.Deploy(t.Context(), c.Member(0)), nil)
			c.Advance(36 * time.Hour)
			u.Drain()
		}
		d.want(t, "", "01 03", "02 03", "03 04")
	})
}
