package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// routedJob has a key that differs from its key field.
type routedJob struct {
	Show string `grid:"show,routing"`
	Name string `grid:"name,key"`
}

// failingQueue returns a unit whose jobs all fail. Its function for dead jobs counts each under a description of it, and
// then fails if broken is set.
func failingQueue(broken *atomic.Bool) func() *processingunit.Unit {
	return func() *processingunit.Unit {
		u := processingunit.New("workers")
		processingunit.Space[counter](u, "counters")
		queue := processingunit.Space[routedJob](u, "jobs")
		processingunit.OnDead(u, queue, func(_ context.Context, tx *grid.Tx, j processingunit.DeadJob[routedJob]) error {
			time.Sleep(100 * time.Millisecond)
			if err := count(fmt.Sprintf("%s %s %d %.20s", j.ID, j.Value.Name, j.Attempts, j.Error))(tx); err != nil || broken.Load() || j.At.IsZero() {
				return errors.Join(err, errors.New("no seat"))
			}
			return nil
		})
		processingunit.Claim(u, queue, func(_ context.Context, j *processingunit.Job[routedJob]) error {
			if j.Value.Name == "refused" {
				return processingunit.Refuse("declined")
			}
			return errors.New("down")
		}, options{Attempts: 2, Pause: 100 * time.Millisecond, FinalRefusals: true})
		return u
	}
}

func addRoutedJob(t *testing.T, g *grid.Grid, name string) {
	must(must(grid.OpenSpace[routedJob](t.Context(), g, "jobs")).Write(t.Context(), routedJob{"s", name}))
}

// The function takes effect once for each death, though all members try and one is killed meanwhile. The dead jobs stay, and
// one that dies again, after a retry or under the same key, is another death.
func TestOnDeadCommitsOncePerDeath(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(failingQueue(new(atomic.Bool)))
		ctx, g := t.Context(), c.Dial()
		await := func(failed, refused int) {
			t.Helper()
			want := map[string]int{"jobs/{s}failed failed 2 down": failed, "jobs/{s}refused refused 1 declined": refused}
			c.Await("the function has run", func() bool { return fmt.Sprint(effects(t, g)) == fmt.Sprint(want) })
		}
		addRoutedJob(t, g, "failed")
		addRoutedJob(t, g, "refused")
		q := must(jobs.Open(ctx, g, "jobs"))
		c.Await("both are dead", func() bool { return must(q.List(ctx, jobs.Selection{})).Counts[jobs.Dead] == 2 })
		leader := c.Leader("s")
		c.Kill(leader)
		await(1, 1)
		c.Start(leader) // it reads all dead jobs again
		wantError(t, q.Retry(ctx, []byte("{s}failed")), nil)
		addRoutedJob(t, g, "refused")
		await(2, 2)
		if o := must(q.DiscardAll(ctx)); o.Done != 3 {
			t.Errorf("%+v, want 3 dead jobs", o)
		}
		time.Sleep(2 * time.Second)
		await(2, 2)
	}, func(c *grid.Config) { c.Partitions = 3 })
}

// A job that dies while no process runs gets its call later, even if the operator has retried or cancelled it by then. A
// function that fails has no effect, and its call becomes a dead job that can be retried.
func TestOnDeadWithoutAProcess(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var broken atomic.Bool
		ctx, g, u := t.Context(), c.Member(0), failingQueue(&broken)()
		wantError(t, u.Deploy(ctx, g), nil)
		u.Drain()
		for _, name := range []string{"kept", "retried", "cancelled"} {
			addRoutedJob(t, g, name)
			for range 2 { // its process dies
				must(g.Claim(ctx, "jobs", "{s}"+name, grid.ClaimOptions{Lease: time.Second, Wait: time.Minute}))
			}
		}
		time.Sleep(2 * time.Second)
		q := must(jobs.Open(ctx, g, "jobs"))
		wantError(t, errors.Join(q.Retry(ctx, []byte("{s}retried")), q.Cancel(ctx, []byte("{s}retried")), q.Discard(ctx, []byte("{s}cancelled"))), nil)

		broken.Store(true)
		c.Deploy(failingQueue(&broken))
		must(g.AlterSpace(ctx, "jobs-ondead", grid.Alteration{MaxAttempts: new(2)}))
		time.Sleep(3 * time.Second)
		wantEffects(t, g, nil)
		calls := must(jobs.Open(ctx, g, "jobs-ondead"))
		if l := must(calls.List(ctx, jobs.Selection{Limit: 1})); l.Counts[jobs.Dead] != 3 || l.Jobs[0].Failure.Error != "no seat" {
			t.Fatalf("the calls are %+v", l)
		}
		broken.Store(false)
		must(calls.RetryAll(ctx))
		time.Sleep(2 * time.Second)
		wantEffects(t, g, map[string]int{
			"jobs/{s}kept kept 2 no error is recorded": 1, "jobs/{s}retried retried 2 no error is recorded": 1, "jobs/{s}cancelled cancelled 2 no error is recorded": 1,
		})
		wantListed(t, q, jobs.Selection{}, "{s}kept dead 2 no error is recorded: the process died, lost its claim, or does not record errors")

		counters(t, g, "others")
		must(g.AlterSpace(ctx, "others", grid.Alteration{MaxAttempts: new(1), DeadLetter: new("jobs-dead")}))
		if err := failingQueue(&broken)().DeployWorkers(ctx, c.Dial()); err == nil || !strings.Contains(err.Error(), "shares its dead-letter space") {
			t.Errorf("a shared dead-letter space: %v", err)
		}
	})
}
