package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// crash stops the workers of a handle as kill -9 would: they release no claim.
func crash(g *grid.Grid) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	g.Host().Stop(ctx)
}

// A job that ends its process uses up its own attempts, and no other job's, also in another queue of the process. The
// listing says why it is dead.
func TestACrashingJobTakesNoOthersWithIt(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, crashed := t.Context(), c.Dial(), make(chan struct{}, 1)
		work := func(ctx context.Context, j *job) error {
			if time.Sleep(100 * time.Millisecond); j.Value.Name == "bad" {
				crashed <- struct{}{}
			}
			time.Sleep(200 * time.Millisecond)
			return j.Done(ctx, count("done"))
		}
		must(counters(t, g, "jobs").Write(ctx, counter{Name: "bad"}))
		for i := range 7 {
			must(counters(t, g, []string{"jobs", "others"}[i%2]).Write(ctx, counter{Name: fmt.Sprint("sound", i)}))
		}
		crashes := 0
		for running := true; running; {
			o, process := options{Attempts: 3, Lease: time.Second}, c.Dial()
			u := workers(o, work)()
			processingunit.Claim(u, processingunit.Space[counter](u, "others"), work, o)
			wantError(t, u.DeployWorkers(ctx, process), nil)
			select {
			case <-crashed:
				crash(process)
				crashes++
			case <-time.After(5 * time.Second):
				running = false
			}
			time.Sleep(1500 * time.Millisecond) // the claims expire
			if l := listJobs(t, g, jobs.Selection{Key: []byte("bad")}); len(l.Jobs) != 1 || l.Jobs[0].Attempts != crashes ||
				l.Jobs[0].Failure == nil || !strings.Contains(l.Jobs[0].Failure.Error, "process died") {
				t.Errorf("after %d crashes the listing is %+v", crashes, l)
			}
		}
		done, _ := counters(t, g, "counters").Read(ctx, "done")
		if l := listJobs(t, g, jobs.Selection{}); crashes != 3 || done.N != 7 || len(l.Jobs) != 1 || l.Jobs[0].State != jobs.Dead {
			t.Errorf("after %d crashes %d jobs are done, and the queue has %+v", crashes, done.N, l.Counts)
		}
	})
}

// Jobs that have returned an error are retried side by side. So is one whose process died, once it has snoozed. A dead
// job whose last attempt crashed is not blamed on the error before that.
func TestOnlyAnInterruptedJobRunsAlone(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, process := t.Context(), c.Dial(), c.Dial()
		var d diary
		var running atomic.Int32
		queue := counters(t, g, "jobs")
		must(queue.Write(ctx, counter{Name: "lost"}))
		must(queue.Claim(ctx, "lost", grid.ClaimOptions{Lease: time.Millisecond}))
		time.Sleep(time.Second)
		wantError(t, workers(options{Attempts: 2, Pause: time.Millisecond}, func(ctx context.Context, j *job) error {
			running.Add(1)
			defer running.Add(-1)
			time.Sleep(time.Second)
			d.note(j.Value.Name, j.Attempts, running.Load() > 1)
			if time.Sleep(time.Second / 2); j.Value.Name == "lost" {
				return j.Snooze(ctx, 0)
			}
			return errors.New("no")
		})().DeployWorkers(ctx, process), nil)
		time.Sleep(time.Second / 2)
		must(queue.Write(ctx, counter{Name: "failing"}))
		time.Sleep(3700 * time.Millisecond)
		crash(process)
		d.want(t, "lost", "lost 1 false", "lost 1 true", "lost 1 true")
		d.want(t, "failing", "failing 0 true", "failing 1 true")
		time.Sleep(11 * time.Second)
		if l := listJobs(t, g, jobs.Selection{Key: []byte("failing")}); len(l.Jobs) != 1 || l.Jobs[0].State != jobs.Dead || l.Jobs[0].Attempts != 2 ||
			!strings.Contains(l.Jobs[0].Failure.Error, "process died") {
			t.Errorf("listing %+v", l)
		}
	})
}

// A job dies after its attempts although an earlier one with its key is dead. Both are kept, and can be retried under
// their key.
func TestTheLimitHoldsBehindADeadJobWithTheSameKey(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		var up atomic.Bool
		c.Deploy(workers(options{Attempts: 3, Pause: 50 * time.Millisecond, FinalRefusals: true}, func(_ context.Context, j *job) error {
			switch d.note(up.Load(), j.ID(), j.Value.N); {
			case up.Load():
				return nil
			case j.Value.N == 3:
				return processingunit.Refuse("never")
			}
			return errors.New("the bank is down")
		}))
		ctx, g := t.Context(), c.Dial()
		for n := 1; n <= 3; n++ {
			_, err := counters(t, g, "jobs").Write(ctx, counter{Name: "k", N: n})
			wantError(t, err, nil)
			time.Sleep(2 * time.Second)
		}
		d.want(t, "false", "false jobs/k 1", "false jobs/k 1", "false jobs/k 1", "false jobs/k 2", "false jobs/k 2", "false jobs/k 2", "false jobs/k 3")
		if l := listJobs(t, g, jobs.Selection{}); len(l.Jobs) != 3 || l.Counts[jobs.Dead] != 3 || l.Jobs[1].Attempts != 3 || l.Jobs[1].Failure.Error != "the bank is down" {
			t.Fatalf("listing %+v", l)
		}
		up.Store(true)
		for range 3 { // the queue holds one job of a key at a time
			must(must(jobs.Open(ctx, g, "jobs")).RetryAll(ctx))
			time.Sleep(time.Second)
		}
		// In any order: the first can end while RetryAll is between the second, which it has had to leave, and the third.
		if ran := slices.Sorted(slices.Values(d.with("true"))); !slices.Equal(ran, []string{"true jobs/k 1", "true jobs/k 2", "true jobs/k 3"}) {
			t.Errorf("after the retries: %q", ran)
		}
	})
}

// A job that the grid has left in its queue without attempts, as older levels do behind a dead job, does not run again.
func TestAJobWithoutAttemptsIsNotRun(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		var d diary
		queue := counters(t, g, "jobs")
		must(counters(t, g, "jobs-dead").Write(ctx, counter{Name: "k", N: 1}))
		must(queue.Write(ctx, counter{Name: "k", N: 2}))
		for range 2 {
			wantError(t, must(queue.Claim(ctx, "k", grid.ClaimOptions{})).Nack(ctx, grid.NackOptions{}), nil)
		}
		c.Deploy(workers(options{Attempts: 2}, func(context.Context, *job) error { d.note("run"); return nil }))
		time.Sleep(time.Second)
		d.want(t, "run")
		if l := listJobs(t, g, jobs.Selection{}); len(l.Jobs) != 2 || l.Counts[jobs.Dead] != 2 {
			t.Errorf("listing %+v", l)
		}
	})
}

// A queue whose settings stop or delete its jobs deploys. Its workers warn once, whether the setting was there before or
// comes later, and an alarm says what to do. The jobs run once that is done.
func TestAnUnfitQueueIsReportedOnce(t *testing.T) {
	limit, none, lru, keep := int64(64<<20), int64(0), space.EvictLRU, space.EvictNothing
	for name, x := range map[string]struct {
		spoil, mend   grid.Alteration
		says, command string
		later         bool
	}{
		"archive":        {grid.Alteration{MemoryLimit: &limit}, grid.Alteration{MemoryLimit: &none}, "cannot run", "space alter jobs --memory-limit 0", false},
		"archive, later": {grid.Alteration{MemoryLimit: &limit}, grid.Alteration{Evict: &keep}, "cannot run", "space alter jobs --memory-limit 0", true},
		"eviction":       {grid.Alteration{MemoryLimit: &limit, Evict: &lru}, grid.Alteration{Evict: &keep}, "can lose", "space alter jobs --evict noeviction", true},
	} {
		t.Run(name, func(t *testing.T) {
			var log, d diary
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				ctx, g := t.Context(), c.Member(0)
				queue := counters(t, g, "jobs")
				if !x.later {
					must(g.AlterSpace(ctx, "jobs", x.spoil))
				}
				c.Deploy(workers(options{}, func(context.Context, *job) error { d.note("run"); return nil }))
				time.Sleep(time.Second)
				must(g.AlterSpace(ctx, "jobs", x.spoil))
				must(queue.Write(ctx, counter{Name: "a"}))
				time.Sleep(40 * time.Second) // longer than a long poll
				if lines := log.with(""); len(lines) != 1 || !strings.Contains(lines[0], x.says) {
					t.Errorf("the log has %d lines, beginning with %q", len(lines), lines[:min(len(lines), 2)])
				}
				if v := freshView(t, g); !strings.Contains(alarmText(v, "queue-unfit"), x.says) || !strings.Contains(fmt.Sprint(v.Alarms), x.command) {
					t.Errorf("the alarms are %v", v.Alarms)
				}
				must(g.AlterSpace(ctx, "jobs", x.mend))
				time.Sleep(5 * time.Second)
				if d.want(t, "run", "run"); alarmText(freshView(t, g), "queue-unfit") != "" {
					t.Error("the alarm stays")
				}
			}, gridtest.WithConfig(func(c *grid.Config) {
				c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			}))
		})
	}
}

// A dropped queue is an alarm. Once it is back, it gets its limit on attempts and its dead-letter space again.
func TestARecreatedQueueKeepsItsAttempts(t *testing.T) {
	for _, where := range []string{"member", "worker"} {
		t.Run(where, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				ctx, m := t.Context(), c.Member(0)
				var d diary
				u := workers(options{Attempts: 2, Pause: time.Millisecond}, func(context.Context, *job) error { d.note("run"); return errEnough })()
				wantError(t, u.DeployWorkers(ctx, map[string]*grid.Grid{"member": m, "worker": c.Dial()}[where]), nil)
				wantError(t, m.DropSpace(ctx, "jobs"), nil)
				time.Sleep(5 * time.Second)
				if got := alarmText(freshView(t, m), "queue-unfit"); !strings.Contains(got, "Queue jobs does not exist") {
					t.Errorf("the alarm says %q", got)
				}
				must(counters(t, m, "jobs").Write(ctx, counter{Name: "a"}))
				time.Sleep(40 * time.Second) // longer than a long poll
				d.want(t, "run", "run", "run")
				if l := listJobs(t, m, jobs.Selection{}); l.Counts[jobs.Dead] != 1 || alarmText(freshView(t, m), "queue-unfit") != "" {
					t.Errorf("the alarm stays, or the queue has %+v", l.Counts)
				}
			})
		})
	}
}

// A queue that refuses jobs at its memory limit is an alarm, until the limit is raised.
func TestAFullQueueIsAnAlarm(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, m := t.Context(), c.Member(0)
		queue := counters(t, m, "jobs")
		must(m.AlterSpace(ctx, "jobs", grid.Alteration{MemoryLimit: new(int64(1 << 20)), Evict: new(space.EvictNothing)}))
		if got := alarmText(freshView(t, m), "space-filling"); got != "" {
			t.Errorf("while it is empty: %s", got)
		}
		var err error
		for i := 0; i < 5000 && err == nil; i++ {
			_, err = queue.Write(ctx, counter{Name: fmt.Sprintf("%0500d", i)})
		}
		wantError(t, err, space.ErrFull)
		u := processingunit.New("auctions")
		write := func(_ context.Context, tx *grid.Tx, e jobEdit) (bool, error) { return true, e.run(tx, queue) }
		editJob.Handle(u, write)
		editJobAcross.HandleAcross(u, write)
		wantError(t, u.Deploy(ctx, m), nil)
		for _, method := range []processingunit.Method[jobEdit, bool]{editJob, editJobAcross} {
			if _, err := method.Call(ctx, c.Dial(), jobEdit{Key: "k", Steps: "write"}); !errors.Is(err, space.ErrFull) || errors.Is(err, grid.ErrUnavailable) {
				t.Errorf("method %s: %v", method.Name, err)
			}
		}
		if v := freshView(t, m); !strings.Contains(alarmText(v, "space-filling"), "noeviction") || !strings.Contains(fmt.Sprint(v.Alarms), "space alter jobs --memory-limit") {
			t.Errorf("the alarms are %v", v.Alarms)
		}
		must(m.AlterSpace(ctx, "jobs", grid.Alteration{MemoryLimit: new(int64(2 << 20))}))
		if got := alarmText(freshView(t, m), "space-filling"); got != "" {
			t.Errorf("with twice the limit: %s", got)
		}
	})
}

// The overview counts delayed jobs among the entries of their space.
func TestDelayedJobsCountAsEntries(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(workers(options{}, func(ctx context.Context, j *job) error { return j.Snooze(ctx, time.Hour) }))
		g := c.Member(0)
		for i := range 28 {
			must(counters(t, g, "jobs").Write(t.Context(), counter{Name: fmt.Sprint(i)}))
		}
		time.Sleep(time.Second)
		sizes := map[string]string{}
		for _, s := range freshView(t, g).Spaces {
			sizes[s.Name] = fmt.Sprint(s.Entries, s.Bytes > 0)
		}
		if sizes["jobs"] != "28 true" {
			t.Errorf("entries, and whether they take memory: %v", sizes)
		}
	})
}
