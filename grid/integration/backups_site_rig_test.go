package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/backup/site"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// world is sites with disks that share a network and a bucket, in simulated time.
type world struct {
	rig
	t       *testing.T
	network *wire.Network
	options []gridtest.Option
	sites   []*testSite
}

func runSites(t *testing.T, body func(t *testing.T, w *world), options ...gridtest.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{rig: newRig(t), t: t, network: wire.NewNetwork(), options: options}
		t.Cleanup(func() {
			for _, s := range w.sites {
				s.stop()
			}
			time.Sleep(5 * time.Second) // for gossip to end
		})
		body(t, w)
	})
}

// await polls a condition for two simulated minutes.
func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("still not: %s", what)
		}
	}
}

// status returns the sites by the primary's clock.
func (w *world) status() *site.Status {
	w.t.Helper()
	head, err := w.Head(w.t.Context())
	must(w.t, err)
	primary := w.sites[slices.IndexFunc(w.sites, func(s *testSite) bool { return s.name == head.Primary.Site })]
	s, err := site.Read(w.t.Context(), w.Repository, primary.wall)
	must(w.t, err)
	return s
}

// dial returns a client that has the addresses of some sites.
func (w *world) dial(sites ...*testSite) *grid.Grid {
	var addrs []string
	for _, s := range sites {
		for i := range s.disks {
			addrs = append(addrs, s.memberName(i)+":1")
		}
	}
	g, err := grid.DialWith(w.t.Context(), w.network.Dialer("client"), addrs...)
	must(w.t, err)
	w.t.Cleanup(func() { _ = g.Close() })
	return g
}

// siteBucket is one site's way to the bucket.
type siteBucket struct {
	repo.Bucket
	away atomic.Bool
	// onPut, if set, replaces each put of a log object. It gets the function that does it.
	onPut atomic.Pointer[func(put func() error) error]
}

var errCutOff = errors.New("the site is cut off")

func (b *siteBucket) Put(ctx context.Context, name string, data []byte) error {
	put := func() error { return b.Bucket.Put(ctx, name, data) }
	if b.away.Load() {
		return errCutOff
	}
	if onPut := b.onPut.Load(); onPut != nil && strings.HasPrefix(name, "log/") {
		return (*onPut)(put)
	}
	return put()
}

func (b *siteBucket) Get(ctx context.Context, name string) ([]byte, error) {
	if b.away.Load() {
		return nil, errCutOff
	}
	return b.Bucket.Get(ctx, name)
}

func (b *siteBucket) List(ctx context.Context, dir string) ([]string, error) {
	if b.away.Load() {
		return nil, errCutOff
	}
	return b.Bucket.List(ctx, dir)
}

// testSite is the members of one site, as package serve runs them.
type testSite struct {
	*world
	name       string
	link       *siteBucket
	repository *repo.Repository
	wall       func() time.Time

	gossip  *cluster.MemNet
	disks   []vfs.FS
	members []atomic.Pointer[grid.Grid]
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (w *world) site(name string, members int) *testSite {
	s := &testSite{world: w, name: name, link: &siteBucket{Bucket: w.bucket}, wall: time.Now, disks: make([]vfs.FS, members)}
	var err error
	s.repository, err = repo.New("memory", s.link, []byte(strings.Repeat("k", 32)))
	must(w.t, err)
	s.members, w.sites = make([]atomic.Pointer[grid.Grid], members), append(w.sites, s)
	return s
}

func (s *testSite) memberName(i int) string { return fmt.Sprint(s.name, i) }

// launch starts all members in the background. As standbys they get empty disks, and follow first.
func (s *testSite) launch(standby bool) {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel, s.gossip = cancel, cluster.NewMemNet(1)
	var seeds []string
	for i := range s.disks {
		transport := s.gossip.Transport(s.memberName(i))
		seeds = append(seeds, transport.Addr())
		must(s.t, transport.Shutdown())
		if standby || s.disks[i] == nil {
			s.disks[i] = vfs.NewMem()
		}
	}
	for i := range s.disks {
		s.running.Go(func() {
			var err error
			if standby {
				err = s.followAs(ctx, i)
			}
			if err == nil {
				err = s.open(ctx, i, seeds)
			}
			if err != nil && ctx.Err() == nil {
				s.t.Errorf("%s: %v", s.memberName(i), err)
			}
		})
	}
}

func (s *testSite) followAs(ctx context.Context, i int) error {
	disk, err := store.Open(store.Config{Dir: "data/store", FS: s.disks[i], MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
	if err != nil {
		return err
	}
	_, err = site.NewStandby(site.Config{
		Repository: s.repository, Store: disk, Site: s.name, Member: s.memberName(i), Expect: len(s.disks),
		Check: func(*backup.Account) error { return nil }, Wall: s.wall, Logger: discard,
	}).Run(ctx)
	return errors.Join(err, disk.Close())
}

func (s *testSite) open(ctx context.Context, i int, seeds []string) error {
	name := s.memberName(i)
	c := grid.Config{Name: name, Listen: name + ":1", Dir: "data", Expect: len(s.disks), Join: slices.Clone(seeds), Partitions: 4, Early: true, Wall: s.wall}
	for _, o := range s.options {
		o(&c)
	}
	schedule.HooksIn(&c.Backups).Open = func(string) (*repo.Repository, error) { return s.repository, nil }
	c.Tune = func(n *cluster.NodeConfig) {
		n.Network = cluster.Network{Listen: s.network.Listen, Dial: s.network.Dialer(name), Gossip: s.gossip.Transport(name)}
		n.Logs.FS, n.Snapshots.FS, n.Logs.MemTableBytes = s.disks[i], s.disks[i], 1<<20
	}
	g, err := grid.Open(ctx, c)
	s.members[i].Store(g)
	return err
}

// member waits until a member has opened, and is ready.
func (s *testSite) member(i int) *grid.Grid {
	s.t.Helper()
	s.await(s.memberName(i)+" opens", func() bool { return s.members[i].Load() != nil })
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	must(s.t, s.members[i].Load().Ready(ctx))
	return s.members[i].Load()
}

// start runs the site as an ordinary grid, on the disks that it had.
func (s *testSite) start() *grid.Grid {
	s.t.Helper()
	s.launch(false)
	for i := range s.members {
		s.member(i)
	}
	return s.member(0)
}

// standBy runs the site as a standby, and waits until it could take over.
func (s *testSite) standBy() {
	s.t.Helper()
	s.launch(true)
	s.await(s.name+" follows", func() bool {
		x := s.status().Find(s.name)
		return x != nil && x.Problem() == ""
	})
}

// kill ends a member abruptly.
func (s *testSite) kill(i int) {
	s.gossip.Isolate(s.memberName(i))
	s.network.Crash(s.memberName(i))
	g := s.members[i].Swap(nil)
	s.running.Go(func() { _ = g.Close() })
}

func (s *testSite) stop() {
	if s.cancel != nil {
		s.cancel()
	}
	s.running.Wait()
	for i := range s.members {
		if g := s.members[i].Swap(nil); g != nil {
			s.running.Go(func() { _ = g.Close() }) // the last ones have no quorum
		}
	}
	s.running.Wait()
}
