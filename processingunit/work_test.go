package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type (
	job     = processingunit.Job[counter]
	options = processingunit.WorkOptions
)

// diary is what workers have done outside of the grid.
type diary struct {
	mu    sync.Mutex
	lines []string
}

func (d *diary) note(words ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, strings.TrimSpace(fmt.Sprintln(words...)))
}

func (d *diary) with(prefix string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.lines), func(s string) bool { return !strings.HasPrefix(s, prefix) })
}

func (d *diary) want(t *testing.T, prefix string, want ...string) {
	t.Helper()
	if got := d.with(prefix); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// workers returns a constructor for a unit that consumes the space jobs.
func workers[T any](o options, work func(context.Context, *processingunit.Job[T]) error) func() *processingunit.Unit {
	return func() *processingunit.Unit {
		u := processingunit.New("workers")
		processingunit.Space[counter](u, "counters")
		processingunit.Claim(u, processingunit.Space[T](u, "jobs"), work, o)
		return u
	}
}

func count(name string) func(*grid.Tx) error {
	return func(tx *grid.Tx) error {
		_, err := tx.Change("counters", []byte(name), grid.OrCreate(), grid.Add("n", 1))
		return err
	}
}

func counters(t *testing.T, g *grid.Grid, name string) *grid.Space[counter] {
	return must(grid.OpenSpace[counter](t.Context(), g, name))
}

// TestTheEffectOfAJobIsThereOnce, in another partition, though members die and are cut off in the
// middle of their jobs.
func TestTheEffectOfAJobIsThereOnce(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const n = 120
		var attempts atomic.Int32
		c.Deploy(workers(options{Lease: 2 * time.Second, Workers: 4}, func(ctx context.Context, j *job) error {
			attempts.Add(1)
			time.Sleep(2500 * time.Millisecond)
			return j.Done(ctx, count("of "+j.ID()))
		}))
		g := c.Dial()
		jobs, effects := counters(t, g, "jobs"), counters(t, g, "counters")
		together(n, func(i int) { must(jobs.Write(t.Context(), counter{Name: fmt.Sprint(i)})) })
		time.Sleep(time.Second)
		c.Kill(0)
		time.Sleep(3 * time.Second)
		c.Start(0)
		c.Ready()
		c.Isolate(1)
		time.Sleep(7 * time.Second)
		c.Heal()
		c.Await("all are done", func() bool { time.Sleep(time.Second); return len(all(t, effects, nil)) == n })
		time.Sleep(5 * time.Second)
		if twice := all(t, effects, grid.Where("n != 1")); len(twice) > 0 || attempts.Load() == n {
			t.Errorf("%d attempts; done twice: %v", attempts.Load(), twice)
		}
		if runs("ok", c.Member(0)) == 0 {
			t.Error("the member that was started again does not work")
		}
	})
}

// TestHowAJobEnds: whatever goes wrong is tried again, and then kept.
func TestHowAJobEnds(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		begun := time.Now()
		c.Deploy(workers(options{Attempts: 3, Timeout: 3 * time.Second, Lease: time.Second}, func(ctx context.Context, j *job) error {
			d.note(j.Value.Name, j.Attempts)
			switch j.Value.Name {
			case "fails":
				if j.Attempts == 2 && time.Since(begun) < 2250*time.Millisecond {
					t.Error("the pauses do not grow")
				}
				return errors.New("no")
			case "panics":
				panic("no")
			case "hangs":
				time.Sleep(5 * time.Second)
				return j.Done(context.WithoutCancel(ctx), count("late"))
			case "swallows":
				j.Done(ctx, func(*grid.Tx) error { return errEnough })
			case "slow":
				time.Sleep(2 * time.Second)
			case "snoozes":
				if left := 10*time.Second - time.Since(begun); left > 0 {
					return j.Snooze(ctx, left)
				}
			}
			return nil
		}))
		g := c.Member(0)
		bad := []string{"fails", "hangs", "panics", "swallows"}
		for _, name := range append(bad, "slow", "snoozes") {
			must(counters(t, g, "jobs").Write(t.Context(), counter{Name: name}))
		}
		time.Sleep(20 * time.Second)
		for _, name := range bad {
			d.want(t, name, name+" 0", name+" 1", name+" 2")
			must(counters(t, g, "jobs-dead").Read(t.Context(), name))
		}
		d.want(t, "slow", "slow 0")
		d.want(t, "snoozes", "snoozes 0", "snoozes 0")
		if late := all(t, counters(t, g, "counters"), nil); len(late) > 0 || runs("timeout", g) != 3 || runs("panicked", g) != 3 {
			t.Error(late, g.Host().Status())
		}
	})
}

// TestAWorkerThatStops finishes what it can within its grace and gives the rest back, uncounted.
func TestAWorkerThatStops(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, worker := t.Context(), c.Member(0), c.Dial()
		must(0, workers(options{}, func(_ context.Context, j *job) error {
			time.Sleep(time.Duration(j.Value.N) * time.Second)
			return nil
		})().DeployWorkers(ctx, worker))
		must(counters(t, g, "jobs").Write(ctx, counter{"short", 3}))
		must(counters(t, g, "jobs").Write(ctx, counter{"long", 10}))
		time.Sleep(time.Second)
		must(0, worker.Close())
		if left := all(t, counters(t, g, "jobs"), nil); len(left) != 1 || runs("ok", worker) != 1 || must(g.Claim(ctx, "jobs", "long", grid.ClaimOptions{})).Attempts != 0 {
			t.Error(left)
		}
	})
}

// TestOldAndNewWorkersTogether for a minute: the old ones use up no attempt of what they cannot
// read, and groups stay in order.
func TestOldAndNewWorkersTogether(t *testing.T) {
	type newer struct {
		Name  string `grid:"name,key"`
		Group string `grid:"group,group,routing"`
		N     []int  `grid:"n"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		must(0, workers(options{Attempts: 1}, func(_ context.Context, j *processingunit.Job[newer]) error {
			time.Sleep(time.Duration(3-j.Value.N[0]%3) * time.Second / 2)
			d.note(j.Value.Group, j.Value.Name)
			return nil
		})().DeployWorkers(t.Context(), c.Dial()))
		c.Deploy(workers(options{Attempts: 1, Workers: 1}, func(context.Context, *job) error { return nil }))
		jobs := must(grid.OpenSpace[newer](t.Context(), c.Member(0), "jobs"))
		for i := range 60 {
			must(jobs.Write(t.Context(), newer{fmt.Sprint(100 + i), fmt.Sprint(i / 3 % 4), []int{i}}))
			time.Sleep(time.Duration(i%3/2) * 3 * time.Second)
		}
		c.Await("all are done", func() bool { return len(d.with("")) == 60 })
		if !slices.IsSorted(d.with("0")) || runs("unfit", c.Member(0)) == 0 {
			t.Error(d.with("0"), c.Member(0).Host().Status())
		}
	})
}

// TestASagaGoesOnOrIsUndone, and keeps what only other versions understand.
func TestASagaGoesOnOrIsUndone(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		step := func(ctx context.Context, j *job) error {
			switch {
			case j.Attempts == 0, j.ID() == "jobs/stuck/issue":
				return errors.New("not now")
			case j.ID() == "jobs/refused/issue":
				return j.Done(ctx, func(*grid.Tx) error { return errSoldOut })
			}
			d.note(j.ID(), j.Value.N)
			j.Value.N++
			return j.Done(ctx, count(j.ID()))
		}
		c.Deploy(workers(options{Attempts: 2}, processingunit.Steps([]processingunit.Step[counter]{
			{Name: "reserve", Do: step, Undo: step},
			{Name: "check", Do: func(context.Context, *job) error { return nil }},
			{Name: "charge", Do: step, Undo: step},
			{Name: "issue", Do: step, Undo: step},
		}...)))
		ctx, g := t.Context(), c.Member(0)
		for name, at := range map[string]string{"good": "", "refused": "", "stuck": "", "newer": "wrap"} {
			must(g.Change(ctx, "jobs", name, grid.OrCreate(), grid.Set("gift", true), grid.Set("_step", at)))
		}
		time.Sleep(10 * time.Second)
		d.want(t, "jobs/good", "jobs/good/reserve 0", "jobs/good/charge 1", "jobs/good/issue 2")
		d.want(t, "jobs/refused", "jobs/refused/reserve 0", "jobs/refused/charge 1", "jobs/refused/charge/undo 2", "jobs/refused/reserve/undo 3")
		d.want(t, "jobs/newer")
		must(g.ClaimMatch(ctx, "jobs-dead", grid.Template{"name": "stuck", "gift": true, "_step": "issue", "n": 2}, grid.ClaimOptions{}))
		if dead, effects := all(t, counters(t, g, "jobs-dead"), nil), all(t, counters(t, g, "counters"), grid.Template{"n": 1}); len(dead) > 0 || len(effects) != 9 {
			t.Error(dead, effects)
		}
	})
}

// TestAScheduleFiresOnOneMember: no time twice, none left out, also when the clock jumps.
func TestAScheduleFiresOnOneMember(t *testing.T) {
	var off atomic.Int64
	wall := func() time.Time { return time.Now().Add(time.Duration(off.Load())) }
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		begun := time.Now().Truncate(time.Second)
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("clock")
			processingunit.Every(u, "tick", "@every 4s", func(_ context.Context, j *processingunit.Job[processingunit.Tick]) error {
				d.note(j.Value.At.Sub(begun).Truncate(4*time.Second), j.Value.Missed)
				return nil
			}, options{Lease: time.Second})
			return u
		})
		c.Await("two ticks", func() bool { return len(d.with("")) == 2 })
		off.Store(int64(40 * time.Second))
		time.Sleep(5 * time.Second)
		off.Store(int64(28 * time.Second))
		c.Kill(c.Leader("clock/every/tick"))
		c.Await("a fourth tick", func() bool { return len(d.with("")) == 4 })
		d.want(t, "", "4s 0", "8s 0", "12s 10", "56s 0")
	}, gridtest.WithConfig(func(c *grid.Config) { c.Wall = wall }))
}

// TestAWatchGoesOnInAnotherProcess where the one before has stopped or died.
func TestAWatchGoesOnInAnotherProcess(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		unit := func() *processingunit.Unit {
			u := processingunit.New("ears")
			processingunit.Watch(u, "hear", processingunit.Space[counter](u, "counters"), func(_ context.Context, ch processingunit.Change[counter]) error {
				if d.note(ch.Key, ch.Value.N, ch.Cause); ch.Value.N == 2 {
					panic("no")
				}
				return nil
			}, options{Attempts: 2, Lease: 2 * time.Second})
			return u
		}
		ctx, g, first := t.Context(), c.Dial(), unit()
		write := func(n int, o ...grid.WriteOption) { must(counters(t, g, "counters").Write(ctx, counter{"a", n}, o...)) }
		write(0)
		must(0, first.DeployWorkers(ctx, g))
		time.Sleep(100 * time.Millisecond)
		write(1)
		time.Sleep(100 * time.Millisecond)
		first.Drain()
		write(2)
		write(3)
		c.Deploy(unit)
		time.Sleep(4 * time.Second)
		c.Kill(slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return runs("ok", c.Member(i)) > 0 }))
		write(4, grid.WithLease(time.Second))
		time.Sleep(8 * time.Second)
		d.want(t, "", "a 0", "a 1", "a 2", "a 2", "a 3", "a 4", "a 4 expired")
		must(g.ClaimMatch(ctx, "spacegrid.changes-dead", grid.Template{"watch": "ears/watch/hear", "error": "panic: no"}, grid.ClaimOptions{}))
	})
}

// Groups that would be spread over partitions are refused, not worked on out of order.
func TestGroupsNeedRouting(t *testing.T) {
	type order struct {
		ID       string `grid:"id,key"`
		Customer string `grid:"customer,group"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := processingunit.New("shop")
		work := func(context.Context, *processingunit.Job[order]) error { return nil }
		processingunit.Claim(u, processingunit.Space[order](u, "orders"), work, processingunit.WorkOptions{})
		if err := u.DeployWorkers(t.Context(), c.Dial()); !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "customer,group,routing") {
			t.Errorf("deployed with %v", err)
		}
	})
}
