package integration_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/internal/backups"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

var discard = slog.New(slog.DiscardHandler)

// twoSites starts the primary east with a backup, and the standby west.
func (w *world) twoSites(eastMembers, westMembers int, maxLag time.Duration) (east, west *testSite) {
	east, west = w.site("east", eastMembers), w.site("west", westMembers)
	g := east.start()
	write(w.t, g, "first", 1)
	start(w.t, g, schedule.Definition{Interval: 500 * time.Millisecond, Site: "east", MaxLag: maxLag})
	west.standBy()
	return east, west
}

func recordsOf(t *testing.T, g *grid.Grid) *grid.Space[record] {
	t.Helper()
	records, err := grid.OpenSpace[record](t.Context(), g, "records")
	must(t, err)
	return records
}

// recordKeys returns the keys of the space records.
func recordKeys(t *testing.T, g *grid.Grid) map[string]bool {
	t.Helper()
	keys := map[string]bool{}
	for e, err := range g.Query(t.Context(), "records", nil, grid.QueryOptions{AllowScan: true}) {
		must(t, err)
		keys[string(e.Key)] = true
	}
	return keys
}

// tryWrite makes one write, for a second at most.
func tryWrite(t *testing.T, records *grid.Space[record], key string) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := records.Write(ctx, record{key})
	return err
}

// load repeats a function with rising numbers, until stop has returned.
func load(t *testing.T, pause time.Duration, do func(i int)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; backoff.Pause(ctx, pause); i++ {
			do(i)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func wantConflict(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, grid.ErrConflict) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a conflict with %q", err, text)
	}
}

func (s *testSite) awaitPhase(phase seal.Phase) {
	s.t.Helper()
	s.await(fmt.Sprintf("%s is in the phase %q", s.name, phase), func() bool {
		for i := range s.members {
			if g := s.members[i].Load(); g != nil && seal.ParseSite(g.Router().State().Backups()).Seal.Phase != phase {
				return false
			}
		}
		return true
	})
}

// Switches there and back lose no acknowledged transaction and double none, one client goes on throughout, and a sink gets each
// change once without a resync. Versions keep rising although the second site's clock is behind.
func TestASwitchLosesNothing(t *testing.T) {
	for name, options := range map[string][]gridtest.Option{"one group": nil, "group per member": {groupstest.PerMember}} {
		t.Run(name, func(t *testing.T) {
			j, kind := newChangeCounter(false)
			runSites(t, func(t *testing.T, w *world) { switchThereAndBack(t, w, j) }, append(options, kind)...)
		})
	}
}

func switchThereAndBack(t *testing.T, w *world, j *changeCounter) {
	east, west := w.site("east", 3), w.site("west", 2)
	west.wall = func() time.Time { return time.Now().Add(-10 * time.Minute) }
	east.start()
	ctx, g := t.Context(), w.dial(west, east)
	must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "j", Kind: "journal", Required: true}))
	start(t, g, schedule.Definition{Interval: 5 * time.Second, Site: "east"})
	records, list := recordsOf(t, g), grid.ListOf[int](g, grid.DefaultSpace, "list")
	var acknowledged, unknown []int
	var count atomic.Int64
	stop := load(t, 150*time.Millisecond, func(i int) {
		switch err := g.Transact(ctx, func(tx *grid.Tx) error {
			_, err := list.In(tx).Push(ctx, i)
			return errors.Join(err, records.In(tx).Write(record{fmt.Sprint("a", i)}), records.In(tx).Write(record{fmt.Sprint("b", i)}))
		}); {
		case err == nil:
			acknowledged = append(acknowledged, i)
			count.Add(1)
		case errors.Is(err, grid.ErrIndeterminate):
			unknown = append(unknown, i)
		}
	})
	var version space.Seq
	for _, sites := range [][2]*testSite{{east, west}, {west, east}, {east, west}} {
		from, to := sites[0], sites[1]
		to.standBy()
		must(t, manage.Sites{Grid: w.dial(from)}.Switch(ctx, to.name, time.Second))
		before := count.Load()
		w.await("the client continues", func() bool { return count.Load() > before+2 })
		w.await("the old site is released", func() bool {
			head, err := w.Head(ctx)
			must(t, err)
			released, err := w.TailNoted(ctx, head.Primary.Promotion.Tail(), repo.TailReleased)
			return err == nil && released && head.Begun()
		})
		from.stop()
		next, err := records.Write(ctx, record{"after a switch"})
		if must(t, err); next < version+1<<32 {
			t.Errorf("version %d follows %d", next, version)
		}
		version = next
		must(t, manage.AwaitCatchUp(ctx, g, "j"))
	}
	stop()
	must(t, g.FlushSink(ctx, "j"))
	keys := recordKeys(t, g)
	for _, i := range acknowledged {
		if a, b := fmt.Sprint("a", i), fmt.Sprint("b", i); !keys[a] || !keys[b] || j.changes[a] != 1 || j.changes[b] != 1 {
			t.Errorf("transaction %d: in the grid %v and %v, in the sink %d and %d times", i, keys[a], keys[b], j.changes[a], j.changes[b])
		}
	}
	applied := len(acknowledged) + len(slices.DeleteFunc(unknown, func(i int) bool { return !keys[fmt.Sprint("a", i)] }))
	if n, err := list.Len(ctx); err != nil || n != applied || len(keys) != 2*applied+1 || j.resyncs > 0 {
		t.Errorf("%d transactions have left %d elements, %d keys and %d resyncs: %v", applied, n, len(keys), j.resyncs, err)
	}
}

// A switch goes on without its command, and with another host. If a member stays away, it is given up, and the site serves.
func TestASwitchOutlivesItsCommandAndHost(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, _ := w.twoSites(3, 1, 0)
		g := w.dial(east)
		records := recordsOf(t, g)
		all, err := manage.Backups{Grid: g}.Status(t.Context())
		must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		east.running.Go(func() { _ = manage.Sites{Grid: g}.Switch(ctx, "west", 0) })
		east.awaitPhase(seal.Switching)
		cancel()
		east.kill(int(all[0].Host[len("east")] - '0'))
		if err := tryWrite(t, records, "sealed"); !errors.Is(err, grid.ErrUnavailable) {
			t.Errorf("a write during the switch: %v", err)
		}
		wantConflict(t, manage.Sites{Grid: g}.Switch(t.Context(), "west", 0), "given up: not every member was sealed")
		must(t, tryWrite(t, records, "unsealed"))
		wantConflict(t, manage.Sites{Grid: g}.Switch(t.Context(), "west", 0), "needs all members")
		if s := w.status(); s.Primary != "east" {
			t.Errorf("the sites: %+v", s)
		}
	})
}

// A switch is completed after all members of the primary have restarted in its midst.
func TestASwitchOutlivesARestart(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(2, 1, 0)
		g := w.dial(east, west)
		write(t, g, "last", 1)
		switched := make(chan error, 1)
		go func() { switched <- manage.Sites{Grid: g}.Switch(t.Context(), "west", 0) }()
		east.awaitPhase(seal.Switching)
		east.link.away.Store(true)
		east.stop()
		east.link.away.Store(false)
		east.start()
		if must(t, <-switched); !recordKeys(t, g)["last0"] || w.status().Primary != "west" {
			t.Errorf("the sites: %+v", w.status())
		}
	})
}

// Of two promotions that have read the same head, one takes effect, and only its site starts.
func TestTwoPromotionsAtOnce(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(1, 1, 0)
		north := w.site("north", 1)
		north.standBy()
		west.link.onPut.Store(new(func(put func() error) error {
			_, err := north.repository.Promote(t.Context(), "north", 1)
			return errors.Join(err, put())
		}))
		_, err := west.repository.Promote(t.Context(), "west", 1)
		if replaced, ok := errors.AsType[*repo.ReplacedError](err); !ok || replaced.By.Site != "north" {
			t.Errorf("the second promotion: %v", err)
		}
		write(t, north.member(0), "k", 1)
		east.awaitPhase(seal.Replaced)
		w.await("west follows north", func() bool {
			s := w.status().Find("west")
			return s.Generation == 2 && s.Problem() == ""
		})
		if west.members[0].Load() != nil {
			t.Error("west has started")
		}
	})
}

// The put of a promotion may take effect long after it has failed. The site unseals only once that is ruled out.
func TestALatePromotionLeavesOnePrimary(t *testing.T) {
	for _, winner := range []string{"east", "west"} {
		runSites(t, func(t *testing.T, w *world) {
			east, _ := w.twoSites(1, 1, 0)
			g := east.member(0)
			sites, records := manage.Sites{Grid: g}, recordsOf(t, g)
			var stopped atomic.Int32
			late := make(chan func() error, 1)
			east.link.onPut.Store(new(func(put func() error) error {
				if g.Node().Monitor().Seal.State().Step < seal.Stopped || stopped.Add(1) != 2 { // the first is the last mark
					return put()
				}
				east.link.away.Store(true)
				late <- put
				return context.DeadlineExceeded
			}))
			east.running.Go(func() { _ = sites.Switch(t.Context(), "west", 0) })
			put := <-late
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := sites.Resume(ctx, false); err == nil || !errors.Is(tryWrite(t, records, "k"), seal.ErrSealed) {
				t.Errorf("the site serves without its storage: %v", err)
			}
			if winner == "west" {
				must(t, put())
				east.link.away.Store(false)
				east.awaitPhase(seal.Replaced)
			} else {
				east.link.away.Store(false)
				east.awaitPhase("")
				_ = put()
			}
			if err := tryWrite(t, records, "k"); w.status().Primary != winner || (err == nil) != (winner == "east") {
				t.Errorf("%s should be the primary: %+v, and a write at east: %v", winner, w.status(), err)
			}
		})
	}
}

// With a MaxLag, a primary that is cut off acknowledges nothing once that has passed, not even what it had admitted. The promoted
// site waits as long, and has every write from before the time that was shown.
func TestMaxLagKeepsTwoSitesApart(t *testing.T) {
	for _, members := range []int{1, 3} {
		runSites(t, func(t *testing.T, w *world) {
			east, west := w.twoSites(members, 1, 8*time.Second)
			g := east.member(0)
			records, acknowledged := recordsOf(t, g), map[string]time.Time{}
			for i := 1; i < members; i++ {
				w.network.Delay("east0", east.memberName(i), 40*time.Millisecond)
			}
			var last time.Time
			stop := load(t, 10*time.Millisecond*time.Duration(1+10/members/members), func(i int) {
				if key := fmt.Sprint("k", i); tryWrite(t, records, key) == nil {
					acknowledged[key], last = time.Now(), time.Now()
					if _, err := g.Node().Hello(t.Context(), 1); err == nil && g.Node().Monitor().Seal.State().Refusal(seal.Settle) != nil {
						t.Errorf("%s was acknowledged by a sealed leader", key)
					}
				}
			})
			time.Sleep(2 * time.Second)
			east.link.away.Store(true)
			head, err := w.Promote(t.Context(), "west", 1)
			must(t, err)
			write(t, west.member(0), "new", 1)
			first := time.Now()
			time.Sleep(2 * time.Second)
			if stop(); !last.Before(first) || !last.After(head.Primary.Until) {
				t.Errorf("east has acknowledged until %v, and west since %v", last, first)
			}
			keys := recordKeys(t, west.member(0))
			for key, at := range acknowledged {
				if at.Before(head.Primary.Promotion.Until) && !keys[key] {
					t.Errorf("%s is lost", key)
				}
			}
		})
	}
}

// After a restart of all members, a site serves only when it has read the backup, or is forced to. One member alone needs no storage.
func TestARestartedSiteReadsTheBackupFirst(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(2, 1, 0)
		east.link.away.Store(true)
		restart := func() (manage.Sites, *grid.Space[record]) {
			east.stop()
			g := east.start()
			records := recordsOf(t, g) // it exists, so this changes nothing
			if _, err := records.Read(t.Context(), "first0"); !errors.Is(err, seal.ErrSealed) {
				t.Errorf("a read after the restart: %v", err)
			}
			return manage.Sites{Grid: g}, records
		}
		sites, records := restart()
		wantConflict(t, sites.Resume(t.Context(), false), "has not read its backup")
		must(t, sites.Resume(t.Context(), true))
		must(t, tryWrite(t, records, "forced"))

		seeds := []string{east.member(0).Node().GossipAddr()}
		must(t, east.members[1].Swap(nil).Close())
		must(t, east.open(t.Context(), 1, seeds))
		_, err := recordsOf(t, east.member(1)).Write(t.Context(), record{"one member"})
		must(t, err)

		_, err = w.Promote(t.Context(), "west", 1)
		must(t, err)
		west.member(0)
		sites, _ = restart()
		east.link.away.Store(false)
		east.awaitPhase(seal.Replaced)
		wantConflict(t, sites.Resume(t.Context(), true), "replaced by site west")
	})
}

// A replaced site serves nothing but snapshots, and is released only once its tail is saved. Clients that are connected to it, even
// by nothing but a watch or a view, move to the primary, and new ones begin there.
func TestAReplacedSite(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(1, 1, 0)
		ctx, old := t.Context(), east.member(0)
		both := w.dial(east, west)
		records, client := recordsOf(t, old), recordsOf(t, both)
		var watched atomic.Bool
		watcher, err := w.dial(east, west).Watch(ctx, "records", grid.WatchOptions{})
		must(t, err)
		pending, err := grid.OpenEventual[record](ctx, w.dial(east, west), "eventual")
		must(t, err)
		time.Sleep(time.Second)
		east.running.Go(func() {
			for e, err := range watcher.Events(ctx) {
				if err != nil || string(e.Entry.Key) == "moved" {
					watched.Store(err == nil)
					return
				}
			}
		})
		east.link.away.Store(true)
		must(t, tryWrite(t, records, "tail"))
		_, err = grid.OpenSpace[record](ctx, both, "at-east") // the client must survive that its ID is unknown at west
		must(t, err)
		head, err := w.Promote(ctx, "west", 1)
		must(t, err)
		west.member(0)
		east.link.away.Store(false)
		east.awaitPhase(seal.Replaced)

		_, errRead := records.Read(ctx, "tail")
		_, errSpace := grid.OpenSpace[record](ctx, old, "another")
		for _, err := range []error{tryWrite(t, records, "late"), errRead, errSpace} {
			if !errors.Is(err, grid.ErrUnavailable) || !strings.Contains(err.Error(), "site west is the primary") {
				t.Errorf("a request at the old site: %v", err)
			}
		}
		var whole strings.Builder
		if must(t, w.dial(east).Backup(ctx, &whole)); !strings.Contains(whole.String(), "tail") {
			t.Error("a snapshot lacks the tail")
		}
		_, err = grid.OpenSpace[record](ctx, west.member(0), "at-west")
		must(t, err)
		_, err = client.Write(ctx, record{"moved"})
		must(t, err)
		w.await("the watch moves", watched.Load)
		must(t, errors.Join(pending.Write(ctx, record{"k"}), pending.Sync(ctx)))
		if s := seal.ParseSite(w.dial(east, west).Router().State().Backups()); s.Name != "west" {
			t.Errorf("a new client is at %+v", s)
		}

		sites, tail := manage.Sites{Grid: old}, head.Primary.Promotion.Tail()
		wantConflict(t, sites.Rejoin(ctx, false), "site tail")
		wantConflict(t, manage.Sites{Grid: west.member(0)}.Rejoin(ctx, true), "knows of no other primary")
		time.Sleep(time.Minute)
		for _, saved := range []bool{false, true} {
			if released, err := w.TailNoted(ctx, tail, repo.TailReleased); err != nil || released != saved {
				t.Errorf("with the tail saved: %v, released: %v, %v", saved, released, err)
			}
			must(t, w.NoteTail(ctx, tail, repo.TailSaved))
			must(t, sites.Rejoin(ctx, false))
		}
	})
}

// A switch hands out no more jobs and waits for the running one. It commits the pending writes to eventual spaces.
func TestASwitchDrains(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(2, 1, 0)
		ctx, g := t.Context(), east.member(1)
		dead, err := g.CreateSpace(ctx, space.Definition{Name: "dead", Key: "id"})
		must(t, err)
		_, err = g.CreateSpace(ctx, space.Definition{Name: "jobs", Key: "id", MaxAttempts: 3, DeadLetter: dead.ID})
		must(t, err)
		jobs, err := grid.OpenSpace[record](ctx, g, "jobs")
		must(t, err)
		eventual, err := grid.OpenEventual[record](ctx, g, "eventual")
		must(t, err)
		must(t, errors.Join(tryWrite(t, jobs, "running"), tryWrite(t, jobs, "waiting")))
		claim, err := jobs.Claim(ctx, "running", grid.ClaimOptions{Lease: time.Hour})
		must(t, err)
		var written []string
		stop := load(t, 100*time.Millisecond, func(i int) {
			if key := fmt.Sprint("e", i); eventual.Write(ctx, record{key}) == nil {
				written = append(written, key)
			}
		})
		east.running.Go(func() { _ = manage.Sites{Grid: g}.Switch(ctx, "west", time.Hour) })
		east.awaitPhase(seal.Draining)
		short, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if _, err := jobs.Claim(short, "waiting", grid.ClaimOptions{Lease: time.Hour}); err == nil {
			t.Error("a job was handed out")
		}
		must(t, claim.Ack(ctx))
		east.awaitPhase(seal.Replaced)
		time.Sleep(time.Second)
		stop()
		for name, want := range map[string]int{"jobs": 1, "eventual": len(written)} {
			got := 0
			for _, err := range west.member(0).Query(ctx, name, nil, grid.QueryOptions{AllowScan: true}) {
				must(t, err)
				got++
			}
			if got != want {
				t.Errorf("%d entries in %s, want %d", got, name, want)
			}
		}
	})
}

// Storage that is away, a standby that has stopped and a damaged object each raise the alarm within 30 seconds. The lag that is
// reported meanwhile is never below the age of a write that the standby lacks.
func TestTroubleRaisesTheAlarm(t *testing.T) {
	for name, begin := range map[string]func(w *world, east, west *testSite){
		"storage":  func(_ *world, east, _ *testSite) { east.link.away.Store(true) },
		"follower": func(_ *world, _, west *testSite) { west.stop() },
		"damage": func(w *world, east, _ *testSite) {
			east.link.onPut.Store(new(func(put func() error) error {
				east.link.onPut.Store(nil)
				before := w.objects()
				return errors.Join(put(), w.bucket.do(func() error {
					for name, b := range w.bucket.objects {
						if before[name] == nil && strings.HasPrefix(name, "log/") {
							b[len(b)/2]++
						}
					}
					return nil
				}))
			}))
		},
	} {
		runSites(t, func(t *testing.T, w *world) {
			east, west := w.twoSites(1, 1, 0)
			g := east.member(0)
			time.Sleep(5 * time.Second) // for the host to read a report
			begin(w, east, west)
			write(t, g, "missed", 1)
			began := time.Now()
			w.await("the alarm for the "+name, func() bool {
				time.Sleep(overview.Fresh)
				missed := time.Since(began)
				v, err := g.Node().Monitor().View(t.Context())
				must(t, err)
				if lag := v.Site.Standbys[0].AppliedLagSeconds; lag != nil && *lag < missed.Seconds() || missed > 30*time.Second {
					t.Fatalf("%s: after %v: %+v", name, missed, v.Site)
				}
				return slices.ContainsFunc(v.Alarms, func(a overview.Alarm) bool { return a.Name == "standby-behind" })
			})
		})
	}
}

// A standby of an older release is no target for a switch, and holds back a level that it lacks.
func TestAnOlderStandby(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, _ := w.twoSites(1, 1, 0)
		ctx, g := t.Context(), east.member(0)
		m := backups.Start(backups.Config{Node: g.Node(), Open: func(string) (*repo.Repository, error) { return w.Repository, nil }, Wall: time.Now, Logger: discard})
		defer m.Close()
		must(t, m.CheckLevel(ctx, space.NewestLevel))
		must(t, w.Report(ctx, &repo.Progress{Site: "north", Member: "n", At: time.Now(), Applied: time.Now(), Expect: 1, Level: space.NewestLevel - 1}))
		wantConflict(t, manage.Sites{Grid: g}.Switch(ctx, "north", 0), "start it with the newer release")
		if err := m.CheckLevel(ctx, space.NewestLevel); !strings.Contains(fmt.Sprint(err), "standby site north knows levels up to") {
			t.Errorf("the level: %v", err)
		}
		if blocks := w.status().BlocksPromotion("north"); len(blocks) != 1 {
			t.Errorf("its promotion is blocked by %q", blocks)
		}
	})
}
