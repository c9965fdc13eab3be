package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const testMaxLag = 4 * time.Second

func (w *world) primaryWithMaxLag(members int) *testSite {
	east := w.site("east", members)
	g := east.start()
	write(w.t, g, "first", 1)
	start(w.t, g, schedule.Definition{Interval: 500 * time.Millisecond, Site: "east", MaxLag: testMaxLag})
	return east
}

// With a MaxLag, a copy of the primary's directory does not serve beside it, nor in its place once it has seen it write.
func TestACopyOfThePrimaryDoesNotServe(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east := w.primaryWithMaxLag(1)
		east.stop()
		elsewhere := *w
		elsewhere.network = wire.NewNetwork()
		twin := elsewhere.site("east", 1)
		w.sites, twin.disks[0] = append(w.sites, twin), vfs.NewMem()
		_, err := vfs.Clone(east.disks[0], twin.disks[0], "data", "data")
		must(t, err)
		original := recordsOf(t, east.start())
		w.await("east serves", func() bool { return tryWrite(t, original, "k") == nil })

		g := twin.start()
		copied := recordsOf(t, g)
		wantRefused := func() {
			t.Helper()
			if err := tryWrite(t, copied, "k"); !errors.Is(err, seal.ErrSealed) {
				t.Fatalf("a write to the copy: %v", err)
			}
		}
		for range 8 {
			wantRefused()
			must(t, tryWrite(t, original, "k"))
		}
		east.stop()
		time.Sleep(2 * testMaxLag)
		wantRefused()
		if all, err := (manage.Backups{Grid: g}).Status(t.Context()); err != nil || !strings.Contains(all[0].Trouble, "another copy of site east") {
			t.Errorf("the status: %+v, %v", all, err)
		}
		must(t, manage.Sites{Grid: g}.Resume(t.Context(), true))
		w.await("the copy continues the backup", func() bool {
			all, err := manage.Backups{Grid: g}.Status(t.Context())
			return err == nil && all[0].State == schedule.Running
		})
	})
}

// A new host whose members hold the lease does not wait for it.
func TestTheLeaseOutlivesItsHost(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east := w.primaryWithMaxLag(3)
		records := recordsOf(t, w.dial(east))
		for i := range east.members {
			seeds := []string{east.member((i + 1) % 3).Node().GossipAddr()}
			must(t, east.members[i].Swap(nil).Close())
			must(t, east.open(t.Context(), i, seeds))
			for range 5 {
				time.Sleep(time.Second)
				if refusal := east.member((i + 1) % 3).Node().Monitor().Seal.State().Refusal(seal.Request); refusal != nil {
					t.Fatalf("after the restart of member %d: %v", i, refusal)
				}
			}
			must(t, tryWrite(t, records, "k"))
		}
	})
}

// Once its MaxLag has passed, a site that is cut off serves neither snapshots, views nor watches, in its members or to clients. It
// still serves a copy of the whole grid.
func TestASealedSiteServesOnlyCopies(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east, ctx := w.primaryWithMaxLag(2), t.Context()
		handles := map[string]*grid.Grid{"member": east.member(1), "client": w.dial(east)}
		eventual, err := grid.OpenEventual[record](ctx, handles["member"], "eventual")
		must(t, err)
		must(t, errors.Join(eventual.Write(ctx, record{"k"}), eventual.Sync(ctx)))
		east.link.away.Store(true)
		time.Sleep(testMaxLag)
		if _, err := eventual.Read(ctx, "k"); !errors.Is(err, seal.ErrSealed) {
			t.Errorf("a read from a view: %v", err)
		}
		for name, g := range handles {
			for _, err := range g.Query(ctx, "records", nil, grid.QueryOptions{AllowScan: true, Consistent: true}) {
				if !errors.Is(err, seal.ErrSealed) {
					t.Errorf("%s: a consistent query: %v", name, err)
				}
			}
			for _, consistent := range []bool{false, true} {
				if e, err := firstEvent(t, g, consistent); err == nil {
					t.Errorf("%s: a watch has yielded %s", name, e)
				}
			}
			var whole strings.Builder
			if must(t, g.Backup(ctx, &whole)); !strings.Contains(whole.String(), "first0") {
				t.Errorf("%s: the copy lacks an entry", name)
			}
		}
		east.link.away.Store(false)
		time.Sleep(time.Second)
		for name, g := range handles {
			if _, err := firstEvent(t, g, true); err != nil {
				t.Errorf("%s: a watch after the seal: %v", name, err)
			}
		}
	})
}

// firstEvent waits two seconds for the first event of a watch of all spaces.
func firstEvent(t *testing.T, g *grid.Grid, consistent bool) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	watcher, err := g.WatchSpaces(ctx, nil, grid.WatchOptions{Consistent: consistent})
	must(t, err)
	for e, err := range watcher.Events(ctx) {
		return fmt.Sprint(e), err
	}
	return "", ctx.Err()
}

// overwriting is a storage whose concurrent puts of an object all succeed.
type overwriting struct{ repo.Bucket }

func (b overwriting) Put(ctx context.Context, name string, data []byte) error {
	if _, err := b.Get(ctx, name); err == nil {
		return fs.ErrExist
	}
	time.Sleep(time.Millisecond)
	if err := b.Bucket.Put(ctx, name, data); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// A storage without an atomic put serves for a backup, but not for a site.
func TestASiteNeedsAnAtomicPut(t *testing.T) {
	runSites(t, func(t *testing.T, w *world) {
		east := w.site("east", 1)
		east.link.Bucket = overwriting{w.bucket}
		own, def := manage.Backups{Grid: east.start()}, schedule.Definition{Name: "b", To: "memory:"}
		must(t, own.Add(t.Context(), def))
		def.Site = "east"
		if err := own.Add(t.Context(), def); !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "no atomic conditional put") {
			t.Errorf("with a site: %v", err)
		}
	})
}
