package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// follow keeps a store at the end of the log until its site is promoted, and returns the marks of its partitions.
func (r rig) follow(ctx context.Context, s *store.Store, site string) (marks map[space.PartitionID]space.Position, err error) {
	f := r.Follow(s, site)
	for promoted := false; !promoted; {
		if promoted, err = f.Poll(ctx); errors.Is(err, repo.ErrBegun) || !backoff.Pause(ctx, 100*time.Millisecond) {
			return nil, errors.Join(err, ctx.Err())
		}
	}
	if err := f.Finish(ctx, time.Now()); err != nil {
		return nil, err
	}
	n, err := s.Snapshot()
	if err != nil {
		return nil, err
	}
	defer n.Close()
	marks = map[space.PartitionID]space.Position{}
	return marks, n.Marks(func(p space.PartitionID, m store.Mark) error {
		marks[p] = m.Position()
		return nil
	})
}

// transactUntil runs transactions of two keys from some goroutines, and counts those that commit. Each goroutine
// begins one more after stop is set, and ends early if one fails.
func transactUntil(t *testing.T, g *grid.Grid, stop *atomic.Bool, committed *atomic.Int64) {
	records := recordsOf(t, g)
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for i, last := 0, false; !last; i++ {
				last = stop.Load()
				err := g.Transact(t.Context(), func(tx *grid.Tx) error {
					return errors.Join(records.In(tx).Write(record{fmt.Sprint("a", w, i)}), records.In(tx).Write(record{fmt.Sprint("b", w, i)}))
				})
				if err != nil {
					return
				}
				committed.Add(1)
			}
		})
	}
	writers.Wait()
}

// Followers that begin at any time end at the same positions, also over a gap and an outage of the storage. Of two promotions one
// wins, and the old primary writes no more. The promoted site has whole transactions, and continues the backup.
func TestFollowAndPromote(t *testing.T) {
	r := newRig(t)
	var cluster string
	var committed atomic.Int64
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		cluster = g.Router().State().Cluster.String()
		var running sync.WaitGroup
		results := make([]string, 3)
		startFollower := func(i int) {
			running.Go(func() {
				s, err := store.Open(store.Config{Dir: "store", FS: vfs.NewMem(), MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
				if err == nil {
					defer s.Close()
					results[i] = fmt.Sprint(r.follow(ctx, s, "west"))
				}
			})
		}
		startFollower(0)
		backups, _ := start(t, g, schedule.Definition{Interval: 100 * time.Millisecond, Every: 2 * time.Second, Keep: time.Minute, Site: "east"})
		write(t, g, "first", 5)
		r.bucket.away.Store(true)
		write(t, g, "in the gap", 5)
		time.Sleep(15 * time.Second)
		r.bucket.away.Store(false)
		startFollower(1)
		_, err := backups.Now(ctx, "b")
		must(t, err)
		time.Sleep(3 * time.Second)
		for i := range 3 {
			c.Slow(i, time.Duration(10+7*i)*time.Millisecond)
		}
		var promoted atomic.Bool
		running.Go(func() { transactUntil(t, g, &promoted, &committed) })
		// A promotion keeps only what the last mark covers, and a mark over slow links can take half a second.
		c.Await("transactions commit", func() bool { return committed.Load() >= 4 })
		since := time.Now()
		c.Await("a mark covers them", func() bool {
			head, err := r.Head(ctx)
			return err == nil && head.Spans.Open() != nil && head.Spans.Open().Until.After(since)
		})
		for range 2 {
			if _, err := r.Promote(ctx, "west", 1); err != nil {
				t.Error(err)
			}
		}
		promoted.Store(true)
		if _, err := r.Promote(ctx, "north", 1); !strings.Contains(fmt.Sprint(err), "site west has been promoted") {
			t.Errorf("the second promotion: %v", err)
		}
		startFollower(2)
		if running.Wait(); results[0] != results[1] || results[0] != results[2] || !strings.HasSuffix(results[0], "] <nil>") {
			t.Errorf("the followers end with %q", results)
		}
		c.Await("the old primary notices", func() bool {
			time.Sleep(time.Second)
			all, err := backups.Status(ctx)
			return err == nil && strings.Contains(all[0].Trouble, "site west has been promoted")
		})
	}, groupstest.PerMember, r.option(5*time.Second))

	runDurable(t, 1, func(t *testing.T, members []*grid.Grid) {
		g, keys := members[0], map[string]bool{}
		for e, err := range g.Query(t.Context(), "records", nil, grid.QueryOptions{AllowScan: true}) {
			must(t, err)
			keys[string(e.Key)] = true
		}
		for key := range keys {
			if (key[0] == 'a' || key[0] == 'b') && keys["a"+key[1:]] != keys["b"+key[1:]] {
				t.Errorf("%s is half of a transaction", key)
			}
		}
		if transactions := int64(len(keys)-10) / 2; transactions < 4 || transactions >= committed.Load() || g.Router().State().Cluster.String() != cluster {
			t.Errorf("%d of %d transactions in cluster %s", transactions, committed.Load(), g.Router().State().Cluster)
		}
		_, err := manage.Backups{Grid: g}.Now(t.Context(), "b")
		must(t, err)
		if head, err := r.Head(t.Context()); err != nil || !head.Begun() || head.Primary.Generation != 2 || head.Primary.Promotion.From != "east" {
			t.Errorf("the head: %+v, %v", head, err)
		}
	}, r.option(time.Hour), func(c *grid.Config) {
		schedule.HooksIn(&c.Backups).Restore = func(ctx context.Context, s *store.Store) error {
			_, err := r.follow(ctx, s, "west")
			return err
		}
	})
}
