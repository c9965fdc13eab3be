package integration_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	month = 30 * 24 * time.Hour
	// clockSettles is longer than a leader takes to notice that its clock was set.
	clockSettles = 6 * time.Second
)

var clockSeeds = flag.Uint64("backups.clock-seeds", 0, "run so many more histories with drawn jumps of the clock")

// wrongClock is a wall clock that a test sets. Like a real one, it has no monotonic reading.
type wrongClock struct{ off atomic.Int64 }

func (c *wrongClock) now() time.Time { return time.Now().Round(0).Add(time.Duration(c.off.Load())) }

func (c *wrongClock) set(off time.Duration) { c.off.Store(int64(off)) }

func (c *wrongClock) option() gridtest.Option {
	return gridtest.WithConfig(func(config *grid.Config) { config.Wall = c.now })
}

// clockJump is a wrong clock for some seconds.
type clockJump struct {
	off     time.Duration
	seconds int
}

// Clocks jump and return while a client writes. No snapshot is pruned, the backup has no gap, and a restore to each time
// outside a jump has exactly the writes that were acknowledged before it. A time that only the wrong clock has skipped is refused.
func TestRestoreAfterAClockJump(t *testing.T) {
	t.Run("ahead", func(t *testing.T) { restoreAfterJumps(t, 1, []clockJump{{month, 3}}) })
	t.Run("behind", func(t *testing.T) { restoreAfterJumps(t, 1, []clockJump{{-8 * time.Second, 5}, {-month, 2}}) })
	t.Run("group per member", func(t *testing.T) { restoreAfterJumps(t, 3, []clockJump{{10 * time.Second, 3}}, groupstest.PerMember) })
	for seed := range *clockSeeds {
		draw, offs := rand.New(rand.NewPCG(seed, 0)), []time.Duration{3 * time.Second, 15 * time.Second, time.Hour, month}
		var jumps []clockJump
		for range 1 + draw.IntN(3) {
			jumps = append(jumps, clockJump{offs[draw.IntN(len(offs))] * time.Duration(1-2*draw.IntN(2)), 1 + draw.IntN(12)})
		}
		t.Run(fmt.Sprint(jumps), func(t *testing.T) { restoreAfterJumps(t, 1+2*draw.IntN(2), jumps) })
	}
}

func restoreAfterJumps(t *testing.T, members int, jumps []clockJump, options ...gridtest.Option) {
	r, clock, written := newRig(t), &wrongClock{}, 0
	type check struct {
		at      time.Time
		entries int
	}
	var checks []check
	gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		records := recordsOf(t, g)
		backups, first := start(t, g, schedule.Definition{Interval: 500 * time.Millisecond, Every: 7 * time.Second, Keep: 50 * time.Minute})
		work := func(seconds int, checked bool) {
			for range seconds {
				must(t, tryWrite(t, records, strconv.Itoa(written)))
				written++
				if time.Sleep(100 * time.Millisecond); checked {
					checks = append(checks, check{time.Now(), written})
				}
				time.Sleep(900 * time.Millisecond)
			}
		}
		work(7, true)
		for _, jump := range jumps {
			work(1, false)
			clock.set(jump.off)
			work(jump.seconds, false)
			clock.set(0)
			work(int(clockSettles/time.Second), false)
			work(3, true)
		}
		asked := time.Now()
		last, err := backups.Now(t.Context(), "b")
		must(t, err)
		all := last.Spans.Snapshots()
		if !all[0].At.Equal(first.Spans[0].Snapshots[0].At) || all[len(all)-1].At.Before(asked) || time.Since(last.Spans.Open().Until).Abs() > time.Second {
			t.Errorf("at %v, the spans are %+v", time.Now(), last.Spans)
		}
		checks = append(checks, check{last.Spans.Open().Until, written})
	}, append(options, r.option(time.Hour), clock.option())...)
	for _, c := range checks {
		if entries, _ := r.restored(t, c.at, 0); len(entries) != c.entries {
			t.Errorf("at %v: %d entries, want %d", c.at, len(entries), c.entries)
		}
	}
	skipped := checks[0].at.Add(24 * time.Hour).Format(time.RFC3339)
	if _, err := r.Restore(t.Context(), nil, repo.RestoreOptions{To: skipped}); !strings.Contains(fmt.Sprint(err), "outside every span") {
		t.Errorf("a restore to %s: %v", skipped, err)
	}
	if report, err := r.Verify(t.Context()); err != nil || len(report.Damage) > 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

// A backup whose host starts with a clock that is far ahead prunes nothing early, and prunes on time after the correction.
func TestPruningIgnoresTheWallClock(t *testing.T) {
	r, clock := newRig(t), &wrongClock{}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		backups, first := start(t, g, schedule.Definition{Interval: time.Second, Every: 5 * time.Second, Keep: 30 * time.Second})
		oldest := func() time.Time {
			s, err := backups.Now(ctx, "b")
			must(t, err)
			return s.Spans[0].Snapshots[0].At
		}
		must(t, backups.Pause(ctx, "b"))
		time.Sleep(time.Second)
		clock.set(month)
		must(t, backups.Resume(ctx, "b", false))
		time.Sleep(8 * time.Second)
		if at := oldest(); !at.Equal(first.Spans[0].Snapshots[0].At) {
			t.Errorf("with the wrong clock, the oldest snapshot is of %v", at)
		}
		clock.set(0)
		time.Sleep(45 * time.Second)
		if age := time.Since(oldest()); age < 30*time.Second || age > 38*time.Second {
			t.Errorf("with the right clock, the oldest snapshot is %s old", age)
		}
	}, r.option(time.Hour), clock.option())
}

// A lease and a lock that were granted under a wrong clock keep their end over a switch and a restore, although their
// partitions have had no change since the correction.
func TestLeasesKeepTheirEndAfterACorrection(t *testing.T) {
	const lease = 30 * time.Second
	for _, off := range []time.Duration{-time.Hour, time.Hour} {
		runSites(t, func(t *testing.T, w *world) {
			ctx, clock, east, west := t.Context(), &wrongClock{}, w.site("east", 1), w.site("west", 1)
			clock.set(off)
			east.wall = clock.now
			g := east.start()
			records := recordsOf(t, g)
			start(t, g, schedule.Definition{Interval: 500 * time.Millisecond, Site: "east"})
			_, err := records.Write(ctx, record{"leased"}, grid.WithLease(lease))
			must(t, err)
			_, err = g.Lock(ctx, "l", grid.LockOptions{Lease: lease, Manual: true})
			must(t, err)
			end := time.Now().Add(lease)
			time.Sleep(time.Second)
			clock.set(0)
			west.standBy()
			time.Sleep(clockSettles)
			must(t, manage.Sites{Grid: g}.Switch(ctx, "west", time.Second))
			east.awaitPhase(seal.Replaced)
			head, err := w.Head(ctx)
			must(t, err)
			fork := head.Primary.Promotion.Fork.At
			for margin, want := range map[time.Duration]bool{-time.Second: true, time.Second: false} {
				if entries, _ := w.restored(t, fork, end.Sub(fork)+margin); entries["leased"] != want {
					t.Errorf("clock off by %s, restored %s from the end of the lease: %v", off, margin, entries)
				}
			}
			g = west.member(0)
			time.Sleep(time.Until(end) - 3*time.Second)
			for _, want := range []bool{true, false} {
				holders, err := g.LockHolders(ctx, "l")
				if must(t, err); recordKeys(t, g)["leased"] != want || len(holders) == 1 != want {
					t.Errorf("clock off by %s, %s before the end: the entries %v and the holders %v", off, time.Until(end), recordKeys(t, g), holders)
				}
				time.Sleep(6 * time.Second)
			}
		})
	}
}

// A lease keeps its end although the backup ends with a mark that is made at the moment of the clock's correction, or with the one
// that an idle grid makes for a small correction.
func TestLeasesKeepTheirEndRightAfterACorrection(t *testing.T) {
	const lease = 2 * time.Minute
	for _, off := range []time.Duration{-time.Hour, time.Hour, -20 * time.Second} {
		r, clock := newRig(t), &wrongClock{}
		var end, last time.Time
		clock.set(off)
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
			ctx, g := t.Context(), c.Member(0)
			_, err := recordsOf(t, g).Write(ctx, record{"leased"}, grid.WithLease(lease))
			must(t, err)
			end = time.Now().Add(lease)
			backups, _ := start(t, g, schedule.Definition{Interval: 500 * time.Millisecond})
			time.Sleep(time.Second + time.Millisecond) // between two rounds of the leader
			if clock.set(0); off.Abs() < time.Minute {
				time.Sleep(time.Second)
			} else {
				_, err = backups.Now(ctx, "b")
				must(t, err)
			}
			r.bucket.away.Store(true) // a clean stop would add a mark
		}, r.option(time.Hour), clock.option())
		r.bucket.away.Store(false)
		head, err := r.Head(t.Context())
		must(t, err)
		last = head.Spans.Open().Until
		for margin, want := range map[time.Duration]bool{-time.Second: true, time.Second: false} {
			if entries, _ := r.restored(t, last, end.Sub(last)+margin); entries["leased"] != want {
				t.Errorf("clock off by %s, restored %s from the end of the lease: %v", off, margin, entries)
			}
		}
	}
}
