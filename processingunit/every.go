package processingunit

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

// clockCheckInterval is how often the wall clock is looked at while a schedule waits: the clock of a
// partition stands still in an outage.
const clockCheckInterval = time.Minute

// Tick is a time of a schedule.
type Tick struct {
	At     time.Time // when it was due, in UTC; the same in every attempt
	Missed int       // later times that have passed too, and get no run of their own; at most 100,000
}

// Every adds a function that runs on a schedule, in one of the processes that have the unit. Each
// time is a job: it is tried until it succeeds, and the next one does not begin before. Times
// that pass meanwhile, or while no process runs, come as one job that is told how many they were.
//
// The schedule has the five fields of cron, such as "30 2 * * MON-FRI", or is "@hourly", "@daily"
// or "@every 10s", in whole seconds. It is in UTC unless it begins like "TZ=Europe/Berlin ". A time
// of day that a change of the clocks skips runs at the change; one that it repeats runs once.
// Every panics if the schedule is wrong.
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

// tick runs a schedule's job if one is due, and otherwise gives its entry back until then.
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
