package processingunit

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// clockCheckInterval is how often a waiting schedule checks the wall clock, because a partition's
// clock stops during an outage.
const clockCheckInterval = time.Minute

// Tick is one scheduled time.
type Tick struct {
	At     time.Time // when it was due or requested, in UTC; the same in every attempt
	Missed int       // later times that have also passed and get no run of their own; at most 100,000
}

// Every adds a function that runs on a schedule, in one of the processes that have the unit. Each
// scheduled time is a job: it is retried until it succeeds, and the next one does not start before
// that. Times that pass meanwhile, or while no process is running, are coalesced into one job: see
// Tick.Missed.
//
// The schedule is a five-field cron expression such as "30 2 * * MON-FRI", or "@hourly", "@daily"
// or "@every 10s", in whole seconds. "L" is the last day of a month, "FRI#2" its second Friday and
// "FRI#L" its last. The schedule is in UTC unless it has a prefix like "TZ=Europe/Berlin ".
// A time that a daylight saving change skips runs at the change; a time that it repeats runs once.
// Every panics if the schedule is invalid.
//
// If a new version of the program changes the schedule, the new one continues from the last run. Its
// first time is left out if it is less than half a period after that run, so a daily job that moves
// by a few hours still runs once a day.
func Every(u *Unit, name, schedule string, work func(ctx context.Context, job *Job[Tick]) error, o WorkOptions) {
	s, err := parseSchedule(schedule)
	if err != nil {
		panic(fmt.Sprintf("processingunit: schedule %q of unit %q: %v", name, u.name, err))
	}
	key, o := jobstate.ScheduleKey(u.name, name), o.withDefaults()
	u.add("schedule", name, func() {
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error { return ensureTask(ctx, g, key) })
		u.workers = append(u.workers, func(c *workerPool) {
			w := c.worker(hosting.Every, name, o)
			c.wg.Go(func() { w.runSingleton(key, func(claim *grid.Claim) { runSchedule(w, claim, s, work) }) })
		})
	})
}

// runSchedule runs a schedule's job if one is due or requested, and otherwise releases its entry with a delay. As a
// method of worker it would let a Unit reach Job[Tick], whose methods every importer would compile again.
func runSchedule(w *worker, c *grid.Claim, s schedule, work func(context.Context, *Job[Tick]) error) {
	var task taskEntry
	if err := decode(c.Entry, &task); err != nil {
		w.count(string(c.Entry.Key), err)
		w.releaseClaim(c, grid.NackOptions{Uncounted: true, Delay: unfitPause})
		return
	}
	now := w.g.Wall()
	tick, last := s.pending(&task, c.Attempts > 0, now)
	var publish []grid.ChangePart
	if task.Schedule != s.text || !task.Next.Equal(tick.At) {
		publish = []grid.ChangePart{grid.Set(jobstate.ScheduleField, s.text), grid.Set(jobstate.NextField, tick.At)}
	}
	id := task.Key + "/" + tick.At.Format(time.RFC3339)
	switch {
	case !tick.At.After(now):
		if tick.Missed > 0 || tick.At.Equal(s.following(&task)) { // otherwise the run has begun under the previous schedule
			task.LastSchedule = s.text
		} else if task.LastSchedule == "" {
			task.LastSchedule = task.Schedule
		}
		task.Last = last
	case !task.Requested.IsZero():
		tick = Tick{At: task.Requested.UTC()}
		id = task.Key + "/" + tick.At.Format(time.RFC3339Nano) + "/requested"
	default:
		w.releaseClaim(c, grid.NackOptions{Uncounted: true, Delay: min(tick.At.Sub(now), clockCheckInterval)}, publish...)
		return
	}
	j := &Job[Tick]{Value: tick, Attempts: c.Attempts, core: jobCore{id: id, g: w.g, claim: c, onRelease: publish}}
	j.core.next = func() ([]byte, error) { return s.succeeded(task, jobstate.FailureOf(c.Entry.Value), w.g.Wall()) }
	j.core.run(w, func(ctx context.Context) error { return work(ctx, j) })
}

// pending returns the next run of a task, and the latest scheduled time that this run covers. begun
// says that an attempt of it has failed.
//
// It changes nothing, so versions with different schedules can take turns during a rolling restart.
func (s schedule) pending(task *taskEntry, begun bool, now time.Time) (Tick, time.Time) {
	if begun && task.Next.After(task.Last) && !task.Next.After(now) {
		return s.dueFrom(task.Next.UTC(), now) // it keeps its time and ID, even if the schedule has changed
	}
	return s.dueFrom(s.following(task), now)
}

// following returns the first time after a task's last run. If that run belonged to another schedule,
// a time less than half a period later stands for the same run, and is left out. The period is the
// shorter one of the two schedules.
func (s schedule) following(task *taskEntry) time.Time {
	first := s.next(task.Last)
	if task.LastSchedule == "" || task.LastSchedule == s.text {
		return first
	}
	second := s.next(first)
	period := second.Sub(first)
	if old, err := parseSchedule(task.LastSchedule); err == nil {
		period = min(period, old.next(task.Last).Sub(task.Last))
	}
	if first.Sub(task.Last) < period/2 {
		return second
	}
	return first
}

// succeeded returns the entry of a task after a successful run. The last failure stays for operators.
func (s schedule) succeeded(task taskEntry, failure *jobstate.Failure, now time.Time) ([]byte, error) {
	task.Schedule, task.Next, task.Ran, task.Requested = s.text, s.following(&task), now, time.Time{}
	value, err := grid.Marshal(&task)
	if err != nil || failure == nil {
		return value, err
	}
	return failure.In(value)
}
