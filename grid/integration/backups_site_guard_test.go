package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// A backup that a standby could be promoted from is neither removed by its site, nor taken over by another grid.
func TestAFollowedBackupStays(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(1, 1, 0)
		ctx, own := t.Context(), manage.Backups{Grid: east.member(0)}
		wantConflict(t, own.Remove(ctx, "b"), "site west follows backup b")
		other := manage.Backups{Grid: w.site("north", 1).start()}
		if err := other.Add(ctx, schedule.Definition{Name: "b", To: "memory:"}); !strings.Contains(fmt.Sprint(err), "only a promotion replaces") {
			t.Errorf("another grid: %v", err)
		}
		west.stop()
		_, err := w.Forget(ctx, "west")
		must(t, err)
		east.link.away.Store(true)
		wantConflict(t, own.Remove(ctx, "b"), "is unknown")
		east.link.away.Store(false)
		must(t, own.Remove(ctx, "b"))
		time.Sleep(10 * time.Second)
		if _, err := w.Promote(ctx, "west", 1); !errors.Is(err, repo.ErrRemoved) {
			t.Errorf("a promotion after the removal: %v", err)
		}
		start(t, east.member(0), schedule.Definition{Interval: time.Second, Site: "east"})
		west.standBy()
		_, err = w.Promote(ctx, "west", 1)
		must(t, err)
	})
}

// A switch to a standby that has just died is refused, although its last report is recent.
func TestASwitchNeedsALiveStandby(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(1, 1, 0)
		west.stop()
		wantConflict(t, manage.Sites{Grid: east.member(0)}.Switch(t.Context(), "west", 0), "not all its members have reported")
		write(t, east.member(0), "afterwards", 1)
	})
}

// An empty mount point is not the storage: with a MaxLag the site stops, also after a restart or a change of the backup, and goes
// on when the volume is back.
func TestMaxLagNoticesAnEmptyStorage(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(1, 1, 8*time.Second)
		west.stop()
		records := recordsOf(t, east.member(0))
		mount := func(objects map[string][]byte) (before map[string][]byte) {
			must(t, w.bucket.do(func() error {
				before, w.bucket.objects = w.bucket.objects, objects
				return nil
			}))
			return before
		}
		volume := mount(map[string][]byte{})
		time.Sleep(20 * time.Second)
		if err := tryWrite(t, records, "k"); !errors.Is(err, seal.ErrSealed) {
			t.Errorf("a write without the volume: %v", err)
		}
		own := manage.Backups{Grid: east.member(0)}
		wantConflict(t, own.Add(t.Context(), schedule.Definition{Name: "b", To: "memory"}), "would serve without its --max-lag")
		wantConflict(t, own.Remove(t.Context(), "b"), "would serve without its --max-lag")
		east.stop()
		east.launch(false)
		time.Sleep(time.Minute)
		records = recordsOf(t, east.members[0].Load())
		if err := tryWrite(t, records, "k"); !errors.Is(err, seal.ErrSealed) || len(w.objects()) > 0 {
			t.Errorf("a write after a restart: %v, and the mount point has %d objects", err, len(w.objects()))
		}
		mount(volume)
		w.await("east serves", func() bool { return tryWrite(t, records, "k") == nil })
	})
}

// A primary that starts from an older copy of its disk uses the numbers of stored changes again. The backup begins a new span, so
// that a switch has the writes that follow.
func TestARolledBackDiskIsAGap(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(1, 1, 0)
		east.stop()
		older := vfs.NewMem()
		_, err := vfs.Clone(east.disks[0], older, "data", "data")
		must(t, err)
		write(t, east.start(), "abandoned", 40)
		east.stop()
		east.disks[0] = older
		g := east.start()
		time.Sleep(2 * time.Second)
		write(t, g, "new", 5)
		w.await("the switch", func() bool { return manage.Sites{Grid: g}.Switch(t.Context(), "west", 0) == nil })
		if keys := recordKeys(t, west.member(0)); len(keys) != 6 || !keys["new4"] {
			t.Errorf("west has %v", keys)
		}
	})
}
