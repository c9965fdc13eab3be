package integration_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

func (r rig) restoreFork(t *testing.T, fork backup.Point) error {
	s, err := store.Open(store.Config{Dir: "store", FS: vfs.NewMem(), MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
	must(t, err)
	defer s.Close()
	_, _, err = r.RestoreFork(t.Context(), s, fork)
	return err
}

// The fork of a failover can be restored long after --keep, while the log behind it is pruned. It goes once its tail is released.
func TestPruningKeepsTheForkUntilItIsReleased(t *testing.T) {
	const keep = 10 * time.Second
	r := newRig(t)
	var ended repo.Promotion
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		start(t, c.Dial(), schedule.Definition{Interval: time.Second, Every: keep, Keep: keep, Site: "east"})
		write(t, c.Dial(), "first", 5)
		time.Sleep(2 * time.Second)
		head, err := r.Promote(t.Context(), "west", 1)
		must(t, err)
		ended = head.Primary.Promotion
	}, r.option(time.Hour))

	runDurable(t, 1, func(t *testing.T, _ []*grid.Grid) {
		time.Sleep(20 * keep)
		must(t, r.restoreFork(t, ended.Fork))
		report, err := r.Verify(t.Context())
		must(t, err)
		logs, err := r.bucket.List(t.Context(), "log/000000000")
		if must(t, err); len(report.Damage) > 0 || len(report.Spans) != 2 || len(logs) > 20 {
			t.Errorf("%d log objects, and %+v", len(logs), report)
		}
		must(t, r.NoteTail(t.Context(), ended.Tail(), repo.TailReleased))
		time.Sleep(4 * keep)
		if err := r.restoreFork(t, ended.Fork); err == nil || !strings.Contains(err.Error(), "no longer has the fork") {
			t.Errorf("after the release: %v", err)
		}
	}, r.option(time.Hour), func(c *grid.Config) {
		schedule.HooksIn(&c.Backups).Restore = func(ctx context.Context, s *store.Store) error {
			_, err := r.follow(ctx, s, "west")
			return err
		}
	})
}
