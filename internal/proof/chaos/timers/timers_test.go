//go:build proof

package timers

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

var (
	count  = flag.Int("timers.count", 3000, "how many timers fire")
	rate   = flag.Int("timers.rate", 1000, "timers that are due per second")
	groups = flag.Int("timers.groups", 0, "raft groups; 0 leaves that to the grid")
)

const (
	// asMember is the argument with which the test's program is a member.
	asMember = "member"
	// batch is how many timers one call sets, and settingRate how many a second the test expects to set.
	batch, settingRate = 500, 15_000
	// stall is how long the test waits for a grid that makes no progress.
	stall = time.Minute
)

// plan is a request to set the timers From to To, of which timer n is due at Start + n × Step.
type plan struct {
	From  int           `grid:"from,key"`
	To    int           `grid:"to"`
	Start time.Time     `grid:"start"`
	Step  time.Duration `grid:"step"`
}

// firing is the request of a timer and, with Runs and Late, its effect.
type firing struct {
	N    int           `grid:"n,key"`
	Due  time.Time     `grid:"due"`
	Runs int           `grid:"runs,omitempty"`
	Late time.Duration `grid:"late,omitempty"` // of the run that has committed
}

var (
	setTimers = processingunit.Method[plan, bool]{Unit: "clock", Name: "set"}
	fire      = processingunit.Method[firing, bool]{Unit: "clock", Name: "fire"}
)

func newClock() *processingunit.Unit {
	u := processingunit.New("clock")
	fired, timers := processingunit.Space[firing](u, "fired"), processingunit.Timer(u, fire)
	setTimers.Handle(u, func(_ context.Context, tx *grid.Tx, p plan) (ok bool, err error) {
		for n := p.From; n < p.To && err == nil; n++ {
			due := p.Start.Add(time.Duration(n) * p.Step)
			err = timers.Set(tx, n, due, firing{N: n, Due: due})
		}
		return true, err
	})
	fire.Handle(u, func(_ context.Context, tx *grid.Tx, f firing) (bool, error) {
		before, err := fired.In(tx).Read(f.N)
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return false, err
		}
		f.Runs, f.Late = before.Runs+1, time.Since(f.Due)
		return true, fired.In(tx).Write(f)
	})
	return u
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asMember {
		os.Args = slices.Delete(os.Args, 1, 2)
		member.Main(newClock())
		return
	}
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Every timer takes effect once and not before its time, although the leader is killed after a third of them. The test
// prints their lateness as a line of JSON, and does not judge it.
func TestTimersOverAFailover(t *testing.T) {
	ctx := t.Context()
	l, g := startMembers(t)
	begun, step := time.Now(), time.Second/time.Duration(*rate)
	start := begun.Add(time.Second + time.Duration(*count)*time.Second/settingRate)
	for from := 0; from < *count; from += batch {
		_, err := setTimers.Call(ctx, g, plan{from, min(from+batch, *count), start, step})
		check(t, err)
	}
	setting := time.Since(begun)

	time.Sleep(time.Until(start.Add(time.Duration(*count/3) * step)))
	led, err := l.Leaders(ctx)
	check(t, err)
	killedAt := time.Since(start)
	l.Busiest(led).Kill()
	time.Sleep(time.Until(start.Add(time.Duration(*count) * step)))
	awaitFired(t, g)

	late := lateness(t, g)
	within, _ := slices.BinarySearch(late, time.Second)
	millis := func(share float64) int64 { return late[int(share*float64(len(late)-1))].Milliseconds() }
	check(t, json.NewEncoder(os.Stdout).Encode(map[string]any{
		"timers": *count, "per_second": *rate, "setting_s": setting.Round(time.Millisecond).Seconds(), "killed_after_s": killedAt.Round(time.Millisecond).Seconds(),
		"p50_ms": millis(0.5), "p99_ms": millis(0.99), "max_ms": millis(1), "later_than_1s": len(late) - within, "ok": !t.Failed(),
	}))
}

func startMembers(t *testing.T) (*lab.Lab, *grid.Grid) {
	l, err := lab.Open(t.Context(), lab.Config{
		Folder: t.TempDir(), Command: []string{asMember}, Members: 3, Groups: *groups, DiskBytes: -1,
		Flags: []string{"--clock="}, // the lab's clock reads a file at every use
	})
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, m := range l.All() {
				t.Logf("%s: %s", m.Name(), m.Process().Tail())
			}
		}
		check(t, l.End())
	})
	check(t, l.StartAll())
	check(t, l.AwaitReady(t.Context()))
	check(t, l.AwaitWhole(t.Context()))
	g, err := grid.Dial(t.Context(), l.Member(0).Addr(), l.Member(1).Addr(), l.Member(2).Addr())
	check(t, err)
	t.Cleanup(func() { g.Close() })
	return l, g
}

// awaitFired waits until no timer is left, for as long as their number falls.
func awaitFired(t *testing.T, g *grid.Grid) {
	for least, progress := int64(*count), time.Now(); least > 0; time.Sleep(200 * time.Millisecond) {
		left, err := g.Count(t.Context(), "clock.fire-timers", nil)
		if err == nil && left < least {
			least, progress = left, time.Now()
		}
		if time.Since(progress) > stall {
			t.Fatalf("%d timers are left after %v without progress: %v", least, stall, err)
		}
	}
}

// lateness checks the effects of the timers, and returns how late they were, in rising order.
func lateness(t *testing.T, g *grid.Grid) (late []time.Duration) {
	fired, err := grid.OpenSpace[firing](t.Context(), g, "fired")
	check(t, err)
	var wrong []string
	for f, err := range fired.Query(t.Context(), nil) {
		check(t, err)
		if late = append(late, f.Late); f.Runs != 1 || f.Late < 0 {
			wrong = append(wrong, fmt.Sprintf("%+v", f))
		}
	}
	if len(late) != *count || len(wrong) > 0 {
		t.Fatalf("%d of %d timers have fired, and %d twice or early, such as %v", len(late), *count, len(wrong), wrong[:min(len(wrong), 3)])
	}
	slices.Sort(late)
	return late
}
