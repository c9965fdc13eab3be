package view

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/recordfile"
)

// closeTimeout is how long Close waits for the process's own writes to be committed.
const closeTimeout = 5 * time.Second

// Config configures a [Set].
type Config struct {
	Cluster Cluster
	Member  Member // nil in a client
	// Instance names this process in the journals of collisions.
	Instance string
	// Dir is where a member saves pending writes. With an empty path it does not.
	Dir recordfile.Dir
	// Unavailable is wrapped by errors after which a retry may succeed, and Closed is the error of a
	// view that was closed.
	Unavailable, Closed error
	// NoRoom returns the error for a write that would grow an eventual space, or nil if the members have room for
	// it. It must not block, and may be nil.
	NoRoom func() error
	// Admit is called before each read, and fails while the member may not serve. It may block, and is nil in a client.
	Admit  func(context.Context) error
	Logger *slog.Logger // nil discards
}

// Set is the views of one process. It starts no goroutine in a client until a view is opened.
type Set struct {
	cfg     Config
	clock   processClock
	leaders leaderProbe // of a member

	ctx  context.Context // ends with Stop
	stop context.CancelCauseFunc
	wg   sync.WaitGroup

	table atomic.Pointer[Table]
	mu    sync.Mutex // held while the table is replaced, and to add to wg

	local localViews

	clockOwned  atomic.Bool   // a goroutine keeps the member's clock set
	clockSynced chan struct{} // closed when that has set it for the first time
}

// Table is an immutable snapshot of the open views, by space. A nil Table has none.
type Table struct {
	spaces []space.Definition // for which a member's views were last opened
	shared map[space.ID]*View // of a member, and eventual ones of a client
	all    map[space.ID][]*View
}

// NewSet returns an empty set. Call [Set.Close] or [Set.Stop] after use.
func NewSet(cfg Config) *Set {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	s := &Set{cfg: cfg, leaders: leaderProbe{member: cfg.Member, turn: make(chan struct{}, 1)}, clockSynced: make(chan struct{})}
	s.clock.start()
	s.ctx, s.stop = context.WithCancelCause(context.Background())
	s.table.Store(&Table{})
	return s
}

// Run opens and closes a member's views as spaces come and go, until the set stops.
func (s *Set) Run() {
	for s.ctx.Err() == nil {
		changed, _ := s.cfg.Member.Changed()
		s.Table()
		select {
		case <-changed:
		case <-s.ctx.Done():
		}
	}
}

// Table returns the open views, or nil if there are none. On a member it has a view of every
// replicated and eventual space that the member knows, which may still be loading.
func (s *Set) Table() *Table {
	t := s.table.Load()
	if s.cfg.Member != nil && !sameSlice(t.spaces, s.cfg.Cluster.Spaces()) {
		t = s.reconcile()
	}
	if len(t.all) == 0 {
		return nil
	}
	return t
}

// PendingBytes returns the size of the writes that are not committed yet, in all eventual spaces. It does not block.
func (s *Set) PendingBytes() (bytes int64) {
	for _, v := range s.table.Load().shared {
		if v.eventual != nil {
			bytes += v.eventual.pendingBytes.Load()
		}
	}
	return bytes
}

func sameSlice(a, b []space.Definition) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// reconcile opens the views that a member lacks. Those of dropped spaces end by themselves.
func (s *Set) reconcile() *Table {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.table.Load().clone()
	t.spaces = s.cfg.Cluster.Spaces()
	if s.ctx.Err() != nil || s.cfg.Cluster.Partitions() == 0 {
		return s.table.Load()
	}
	for i := range t.spaces {
		if def := &t.spaces[i]; def.Mode != space.Partitioned && t.shared[def.ID] == nil {
			t.add(s.start(def, Options{}), true)
		}
	}
	s.table.Store(t)
	return t
}

func (t *Table) clone() *Table {
	c := &Table{spaces: t.spaces, shared: map[space.ID]*View{}, all: map[space.ID][]*View{}}
	maps.Copy(c.shared, t.shared)
	maps.Copy(c.all, t.all)
	return c
}

func (t *Table) add(v *View, shared bool) {
	t.all[v.def.ID] = append(slices.Clip(t.all[v.def.ID]), v)
	if shared {
		t.shared[v.def.ID] = v
	}
}

// Of returns all views of a space. The caller must not modify the slice.
func (t *Table) Of(id space.ID) []*View {
	if t == nil {
		return nil
	}
	return t.all[id]
}

// All yields the views of each space.
func (t *Table) All() iter.Seq2[space.ID, []*View] { return maps.All(t.all) }

// Shared returns the view of a whole space that all users of the process share, or nil. A member has
// one of every replicated and eventual space, and a client of the eventual spaces that it has opened.
func (t *Table) Shared(id space.ID) *View {
	if t == nil {
		return nil
	}
	return t.shared[id]
}

// Eventual returns the shared view of a space if the space is eventual, or nil.
func (t *Table) Eventual(id space.ID) *View {
	if v := t.Shared(id); v != nil && v.eventual != nil {
		return v
	}
	return nil
}

// Open returns a view once it is loaded. It may be shared with others who opened the same space.
// Call [View.Release] after use.
func (s *Set) Open(ctx context.Context, def *space.Definition, o Options) (*View, error) {
	if err := checkWhole(def); err != nil {
		return nil, err
	}
	v, err := s.acquire(def, o)
	if err != nil {
		return nil, err
	}
	if err := v.awaitUsable(ctx); err != nil {
		return nil, errors.Join(err, v.Release())
	}
	return v, nil
}

// awaitUsable blocks until the view is loaded and has the writes that were acknowledged before.
// A view that is cut off cannot get those, and is returned as it is.
func (v *View) awaitUsable(ctx context.Context) error {
	if err := v.awaitLoaded(ctx); err != nil {
		return err
	}
	if err := v.awaitReaderLoad(ctx); err != nil {
		return err
	}
	if e := v.eventual; e != nil && v.uplink != nil {
		// Only the link tells whether the user may write.
		if err := v.await(ctx, "has no link to a member", e.linked.Load); err != nil {
			return err
		}
	}
	if v.Age() > staleMember {
		return nil
	}
	if v.eventual == nil {
		return v.Sync(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_ = v.Sync(ctx) // the split may have begun just now
	return v.Err()
}

func (s *Set) acquire(def *space.Definition, o Options) (*View, error) {
	s.Table()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil, s.cfg.Closed
	}
	t := s.table.Load().clone()
	v := t.shared[def.ID]
	if v == nil || o.filtered() {
		v = s.start(def, o)
		t.add(v, v.eventual != nil)
		s.table.Store(t)
	}
	v.users++
	return v, nil
}

// start starts a view. The caller holds s.mu, and adds the view to the table.
func (s *Set) start(def *space.Definition, o Options) *View {
	v := newView(s, def, o)
	s.wg.Go(func() {
		v.run()
		s.remove(v)
	})
	return v
}

// Go runs a task that belongs to the views. Its context ends with [Set.Stop], which waits for it. Go reports false,
// and does nothing, if the set has stopped.
func (s *Set) Go(task func(context.Context)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.wg.Go(func() { task(s.ctx) })
	return true
}

func (s *Set) remove(v *View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, id := s.table.Load().clone(), v.def.ID
	if t.all[id] = slices.DeleteFunc(slices.Clone(t.all[id]), func(x *View) bool { return x == v }); len(t.all[id]) == 0 {
		delete(t.all, id)
	}
	if t.shared[id] == v {
		delete(t.shared, id)
	}
	s.table.Store(t)
}

// Release gives up a view that [Set.Open] returned. The last user closes it, unless it is a member's
// own. That waits for pending writes as [Set.Close] does.
func (v *View) Release() error {
	s := v.set
	s.mu.Lock()
	v.users--
	last := v.users == 0 && v.relay == nil
	s.mu.Unlock()
	if !last {
		return nil
	}
	s.remove(v)
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	defer v.fail(s.cfg.Closed)
	return v.drain(ctx)
}

// SyncWrites is [View.SyncWrites] for all eventual spaces.
func (s *Set) SyncWrites(ctx context.Context) error {
	for _, v := range s.table.Load().shared {
		if v.eventual == nil {
			continue
		}
		if err := v.SyncWrites(ctx); err != nil && !errors.Is(err, space.ErrNoSpace) {
			return err
		}
	}
	return nil
}

// Close waits up to five seconds for the process's own writes to be committed, and stops all views.
// The error counts the writes that may be lost.
func (s *Set) Close() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	for _, v := range s.table.Load().shared {
		err = errors.Join(err, v.drain(ctx))
	}
	s.Stop()
	return err
}

// Stop stops all views at once and waits for their goroutines. It is safe to call twice.
func (s *Set) Stop() {
	s.mu.Lock()
	s.stop(s.cfg.Closed)
	s.mu.Unlock()
	s.wg.Wait()
}
