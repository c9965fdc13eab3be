package processingunit

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

// clockCheckInterval is how often a waiting schedule checks the wall clock, because a partition's
// clock stops during an outage.
const clockCheckInterval = time.Minute

// Tick is one scheduled time.
type Tick struct {
	At     time.Time // when it was due, in UTC; the same in every attempt
	Missed int       // later times that have also passed and get no run of their own; at most 100,000
}

// Every adds a function that runs on a schedule, in one of the processes that have the unit. Each
// scheduled time is a job: it is retried until it succeeds, and the next one does not start before
// that. Times that pass meanwhile, or while no process is running, are coalesced into one job: see
// Tick.Missed.
//
// The schedule is a five-field cron expression such as "30 2 * * MON-FRI", or "@hourly", "@daily"
// or "@every 10s", in whole seconds. It is in UTC unless it has a prefix like "TZ=Europe/Berlin ".
// A time that a daylight saving change skips runs at the change; a time that it repeats runs once.
// Every panics if the schedule is invalid.
func Every(u *Unit, name, schedule string, work func(ctx context.Context, job *Job[Tick]) error, o WorkOptions) {
	s, err := parseSchedule(schedule)
	if err != nil {
		panic(fmt.Sprintf("processingunit: schedule %q of unit %q: %v", name, u.name, err))
	}
	key, o := u.name+"/every/"+name, o.withDefaults()
	u.add("schedule", name, func() {
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error { return ensureTask(ctx, g, key) })
		u.workers = append(u.workers, func(c *workerPool) {
			w := c.worker(hosting.Every, name, o)
			c.wg.Go(func() { w.runSingleton(key, func(claim *grid.Claim) { w.tick(claim, s, work) }) })
		})
	})
}

// tick runs a schedule's job if one is due, and otherwise releases its entry with a delay.
func (w *worker) tick(c *grid.Claim, s schedule, work func(context.Context, *Job[Tick]) error) {
	var task taskEntry
	if err := decode(c.Entry, &task); err != nil {
		w.count(string(c.Entry.Key), err)
		w.releaseClaim(c, grid.NackOptions{Uncounted: true, Delay: unfitPause})
		return
	}
	now := w.g.Wall()
	tick, last := s.due(task.Last, now)
	if tick.At.After(now) {
		w.releaseClaim(c, grid.NackOptions{Uncounted: true, Delay: min(tick.At.Sub(now), clockCheckInterval)})
		return
	}
	task.Last = last
	j := &Job[Tick]{
		Value: tick, Attempts: c.Attempts, id: task.Key + "/" + tick.At.Format(time.RFC3339), g: w.g, claim: c,
		next: func() ([]byte, error) { return grid.Marshal(&task) },
	}
	j.run(w, work)
}
