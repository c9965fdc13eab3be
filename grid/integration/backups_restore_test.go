package integration_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	stamps "github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// runDurable is gridtest.Run for members with data directories, which are in memory.
func runDurable(t *testing.T, count int, body func(t *testing.T, members []*grid.Grid), options ...gridtest.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network, gossip := wire.NewNetwork(), cluster.NewMemNet(1)
		defer time.Sleep(5 * time.Second) // for gossip to end
		var members []*grid.Grid
		var seeds []string
		for i := range count {
			name, disk := "m"+strconv.Itoa(i+1), vfs.NewMem()
			c := grid.Config{Name: name, Listen: name + ":1", Dir: "data", Expect: count, Join: slices.Clone(seeds)}
			for _, o := range options {
				o(&c)
			}
			transport := gossip.Transport(name)
			seeds = append(seeds, transport.Addr())
			c.Tune = func(n *cluster.NodeConfig) {
				n.Network = cluster.Network{Listen: network.Listen, Dial: network.Dialer(name), Gossip: transport}
				n.Logs.FS, n.Snapshots.FS, n.Logs.MemTableBytes = disk, disk, 1<<20
			}
			g, err := grid.Open(t.Context(), c)
			must(t, err)
			defer g.Close()
			members = append(members, g)
		}
		for _, g := range members {
			must(t, g.Ready(t.Context()))
		}
		body(t, members)
	})
}

// restoring has members restore a time, or the latest if that is nil or zero.
func (r rig) restoring(at *time.Time) gridtest.Option {
	return gridtest.WithConfig(func(c *grid.Config) {
		schedule.HooksIn(&c.Backups).Restore = func(ctx context.Context, s *store.Store) error {
			var o repo.RestoreOptions
			if at != nil && !at.IsZero() {
				o.To = at.Format(time.RFC3339Nano)
			}
			_, err := r.Restore(ctx, s, o)
			return err
		}
	})
}

func write(t *testing.T, g *grid.Grid, prefix string, count int) {
	t.Helper()
	records, err := grid.OpenSpace[record](t.Context(), g, "records")
	must(t, err)
	for i := range count {
		_, err := records.Write(t.Context(), record{prefix + strconv.Itoa(i)})
		must(t, err)
	}
}

// logLines collects warnings.
type logLines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logLines) option() gridtest.Option {
	return gridtest.WithConfig(func(c *grid.Config) {
		c.Logger = slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
}

// Members that stop in order, together or one by one, leave every write in the backup, or warn that they have not.
func TestACleanStopCompletesTheBackup(t *testing.T) {
	for _, tc := range []struct {
		members        int
		together, away bool
	}{{members: 1}, {members: 3}, {members: 3, together: true}, {members: 4, together: true}, {members: 1, away: true}} {
		r, log := newRig(t), &logLines{}
		runDurable(t, tc.members, func(t *testing.T, members []*grid.Grid) {
			start(t, members[0], schedule.Definition{Interval: time.Minute})
			time.Sleep(time.Second)
			write(t, members[0], "k", 20)
			r.bucket.away.Store(tc.away)
			var stopping sync.WaitGroup
			for _, g := range members {
				if stopping.Go(func() { _ = g.Close() }); !tc.together {
					stopping.Wait()
				}
			}
			stopping.Wait()
		}, r.option(time.Hour), log.option())
		r.bucket.away.Store(false)
		head, err := r.Head(t.Context())
		must(t, err)
		entries, _ := r.restored(t, head.Spans[0].Until, 0)
		if warned := strings.Contains(log.text.String(), "may lack the last writes"); entries["k19"] == tc.away || warned != tc.away {
			t.Errorf("%+v: %d entries are restored, and the log has %s", tc, len(entries), &log.text)
		}
	}
}

// Whatever objects are deleted, the host soon reports only times that can be restored, raises the alarm, and makes the
// present restorable again. It deletes nothing of what is left.
func TestDeletedObjectsAreNoticed(t *testing.T) {
	for prefix, spans := range map[string]int{"": 1, "snapshots/": 1, "log/000000000/006": 2} {
		r := newRig(t)
		var catalog repo.Catalog
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
			g := c.Member(0)
			backups, _ := start(t, g, schedule.Definition{Interval: time.Second})
			work := func(seconds int) {
				for range seconds {
					write(t, g, "k", 1)
					time.Sleep(time.Second)
				}
			}
			work(8)
			must(t, r.bucket.do(func() error {
				maps.DeleteFunc(r.bucket.objects, func(name string, _ []byte) bool { return strings.HasPrefix(name, prefix) })
				return nil
			}))
			left := r.objects()
			work(15)
			all, err := backups.Status(t.Context())
			must(t, err)
			if catalog = all[0].Spans; len(catalog) != spans || time.Since(catalog[spans-1].Until) > 2*time.Second {
				t.Errorf("without %q: %+v", prefix, all[0])
			}
			c.Await("the alarm", func() bool {
				time.Sleep(time.Second)
				v, err := g.Node().Monitor().View(t.Context())
				return err == nil && strings.Contains(fmt.Sprint(v.Alarms), "has lost objects")
			})
			for name := range left {
				if r.objects()[name] == nil {
					t.Errorf("without %q: %s was deleted", prefix, name)
				}
			}
		}, r.option(time.Hour))
		for _, span := range catalog {
			r.restored(t, span.Snapshots[0].At, 0)
			r.restored(t, span.Until, 0)
		}
		if report, err := r.Verify(t.Context()); err != nil || len(report.Damage) > 0 {
			t.Errorf("without %q: %+v, %v", prefix, report, err)
		}
	}
}

// changeCounter is a sink that counts the changes of each key, and its resyncs.
type changeCounter struct {
	*sinktest.Memory

	mu      sync.Mutex
	changes map[string]int
	resyncs int
}

func (j *changeCounter) Apply(ctx context.Context, b *datapump.Batch) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var fresh []string
	for i := range b.Sections {
		_, at := j.Read(b.Sections[i].Partition)
		for _, c := range b.Sections[i].Changes {
			if c.Seq > at.Seq && len(c.Key) > 0 {
				fresh = append(fresh, string(c.Key))
			}
		}
	}
	if err := j.Memory.Apply(ctx, b); err != nil {
		return err
	}
	for _, key := range fresh {
		j.changes[key]++
	}
	return nil
}

func (j *changeCounter) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.resyncs++
	return j.Memory.BeginResync(ctx, to)
}

func newChangeCounter(hosted bool) (*changeCounter, gridtest.Option) {
	j := &changeCounter{Memory: sinktest.NewMemory(), changes: map[string]int{}}
	return j, gridtest.WithConfig(func(c *grid.Config) {
		c.Sinks = map[string]grid.SinkKind{"journal": {
			EveryChange: true, Hosted: hosted, Open: func(context.Context, grid.SinkSettings) (datapump.Sink, error) { return j, nil },
		}}
	})
}

func resume(t *testing.T, g *grid.Grid) error {
	must(t, g.AlterSink(t.Context(), "j", grid.SinkAlteration{Paused: new(false)}))
	return manage.AwaitCatchUp(t.Context(), g, "j")
}

// transact runs transactions of two keys from some goroutines, and returns a time in the midst of them.
func transact(t *testing.T, g *grid.Grid) time.Time {
	records, err := grid.OpenSpace[record](t.Context(), g, "records")
	must(t, err)
	began := time.Now()
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for i := range 10 {
				if err := g.Transact(t.Context(), func(tx *grid.Tx) error {
					return errors.Join(records.In(tx).Write(record{fmt.Sprint("a", w, i)}), records.In(tx).Write(record{fmt.Sprint("b", w, i)}))
				}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	return began.Add(time.Since(began) / 2)
}

// A sink that was behind at the restored time gets each change that it lacks once, and then those of the restored grid. It
// needs no resync, also if the restore has completed transactions, or the sink has a host.
func TestASinkCatchesUp(t *testing.T) {
	for _, tc := range []struct {
		name           string
		hosted, midway bool
		options        []gridtest.Option
	}{{name: "latest"}, {name: "hosted", hosted: true}, {name: "midway", midway: true, options: []gridtest.Option{groupstest.PerMember}}} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			j, kind := newChangeCounter(tc.hosted)
			options := slices.Concat(tc.options, []gridtest.Option{r.option(time.Hour), kind})
			var at time.Time
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				g := c.Dial()
				must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "j", Kind: "journal", Required: true}))
				backups, _ := start(t, g, schedule.Definition{Interval: time.Second})
				write(t, g, "before", 5)
				must(t, g.FlushSink(t.Context(), "j"))
				must(t, g.AlterSink(t.Context(), "j", grid.SinkAlteration{Paused: new(true)}))
				time.Sleep(2 * time.Second)
				write(t, g, "paused", 5)
				_, err := backups.Now(t.Context(), "b")
				must(t, err)
				for i := range 3 {
					c.Slow(i, 5*time.Millisecond)
				}
				if midst := transact(t, g); tc.midway {
					at = midst
				}
				time.Sleep(3 * time.Second)
			}, options...)
			j.resyncs = 0
			runDurable(t, 3, func(t *testing.T, members []*grid.Grid) {
				g := members[1]
				write(t, g, "after", 5)
				must(t, resume(t, g))
				must(t, g.FlushSink(t.Context(), "j"))
				want := map[string]int{}
				for e, err := range g.Query(t.Context(), "records", nil, grid.QueryOptions{AllowScan: true}) {
					must(t, err)
					want[string(e.Key)] = 1
				}
				if whole := len(want) == 95; !maps.Equal(j.changes, want) || j.resyncs > 0 || whole == tc.midway {
					t.Errorf("%d entries, %d resyncs, and the changes %v", len(want), j.resyncs, j.changes)
				}
			}, append(options, r.restoring(&at))...)
		})
	}
}

// orderedJournal is an ordered sink that lists the keys of each transaction.
type orderedJournal struct {
	*sinktest.Memory

	partitions   int
	mu           sync.Mutex
	seen         map[string]bool
	transactions [][]string
}

func (j *orderedJournal) Standings(context.Context) (map[space.PartitionID]datapump.PartitionStanding, error) {
	all := map[space.PartitionID]datapump.PartitionStanding{}
	for p := range space.PartitionID(j.partitions) {
		_, at := j.Read(p)
		all[p] = datapump.PartitionStanding{Standing: datapump.Standing{Seq: at.Seq}, History: at.History}
	}
	return all, nil
}

func (j *orderedJournal) Apply(ctx context.Context, b *datapump.Batch) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	marks, keys := &datapump.Batch{Sections: slices.Clone(b.Sections)}, map[uint64][]string{}
	for i := range marks.Sections {
		marks.Sections[i].Changes = nil
	}
	if err := j.Memory.Apply(ctx, marks); err != nil {
		return err
	}
	for i := range b.Sections {
		for _, c := range b.Sections[i].Changes {
			if mark, _ := stamps.MarkOf(c.Extra); len(c.Key) > 0 && !j.seen[string(c.Key)] {
				j.seen[string(c.Key)], keys[mark.Stamp.Count] = true, append(keys[mark.Stamp.Count], string(c.Key))
			}
		}
	}
	for _, n := range slices.Sorted(maps.Keys(keys)) {
		j.transactions = append(j.transactions, keys[n])
	}
	return nil
}

// An ordered sink catches up with whole transactions in the order of their commits, across groups and marks.
func TestAnOrderedSinkCatchesUp(t *testing.T) {
	r, j := newRig(t), &orderedJournal{Memory: sinktest.NewMemory(), partitions: 6, seen: map[string]bool{}}
	options := []gridtest.Option{groupstest.PerMember, r.option(time.Hour), func(c *grid.Config) {
		c.Sinks = map[string]grid.SinkKind{"journal": {
			Ordered: func(string) bool { return true }, Open: func(context.Context, grid.SinkSettings) (datapump.Sink, error) { return j, nil },
		}}
	}}
	var at time.Time
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "j", Kind: "journal", Required: true}))
		start(t, g, schedule.Definition{Interval: 100 * time.Millisecond})
		must(t, g.FlushSink(t.Context(), "j"))
		must(t, g.AlterSink(t.Context(), "j", grid.SinkAlteration{Paused: new(true)}))
		time.Sleep(time.Second)
		for i := range 3 {
			c.Slow(i, time.Duration(10+7*i)*time.Millisecond)
		}
		at = transact(t, g)
	}, options...)
	runDurable(t, 1, func(t *testing.T, members []*grid.Grid) {
		must(t, resume(t, members[0]))
		restored := 0
		for _, err := range members[0].Query(t.Context(), "records", nil, grid.QueryOptions{AllowScan: true}) {
			must(t, err)
			restored++
		}
		if restored == 0 || len(j.seen) != restored {
			t.Errorf("the sink has %d of %d entries", len(j.seen), restored)
		}
	}, append(options, r.restoring(&at))...)
	next := map[int]int{} // by writer
	for _, keys := range j.transactions {
		var writer, number int
		slices.Sort(keys)
		if _, err := fmt.Sscanf(keys[0], "a%d %d", &writer, &number); err != nil || number != next[writer] || !slices.Equal(keys[1:], []string{"b" + keys[0][1:]}) {
			t.Fatalf("%q is not whole, or not in order: %q", keys, j.transactions)
		}
		next[writer]++
	}
}

// A sink that is newer than the restore, or older than the backup, says so and gets nothing until it is resynced.
func TestASinkThatCannotCatchUp(t *testing.T) {
	for says, ahead := range map[string]bool{"newer than the restored grid": true, "older than the restored grid": false} {
		r := newRig(t)
		j, kind := newChangeCounter(false)
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
			g := c.Member(0)
			must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "j", Kind: "journal", Required: true}))
			write(t, g, "before", 20)
			must(t, g.FlushSink(t.Context(), "j"))
			must(t, g.AlterSink(t.Context(), "j", grid.SinkAlteration{Paused: new(!ahead)}))
			time.Sleep(time.Second)
			write(t, g, "early", 1)
			backups, _ := start(t, g, schedule.Definition{})
			must(t, backups.Pause(t.Context(), "b"))
			time.Sleep(time.Second)
			write(t, g, "late", 1)
			time.Sleep(time.Second)
		}, r.option(time.Hour), kind)
		before := maps.Clone(j.changes)
		j.resyncs = 0
		runDurable(t, 1, func(t *testing.T, members []*grid.Grid) {
			g := members[0]
			write(t, g, "after", 20)
			if err := resume(t, g); !strings.Contains(fmt.Sprint(err), says) {
				t.Errorf("resume: %v, want %q", err, says)
			}
			if time.Sleep(time.Minute); !maps.Equal(j.changes, before) || j.resyncs > 0 {
				t.Errorf("%d resyncs, and the changes %v", j.resyncs, j.changes)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			must(t, errors.Join(g.ResyncSink(ctx, "j"), g.FlushSink(ctx, "j")))
			for p := range space.PartitionID(g.Partitions()) {
				if content, _ := j.Read(p); strings.Contains(content.String(), "late0") {
					t.Errorf("after the resync: %v", content)
				}
			}
		}, r.option(time.Hour), kind, r.restoring(nil))
	}
}
