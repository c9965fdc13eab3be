package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

const reminderQueue = "clock.remind-timers"

// reminder is the request of a timer. Its method adds 1 to the counter Name.
type reminder struct {
	Name string    `grid:"name,key"`
	At   time.Time `grid:"at"`
	Note string    `grid:"note,omitempty"`
}

// timerOrder sets the timer Key, or cancels it if there is no reminder.
type timerOrder struct {
	Key      string    `grid:"key,key"`
	Reminder *reminder `grid:"reminder"`
}

var (
	remind     = processingunit.Method[reminder, int]{Unit: "clock", Name: "remind"}
	orderTimer = processingunit.Method[timerOrder, bool]{Unit: "clock", Name: "order"}
)

// clockUnit describes a unit with the timers of remind. before, if not nil, runs first in that method.
type clockUnit struct {
	config  processingunit.Config
	options options
	before  func(*grid.Tx, *processingunit.Timers[reminder], reminder) error
}

func (x clockUnit) with(t *testing.T) func() *processingunit.Unit {
	return func() *processingunit.Unit {
		u, _ := x.build(t)
		return u
	}
}

func (x clockUnit) build(t *testing.T) (*processingunit.Unit, *processingunit.Timers[reminder]) {
	u := processingunit.NewWith("clock", x.config)
	processingunit.Space[counter](u, "counters")
	timers := processingunit.TimerWith(u, remind, x.options)
	remind.Handle(u, func(_ context.Context, tx *grid.Tx, r reminder) (int, error) {
		if now := u.Grid().Wall(); now.Before(r.At) {
			t.Errorf("%s runs %v early", r.Name, r.At.Sub(now))
		}
		if err := count(r.Name)(tx); err != nil || x.before == nil {
			return 0, err
		}
		return 0, x.before(tx, timers, r)
	})
	orderTimer.Handle(u, func(_ context.Context, tx *grid.Tx, o timerOrder) (bool, error) {
		if o.Reminder == nil {
			return timers.Cancel(tx, o.Key)
		}
		return false, timers.Set(tx, o.Key, o.Reminder.At, *o.Reminder)
	})
	return u, timers
}

func setTimer(t *testing.T, g *grid.Grid, key, name string, at time.Time) {
	t.Helper()
	if _, err := orderTimer.Call(t.Context(), g, timerOrder{key, &reminder{Name: name, At: at}}); err != nil {
		t.Errorf("set timer %s: %v", key, err)
	}
}

// effects returns the counters in a form that compares and prints.
func effects(t *testing.T, g *grid.Grid) map[string]int {
	found := map[string]int{}
	for _, c := range all(t, counters(t, g, "counters"), nil) {
		found[c.Name] = c.N
	}
	return found
}

func wantEffects(t *testing.T, g *grid.Grid, want map[string]int) {
	t.Helper()
	if got := effects(t, g); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("effects %v, want %v", got, want)
	}
}

// wantListed compares the jobs of a listing, each as "KEY STATE ATTEMPTS ERROR".
func wantListed(t *testing.T, q *jobs.Queue, s jobs.Selection, want ...string) {
	t.Helper()
	s.Limit = jobs.DefaultLimit
	l, total := must(q.List(t.Context(), s)), 0
	var got []string
	for _, j := range l.Jobs {
		if got = append(got, fmt.Sprint(strings.Trim(string(j.Key), `"`), " ", j.State, " ", j.Attempts)); j.Failure != nil {
			got[len(got)-1] += " " + j.Failure.Error
		}
	}
	for _, n := range l.Counts {
		total += n
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) || total != len(want) {
		t.Errorf("%v: %q, want %q", l.Counts, got, want)
	}
}

// Each timer takes effect once and not early, while leaders are killed and cut off in the middle of their calls. The new
// leader waits for no lease.
func TestTimersFireOnceOverFailovers(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(clockUnit{before: func(*grid.Tx, *processingunit.Timers[reminder], reminder) error {
			time.Sleep(80 * time.Millisecond)
			return nil
		}}.with(t))
		g, start, want := c.Dial(), time.Now().Add(time.Second), map[string]int{}
		for i := range 150 {
			want[fmt.Sprint("n", i)] = 1
			setTimer(t, g, fmt.Sprint("t", i), fmt.Sprint("n", i), start.Add(time.Duration(i)*40*time.Millisecond))
		}
		time.Sleep(time.Until(start) + time.Second)
		leader := c.Leader("t0")
		c.Kill(leader)
		time.Sleep(4 * time.Second)
		if n := len(effects(t, g)); n < 100 {
			t.Errorf("%d timers have fired 4 s after the leader was killed, and 125 are due", n)
		}
		c.Start(leader)
		c.Isolate(c.Leader("t0"))
		time.Sleep(3 * time.Second)
		c.Heal()
		c.Await("no timer is left", func() bool { return must(g.Count(t.Context(), reminderQueue, nil)) == 0 })
		wantEffects(t, g, want)
	})
}

// Set and Cancel never fail while a timer fires, and one of them commits first. So a timer takes effect exactly if the
// Cancel does not find it.
func TestSetAndCancelSerializeWithFiring(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const n = 60
		c.Deploy(clockUnit{before: func(*grid.Tx, *processingunit.Timers[reminder], reminder) error {
			time.Sleep(20 * time.Millisecond)
			return nil
		}}.with(t))
		g, at, cancelled := c.Dial(), time.Now().Add(time.Second), make([]bool, n)
		together(n, func(i int) {
			key := fmt.Sprint("t", i)
			setTimer(t, g, key, "old-"+key, at)
			time.Sleep(time.Until(at) + time.Duration(rand.New(rand.NewPCG(1, uint64(i))).IntN(60)-15)*time.Millisecond)
			if i%2 == 0 {
				cancelled[i] = must(orderTimer.Call(t.Context(), g, timerOrder{Key: key}))
				return
			}
			// The old timer has either fired when Set returns, or never does.
			setTimer(t, g, key, "new-"+key, at.Add(2*time.Second))
			_, err := counters(t, g, "counters").Read(t.Context(), "old-"+key)
			cancelled[i] = errors.Is(err, grid.ErrNotFound)
		})
		time.Sleep(3 * time.Second)
		want, fired := map[string]int{}, 0
		for i := range n {
			if !cancelled[i] {
				want[fmt.Sprint("old-t", i)], fired = 1, fired+1
			}
			if i%2 == 1 {
				want[fmt.Sprint("new-t", i)] = 1
			}
		}
		if wantEffects(t, g, want); fired == 0 || fired == n {
			t.Errorf("%d of %d timers have fired first, so there was no race", fired, n)
		}
	})
}

// A timer is part of its transaction, fires at its time years ahead, and may set itself again.
func TestTimersAtAnyDistance(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const year = 365 * 24 * time.Hour
		unit := clockUnit{before: func(tx *grid.Tx, timers *processingunit.Timers[reminder], r reminder) error {
			r.At = r.At.Add(year)
			if r.Name != "yearly" {
				return nil
			}
			return timers.Set(tx, r.Name, r.At, r)
		}}
		c.Deploy(unit.with(t))
		g, now := c.Dial(), time.Now()
		for key, at := range map[string]time.Time{
			"yearly": now.Add(year), "past": {}, "last": time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC),
		} {
			setTimer(t, g, key, key, at)
		}
		worker, timers := unit.build(t)
		wantError(t, g.Transact(t.Context(), func(tx *grid.Tx) error { return timers.Set(tx, "a", now, reminder{Name: "a"}) }), grid.ErrInvalid)
		wantError(t, worker.DeployWorkers(t.Context(), g), nil)
		wantError(t, g.Transact(t.Context(), func(tx *grid.Tx) error {
			return errors.Join(timers.Set(tx, "aborted", now, reminder{Name: "aborted"}), errors.ErrUnsupported)
		}), errors.ErrUnsupported)
		time.Sleep(time.Second)
		wantEffects(t, g, map[string]int{"past": 1})
		c.Advance(3*year + time.Hour)
		wantEffects(t, g, map[string]int{"past": 1, "yearly": 3})
	})
}

// A cold start and a restore bring back the timers that had not fired. Those that fell due meanwhile fire at once.
func TestTimersSurviveAColdStartAndARestore(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	now, first, restored, backup := time.Now(), t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "copy")
	// run starts a member whose clock is some hours ahead, and closes it once the timers that are due have fired.
	run := func(dir string, hours int, want map[string]int, then func(*grid.Grid)) {
		g := must(grid.Open(ctx, grid.Config{Name: "m1", Dir: dir, Partitions: 2, Wall: func() time.Time { return time.Now().Add(time.Duration(hours) * time.Hour) }}))
		defer func() { wantError(t, g.Close(), nil) }()
		wantError(t, clockUnit{}.with(t)().Deploy(ctx, g), nil)
		for must(g.Count(ctx, reminderQueue, grid.Where("due <= ?", g.Wall()))) > 0 {
			time.Sleep(5 * time.Millisecond)
		}
		wantEffects(t, g, want)
		then(g)
	}
	run(first, 0, nil, func(g *grid.Grid) {
		for i, key := range []string{"a", "b", "c"} {
			setTimer(t, g, key, key, now.Add(time.Duration(10*i+5)*time.Hour))
		}
	})
	wantError(t, os.RemoveAll(filepath.Join(first, "raft")), nil)
	run(first, 10, map[string]int{"a": 1}, func(g *grid.Grid) { wantError(t, g.CopyStore(ctx, "m1", backup), nil) })
	must(store.Restore(ctx, backup, filepath.Join(restored, "store"), func(b []byte) (int, error) {
		account, err := grid.DecodeAccount(b)
		return account.Count, err
	}))
	run(restored, 20, map[string]int{"a": 1, "b": 1}, func(g *grid.Grid) {
		wantListed(t, must(jobs.Open(ctx, g, reminderQueue)), jobs.Selection{}, "c waiting 0")
	})
}

// A timer that cannot be stored or routed is refused when it is set, and the transaction may go on.
func TestTimersRefuseBadInput(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u, timers := clockUnit{}.build(t)
		g, now, r := c.Member(0), time.Now(), reminder{Name: "a"}
		wantError(t, u.Deploy(t.Context(), g), nil)
		wantError(t, g.Transact(t.Context(), func(tx *grid.Tx) error {
			wantError(t, timers.Set(tx, "", now, r), grid.ErrInvalid)
			wantError(t, timers.Set(tx, 1.5, now, r), grid.ErrInvalid)
			wantError(t, timers.Set(tx, strings.Repeat("k", 257), now, r), grid.ErrInvalid)
			wantError(t, timers.Set(tx, "k", now.AddDate(8000, 0, 0), r), grid.ErrInvalid)
			wantError(t, timers.Set(tx, "k", now, reminder{}), grid.ErrInvalid)
			wantError(t, timers.Set(tx, "k", now, reminder{Name: "a", Note: strings.Repeat("x", 64<<10)}), grid.ErrTooLarge)
			return timers.Set(tx, strings.Repeat("k", 256), now, reminder{Name: "a", Note: strings.Repeat("x", 63<<10)})
		}), nil)
		if _, err := processingunit.Call[int](t.Context(), g, "clock", "remind.timer", "a", r); err == nil || !strings.Contains(err.Error(), "only the grid fires") {
			t.Errorf("a call of the timers' handler: %v", err)
		}
		time.Sleep(time.Second)
		wantEffects(t, g, map[string]int{"a": 1})

		lacking := processingunit.New("clock")
		processingunit.Timer(lacking, remind)
		if err := lacking.DeployWorkers(t.Context(), c.Dial()); err == nil || !strings.Contains(err.Error(), "no handler") {
			t.Errorf("timers of a method without a handler: %v", err)
		}
	})
}

// logLines is a log that a test can read.
type logLines struct{ diary }

func (l *logLines) Write(p []byte) (int, error) {
	_, line, _ := strings.Cut(string(p), "msg=")
	l.note(line)
	return len(p), nil
}

// A refusal ends a timer. Any other failure is retried without delaying other timers, and ends as a dead job, which the
// operator sees and retries.
func TestFailingTimers(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var up atomic.Bool
		var log logLines
		c.Deploy(clockUnit{
			config: processingunit.Config{Timeout: time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil))}, options: options{Attempts: 2, Pause: 4 * time.Second},
			before: func(_ *grid.Tx, _ *processingunit.Timers[reminder], r reminder) error {
				if up.Load() {
					return nil
				} else if r.Name == "slow" {
					time.Sleep(2 * time.Second)
				} else if r.Name == "panic" {
					panic("no")
				}
				return map[string]error{"refused": processingunit.Refuse("too late"), "error": errors.New("no seat"), "transient": grid.ErrStale}[r.Name]
			},
		}.with(t))
		ctx, g, now := t.Context(), c.Dial(), time.Now()
		for _, name := range []string{"slow", "panic", "transient", "error", "refused", "sound"} {
			setTimer(t, g, name, name, now)
		}
		wantError(t, g.Transact(ctx, func(tx *grid.Tx) error { // as by another version
			value := must(grid.Marshal(map[string]any{"due": now, "request": map[string]any{"name": "unfit", "at": "noon"}}))
			return tx.Write(reminderQueue, grid.Entry{Key: []byte("unfit"), Kind: grid.Fields, Value: value})
		}), nil)
		time.Sleep(500 * time.Millisecond)
		q := must(jobs.Open(ctx, g, reminderQueue))
		wantEffects(t, g, map[string]int{"sound": 1})
		wantListed(t, q, jobs.Selection{Key: []byte("error")}, "error waiting 1 no seat")
		wantListed(t, q, jobs.Selection{Key: []byte("refused")})
		if lines := log.with(`"a timer has ended`); len(lines) != 1 || !strings.Contains(lines[0], `key=refused refusal="too late"`) || runs("refused", c.Member(0)) != 1 {
			t.Errorf("%d refusals are counted, and the log has %q", runs("refused", c.Member(0)), lines)
		}

		time.Sleep(8 * time.Second)
		wantListed(t, q, jobs.Selection{Key: []byte("error")}, "error dead 2 no seat")
		if text := alarmText(freshView(t, c.Member(0)), "jobs-dead"); !strings.Contains(text, reminderQueue+" has 5 dead jobs") {
			t.Errorf("the alarm is %q", text)
		}
		setTimer(t, g, "error", "error", now) // a second death keeps the first
		time.Sleep(5 * time.Second)
		up.Store(true)
		wantError(t, q.Discard(ctx, []byte("unfit")), nil)
		c.Await("all are retried", func() bool { return must(q.RetryAll(ctx)).Left == 0 })
		time.Sleep(time.Second)
		wantEffects(t, g, map[string]int{"sound": 1, "slow": 1, "panic": 1, "transient": 1, "error": 2})
		wantListed(t, q, jobs.Selection{})
	})
}

// Timers that wait are no backlog. The operator lists, moves and cancels them as jobs, and overdue ones raise an alarm.
func TestOperatorsManageTimers(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, u := t.Context(), c.Member(0), clockUnit{}.with(t)()
		wantError(t, u.Deploy(ctx, g), nil)
		wantError(t, g.DropSpace(ctx, reminderQueue), nil)
		c.Await("the queue is there again", func() bool { return errorOf(g.Describe(ctx, reminderQueue)) == nil })
		for i, key := range []string{"c", "b", "a"} {
			setTimer(t, g, key, key, time.Now().Add(time.Duration(3-i)*time.Minute))
		}
		q := must(jobs.Open(ctx, g, reminderQueue))
		wantListed(t, q, jobs.Selection{}, "a waiting 0", "b waiting 0", "c waiting 0")
		if got := freshView(t, g).Queues; len(got) != 1 || got[0].Jobs != (overview.Jobs{Waiting: 3, Timers: true}) {
			t.Errorf("the overview has %+v", got)
		}
		wantError(t, q.Cancel(ctx, []byte("b")), nil)
		wantError(t, q.Reschedule(ctx, []byte("b"), time.Now()), grid.ErrNotFound)
		wantError(t, q.Reschedule(ctx, []byte("c"), time.Now().Add(48*time.Hour)), nil)

		u.Drain()
		time.Sleep(time.Minute + overview.OldJob)
		wantListed(t, q, jobs.Selection{}, "c waiting 0", "a ready 0")
		wantListed(t, q, jobs.Selection{State: jobs.Ready, Key: []byte("c")})
		if text := alarmText(freshView(t, g), "jobs-old"); !strings.Contains(text, "at least 1 due timer, and one is 5") {
			t.Errorf("the alarm is %q", text)
		}
		c.Deploy(clockUnit{}.with(t))
		c.Advance(47 * time.Hour)
		wantEffects(t, g, map[string]int{"a": 1})
		c.Advance(time.Hour)
		wantEffects(t, g, map[string]int{"a": 1, "c": 1})
	})
}

// More timers than a page has, with one time and one hot key, fire once each and within the limit on calls.
func TestABurstOfTimers(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const n, calls = 2500, 50
		var running atomic.Int32
		u, timers := clockUnit{options: options{Workers: calls}, before: func(*grid.Tx, *processingunit.Timers[reminder], reminder) error {
			defer running.Add(-1)
			if running.Add(1) > calls {
				t.Error("too many calls are in progress")
			}
			time.Sleep(time.Microsecond)
			return nil
		}}.build(t)
		g, at := c.Member(0), time.Now().Add(1100*time.Millisecond) // between two passes
		wantError(t, u.Deploy(t.Context(), g), nil)
		together(5, func(part int) {
			wantError(t, g.Transact(t.Context(), func(tx *grid.Tx) (err error) {
				for i := part; i < n && err == nil; i += 5 {
					err = timers.Set(tx, i, at, reminder{Name: []string{"hot", "hot", fmt.Sprint(i % 100)}[i%3], At: at})
				}
				return err
			}), nil)
		})
		time.Sleep(time.Until(at) + 50*time.Millisecond)
		total := 0
		for _, fired := range effects(t, g) {
			total += fired
		}
		if total != n {
			t.Errorf("%d timers have fired in one pass, want %d", total, n)
		}
	})
}

// A worker with the unit's rules may deploy it first, set and cancel timers, and run the function for dead jobs.
func TestRulesCoverTimersAndDeadJobs(t *testing.T) {
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		u, timers := clockUnit{}.build(t)
		queue := processingunit.Space[counter](u, "jobs")
		processingunit.Claim(u, queue, func(context.Context, *job) error { return errors.New("no") }, options{Attempts: 1})
		processingunit.OnDead(u, queue, func(_ context.Context, tx *grid.Tx, j processingunit.DeadJob[counter]) error {
			_, err := timers.Cancel(tx, "other")
			return errors.Join(err, timers.Set(tx, j.ID, time.Now(), reminder{Name: j.ID}))
		})
		g := login("worker", strings.Join(must(u.WorkerRules()), " "))
		wantError(t, u.DeployWorkers(t.Context(), g), nil)
		c.Deploy(clockUnit{}.with(t))
		must(queue.Write(t.Context(), counter{Name: "a"}))
		time.Sleep(3 * time.Second)
		wantEffects(t, g, map[string]int{"jobs/a": 1})
		stranger := login("stranger", "call:clock")
		wantError(t, stranger.Transact(t.Context(), func(tx *grid.Tx) error { return timers.Set(tx, "k", time.Now(), reminder{Name: "b"}) }), grid.ErrNoSpace) // it may not learn of the space
	})
}
