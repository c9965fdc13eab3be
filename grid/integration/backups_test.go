package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// memoryBucket is a repo.Bucket for simulated time, which can be away.
type memoryBucket struct {
	away    atomic.Bool
	mu      sync.Mutex
	objects map[string][]byte
}

func (b *memoryBucket) do(fn func() error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.away.Load() {
		return errors.New("the bucket is away")
	}
	return fn()
}

func (b *memoryBucket) Put(_ context.Context, name string, data []byte) error {
	return b.do(func() error {
		if b.objects[name] != nil {
			return fs.ErrExist
		}
		b.objects[name] = data
		return nil
	})
}

func (b *memoryBucket) Get(_ context.Context, name string) (data []byte, err error) {
	err = b.do(func() error {
		if data = b.objects[name]; data == nil {
			return fs.ErrNotExist
		}
		return nil
	})
	return data, err
}

func (b *memoryBucket) List(_ context.Context, dir string) (names []string, err error) {
	err = b.do(func() error {
		for name := range b.objects {
			if rest, ok := strings.CutPrefix(name, dir+"/"); ok {
				names = append(names, strings.Split(rest, "/")[0])
			}
		}
		return nil
	})
	return slices.Compact(slices.Sorted(slices.Values(names))), err
}

func (b *memoryBucket) Delete(_ context.Context, name string) error {
	return b.do(func() error {
		delete(b.objects, name)
		return nil
	})
}

// rig is an encrypted repository, and what members need to write to it.
type rig struct {
	*repo.Repository
	bucket *memoryBucket
}

func newRig(t *testing.T) rig {
	b := &memoryBucket{objects: map[string][]byte{}}
	r, err := repo.New("memory", b, []byte(strings.Repeat("k", 32)))
	must(t, err)
	return rig{r, b}
}

func (r rig) option(retention time.Duration) gridtest.Option {
	return gridtest.WithConfig(func(c *grid.Config) {
		c.Partitions, schedule.HooksIn(&c.Backups).Open = 6, func(string) (*repo.Repository, error) { return r.Repository, nil }
		c.Tune = func(n *cluster.NodeConfig) { n.Retention = retention }
	})
}

// start adds a backup and waits for its first snapshot.
func start(t *testing.T, g *grid.Grid, def schedule.Definition) (manage.Backups, *schedule.Status) {
	b := manage.Backups{Grid: g}
	def.Name, def.To = "b", "memory"
	must(t, b.Add(t.Context(), def))
	s, err := b.Now(t.Context(), "b")
	must(t, err)
	return b, s
}

// restored restores a time, so much later. It returns the keys whose leases have not ended, and the number of
// elements.
func (r rig) restored(t *testing.T, at time.Time, later time.Duration) (entries map[string]bool, elements int) {
	s, err := store.Open(store.Config{Dir: "store", FS: vfs.NewMem(), MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
	must(t, err)
	defer s.Close()
	_, err = r.Restore(t.Context(), s, repo.RestoreOptions{To: at.Format(time.RFC3339Nano), Now: func() time.Time { return at.Add(later) }})
	must(t, err)
	n, err := s.Snapshot()
	must(t, err)
	defer n.Close()
	entries = map[string]bool{}
	must(t, n.Marks(func(p space.PartitionID, m store.Mark) error {
		spaces, err := n.Spaces(p, 0)
		for i := range spaces {
			must(t, n.Browse(t.Context(), p, 0, spaces[i].Definition.ID, nil, func(key []byte, row *store.Row) bool {
				if row.Deadline == space.Never || row.Deadline > m.Clock {
					entries[string(key)] = true
				}
				return true
			}))
		}
		return errors.Join(err, n.ScanElements(t.Context(), p, 0, func(*store.Element) error {
			elements++
			return nil
		}))
	}))
	return entries, elements
}

type record struct {
	ID string `grid:"id,key"`
}

// transfer is a single write, and then a transaction that writes two entries and pushes to a list.
type transfer struct{ begun, acknowledged time.Time }

// Transactions run across partitions while the backup's host, a leader, is killed and the bucket is away. The
// backup keeps one span. A restore to any time has whole transactions, among them those acknowledged before
// that time, and none that began after it.
func TestRestoreToAnyTime(t *testing.T) {
	t.Run("default groups", func(t *testing.T) { restoreToAnyTime(t) })
	t.Run("group per member", func(t *testing.T) { restoreToAnyTime(t, groupstest.PerMember) })
}

func restoreToAnyTime(t *testing.T, options ...gridtest.Option) {
	r := newRig(t)
	var transfers []transfer
	var span repo.Span
	var killed time.Time
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		records, err := grid.OpenSpace[record](ctx, g, "records")
		must(t, err)
		list := grid.ListOf[int](g, grid.DefaultSpace, "list")
		run := func(count int) {
			for range count {
				id, x := strconv.Itoa(len(transfers)), transfer{begun: time.Now()}
				_, err := records.Write(ctx, record{"single" + id})
				if err == nil && g.Transact(ctx, func(tx *grid.Tx) error {
					_, err := list.In(tx).Push(ctx, 1)
					return errors.Join(err, records.In(tx).Write(record{"a" + id}), records.In(tx).Write(record{"b" + id}))
				}) == nil {
					x.acknowledged = time.Now()
				}
				transfers = append(transfers, x)
				time.Sleep(200 * time.Millisecond)
			}
		}
		run(3)
		backups, status := start(t, g, schedule.Definition{Interval: 2 * time.Second, Every: 6 * time.Second, Keep: time.Minute})
		run(8)
		killed = time.Now()
		c.Kill(int(status.Host[1] - '1'))
		run(10)
		r.bucket.away.Store(true)
		before := len(transfers)
		run(15)
		if slices.ContainsFunc(transfers[before:], func(x transfer) bool { return x.acknowledged.Sub(x.begun).Abs() > time.Second }) {
			t.Error("a write has waited for the bucket")
		}
		r.bucket.away.Store(false)
		status, err = backups.Now(ctx, "b")
		must(t, err)
		if span = status.Spans[0]; len(status.Spans) != 1 {
			t.Fatalf("spans: %+v", status.Spans)
		}
	}, append(options, r.option(time.Hour))...)

	from := span.Snapshots[0].At
	times, draw := []time.Time{from, killed.Add(-100 * time.Millisecond), span.Until}, rand.New(rand.NewPCG(1, 2))
	for range 10 {
		times = append(times, from.Add(time.Duration(draw.Int64N(int64(span.Until.Sub(from))))))
	}
	for _, at := range times {
		entries, elements := r.restored(t, at, 0)
		for i, x := range transfers {
			a, b := entries["a"+strconv.Itoa(i)], entries["b"+strconv.Itoa(i)]
			single := entries["single"+strconv.Itoa(i)]
			const slack = 10 * time.Millisecond
			early, late := !x.acknowledged.IsZero() && x.acknowledged.Before(at.Add(-slack)), x.begun.After(at.Add(slack))
			if a != b || late && (a || single) || early && (!a || !single) {
				t.Errorf("at %v: transfer %d, %+v, has the single write %v and the parts %v and %v", at, i, x, single, a, b)
			}
			if a {
				elements--
			}
		}
		if elements != 0 {
			t.Errorf("at %v: the list is off by %d", at, elements)
		}
	}
	r.checkDamage(t)
}

// checkDamage changes or removes each object that a restore needs. Verify must name it.
func (r rig) checkDamage(t *testing.T) {
	head, err := r.Head(t.Context())
	must(t, err)
	report, err := r.Verify(t.Context())
	if must(t, err); len(report.Damage) > 0 {
		t.Fatal(report.Damage)
	}
	logName := func(n uint64) string { return fmt.Sprintf("log/000000000/%03d", n) }
	first := head.Spans[0].Snapshots[0].Log
	for _, name := range []string{logName(first), logName(head.Spans[0].Last - 1), fmt.Sprintf("snapshots/%012d/000000", first), fmt.Sprintf("snapshots/%012d/000001", first)} {
		sound := r.bucket.objects[name]
		changed := slices.Clone(sound)
		changed[len(changed)/2]++
		for _, r.bucket.objects[name] = range [][]byte{changed, nil} {
			if report, err := r.Verify(t.Context()); err != nil || len(report.Damage) != 1 || !strings.Contains(report.Damage[0].Error(), name) {
				t.Errorf("%s: %+v, %v", name, report, err)
			}
		}
		r.bucket.objects[name] = sound
	}
}

// A bucket that is away for longer than the changelogs reach ends the span and raises the alarm, and a new
// snapshot follows by itself. Pruning then deletes the old span and nothing that the new one needs. A lease
// keeps its end over a restore.
func TestGapAndPruning(t *testing.T) {
	r := newRig(t)
	var until time.Time
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		records, err := grid.OpenSpace[record](ctx, g, "records")
		must(t, err)
		backups, _ := start(t, g, schedule.Definition{Interval: time.Second, Keep: 50 * time.Second})
		awaitAlarm := func(says string) {
			c.Await("the alarm says "+says, func() bool {
				time.Sleep(time.Second)
				v, err := g.Node().Monitor().View(ctx)
				must(t, err)
				for _, a := range v.Alarms {
					if a.Name == "backup-old" {
						return says != "" && strings.Contains(a.Says, says)
					}
				}
				return says == ""
			})
		}
		r.bucket.away.Store(true)
		_, err = records.Write(ctx, record{"in the gap"}, grid.WithLease(time.Hour))
		must(t, err)
		awaitAlarm("the bucket is away")
		r.bucket.away.Store(false)
		awaitAlarm("changes were trimmed")
		c.Await("there are two spans", func() bool {
			all, err := backups.Status(ctx)
			return err == nil && len(all[0].Spans) == 2
		})
		old := slices.Collect(maps.Keys(r.objects()))
		time.Sleep(20 * time.Second)
		status, err := backups.Now(ctx, "b")
		must(t, err)
		awaitAlarm("")
		first := slices.Min(old)
		c.Await("old objects are deleted", func() bool { return r.objects()[first] == nil })
		if until = status.Spans[0].Snapshots[0].At; len(status.Spans) != 1 {
			t.Errorf("spans: %+v", status.Spans)
		}
		must(t, backups.Pause(ctx, "b"))
		awaitAlarm("is paused")
	}, r.option(5*time.Second))
	report, err := r.Verify(t.Context())
	if must(t, err); len(report.Damage) > 0 || report.Objects != uint64(len(r.bucket.objects)) {
		t.Errorf("%+v, of %q", report, slices.Sorted(maps.Keys(r.bucket.objects)))
	}
	for later, want := range map[time.Duration]bool{55 * time.Minute: true, time.Hour: false} {
		if entries, _ := r.restored(t, until, later); entries["in the gap"] != want {
			t.Errorf("restored %s later, the new span begins with %v", later, entries)
		}
	}
}

func (r rig) objects() map[string][]byte {
	r.bucket.mu.Lock()
	defer r.bucket.mu.Unlock()
	return maps.Clone(r.bucket.objects)
}

// A writer whose number another cluster has taken overwrites nothing. It reports that cluster, and continues
// only when it is told to take over.
func TestAnotherWriter(t *testing.T) {
	r := newRig(t)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		backups, _ := start(t, g, schedule.Definition{})
		time.Sleep(time.Second)
		head, err := r.Head(ctx)
		must(t, err)
		must(t, r.Append(head, "other", head.Term).End(ctx, "taken over", nil))
		if _, err := backups.Now(ctx, "b"); !strings.Contains(fmt.Sprint(err), "another cluster, other") {
			t.Errorf("a snapshot after the other's put: %v", err)
		}
		if now, err := r.Head(ctx); err != nil || now.Cluster != "other" {
			t.Errorf("the head is of %q: %v", now.Cluster, err)
		}
		if err := backups.Resume(ctx, "b", false); !strings.Contains(fmt.Sprint(err), "--take-over") {
			t.Errorf("resume: %v", err)
		}
		must(t, backups.Resume(ctx, "b", true))
		if status, err := backups.Now(ctx, "b"); err != nil || len(status.Spans) != 2 {
			t.Errorf("after taking over: %+v, %v", status, err)
		}
	}, r.option(time.Hour))
}
