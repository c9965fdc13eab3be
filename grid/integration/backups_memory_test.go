package integration_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// heapBucket measures the live heap before each download. It first sleeps in simulated time, so that nothing else runs meanwhile.
type heapBucket struct {
	repo.Bucket
	mu   sync.Mutex
	peak int64
}

func (b *heapBucket) Get(ctx context.Context, name string) ([]byte, error) {
	time.Sleep(time.Millisecond)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.peak = max(b.peak, memorytest.LiveHeap())
	return b.Bucket.Get(ctx, name)
}

// A restore and a standby hold a bounded part of the log in memory, and end with the last value. That is so between marks, and
// also if the storage was away, so that all changes belong to one mark.
func TestRestoreBoundsItsMemory(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	const writes, valueBytes = 120, 1000 << 10
	for _, away := range []bool{false, true} {
		r := newRig(t)
		var midway time.Time
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
			ctx, g := t.Context(), c.Member(0)
			jobs, err := grid.OpenSpace[notedJob](ctx, g, "jobs")
			must(t, err)
			start(t, g, schedule.Definition{Interval: 10 * time.Second, Site: "east"})
			r.bucket.away.Store(away)
			for i := range writes {
				_, err := jobs.Write(ctx, notedJob{"k", strings.Repeat("v", valueBytes) + strconv.Itoa(i) + "."})
				must(t, err)
				if time.Sleep(10 * time.Millisecond); i == 3 {
					midway = time.Now().Add(-5 * time.Millisecond)
				}
			}
			r.bucket.away.Store(false)
			time.Sleep(15 * time.Second)
		}, r.option(time.Hour), func(c *grid.Config) {
			c.Tune = func(n *cluster.NodeConfig) { n.RetentionBytes = 4 << 30 } // of which the one partition has its share
		})
		if head, err := r.Head(t.Context()); err != nil || head.Spans.Snapshots()[len(head.Spans.Snapshots())-1].Bytes > valueBytes {
			t.Fatalf("the writes are not in the log: %+v, %v", head.Spans, err)
		}
		check := func(what string, last int, fill filler) {
			t.Run(what, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { r.checkHeap(t, last, fill) })
			})
		}
		restore := func(to string) filler {
			return func(ctx context.Context, from *repo.Repository, s *store.Store) error {
				_, err := from.Restore(ctx, s, repo.RestoreOptions{To: to})
				return err
			}
		}
		if !away {
			check("a restore to a time", 3, restore(midway.Format(time.RFC3339Nano)))
			continue
		}
		check("a restore", writes-1, restore(""))
		check("a standby", writes-1, func(ctx context.Context, from *repo.Repository, s *store.Store) error {
			_, err := from.Follow(s, "west").Poll(ctx)
			return err
		})
	}
}

// filler fills a store from a repository.
type filler func(context.Context, *repo.Repository, *store.Store) error

// checkHeap fills a store with little memory, and expects the write with the number last in it.
func (r rig) checkHeap(t *testing.T, last int, fill filler) {
	const most = 88 << 20 // a few objects, and the batches that the store has yet to flush
	bucket := &heapBucket{Bucket: r.bucket}
	measured, err := repo.New("memory", bucket, []byte(strings.Repeat("k", 32)))
	must(t, err)
	s, err := store.Open(store.Config{Dir: t.TempDir(), MemTableBytes: 1 << 20, CacheBytes: 1 << 20, ReserveBytes: -1})
	must(t, err)
	defer s.Close()
	memorytest.EmptyPools()
	before := memorytest.LiveHeap()
	if must(t, fill(t.Context(), measured.WithMemory(128<<20), s)); bucket.peak-before > most {
		t.Errorf("it holds %d MiB", (bucket.peak-before)>>20)
	}
	if value := onlyValue(t, s); !strings.Contains(value, "v"+strconv.Itoa(last)+".") {
		t.Errorf("the value is %q", strings.ReplaceAll(value, "vv", ""))
	}
}

// onlyValue returns the value of the entry k.
func onlyValue(t *testing.T, s *store.Store) (value string) {
	n, err := s.Snapshot()
	must(t, err)
	must(t, errors.Join(n.Marks(func(p space.PartitionID, m store.Mark) error {
		return n.Scan(t.Context(), p, m.Generation, func(_ space.ID, key []byte, row *store.Row) error {
			if string(key) == "k" {
				value = string(row.Value)
			}
			return nil
		})
	}), n.Close()))
	return value
}
