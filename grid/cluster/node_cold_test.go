package cluster

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
)

// memoryStore is a Store whose rows outlive the member, as a disk's would.
type memoryStore struct {
	mu   sync.Mutex
	grid StoredGrid
	rows map[space.PartitionID]*storedRows
	src  map[space.PartitionID]StoreSource
	stop bool          // no further changes become durable
	hide bool          // it describes its contents but does not export them
	slow chan struct{} // nothing is loaded before it is closed; nil: no wait
	torn bool          // its rows cannot be read
	lost bool          // it replaced a damaged store
	wg   sync.WaitGroup
}

type storedRows struct {
	At     space.Position
	Epoch  space.Epoch
	Clock  space.Time
	Defs   []space.Definition
	Spaces map[space.ID]map[string]space.Entry
	Left   Unfinished
}

// left returns the unfinished transactions recorded at the rows' position.
func (r *storedRows) left() Unfinished {
	if r.Left.At != r.At {
		return Unfinished{}
	}
	return r.Left
}

// startWithStores starts members a, b and c, each with a store, and waits until they serve.
func startWithStores(t *testing.T, cfg NodeConfig) *rig {
	t.Helper()
	g := newRig(t, 3, cfg)
	g.stores = map[string]*memoryStore{"a": newMemoryStore(), "b": newMemoryStore(), "c": newMemoryStore()}
	g.start("a", "b", "c")
	g.ready()
	return g
}

func newMemoryStore() *memoryStore {
	return &memoryStore{rows: map[space.PartitionID]*storedRows{}, src: map[space.PartitionID]StoreSource{}}
}

func (s *memoryStore) Stored(context.Context) (StoredGrid, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost {
		return StoredGrid{}, ErrStoreLost
	}
	g := s.grid
	g.Partitions = nil
	for _, p := range slices.Sorted(maps.Keys(s.rows)) {
		g.Partitions = append(g.Partitions, StoredPartition{ID: p, Position: s.rows[p].At, Epoch: s.rows[p].Epoch, Clock: s.rows[p].Clock, Unfinished: s.rows[p].left().Index})
	}
	return g, nil
}

func (s *memoryStore) Bind(_ context.Context, g StoredGrid) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grid = g
	return nil
}

// await blocks loading while the store is slow.
func (s *memoryStore) await(ctx context.Context) error {
	if s.slow == nil {
		return nil
	}
	select {
	case <-s.slow:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *memoryStore) Load(ctx context.Context, p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	if err := s.await(ctx); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.torn {
		return nil, errors.New("the store's rows do not verify")
	}
	return s.rows[p].load(p, b)
}

// Lookup implements Archive.
func (s *memoryStore) Lookup(_ context.Context, gets []Get, _ int) ([]Found, space.Position, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rows[gets[0].Partition]
	if r == nil {
		return nil, space.Position{}, errors.New("the store does not have the partition")
	}
	found := make([]Found, len(gets))
	for i, get := range gets {
		e, ok := r.Spaces[get.Space][string(get.Key)]
		if found[i] = (Found{Entry: e}); !ok {
			found[i].Code = space.CodeNotFound
		}
	}
	return found, r.At, nil
}

// Browse implements Archive.
func (s *memoryStore) Browse(_ context.Context, p space.PartitionID, id space.ID, behind []byte, least space.Seq, fn func(*space.Entry) bool) (space.Position, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rows[p]
	if r == nil {
		return space.Position{}, errors.New("the store does not have the partition")
	}
	for _, key := range slices.Sorted(maps.Keys(r.Spaces[id])) {
		if e := r.Spaces[id][key]; r.At.Seq < least || key > string(behind) && !fn(&e) {
			break
		}
	}
	return r.At, nil
}

// ReadEntries implements Archive.
func (s *memoryStore) ReadEntries(r io.Reader, begin func(space.Position) error, fn func(space.ID, *space.Entry) error) error {
	var x exported
	if err := gob.NewDecoder(r).Decode(&x); err != nil {
		return err
	}
	if err := begin(x.Rows.At); err != nil {
		return err
	}
	for id, entries := range x.Rows.Spaces {
		for _, e := range entries {
			if err := fn(id, &e); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *storedRows) load(p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	from := space.Loaded{ID: p, History: b.History, Origin: r.At, Epoch: max(r.Epoch, b.Above) + 1, Clock: r.Clock, Partitions: b.Partitions}
	if b.Epoch != 0 {
		from.Epoch, from.Clock = b.Epoch, b.Clock
	}
	l := space.NewLoader(from)
	if err := l.Resume(r.left().Transactions); err != nil {
		return nil, err
	}
	for _, def := range r.Defs {
		if err := l.Define(def); err != nil {
			return nil, err
		}
		for _, e := range r.Spaces[def.ID] {
			if err := l.Add(def.ID, e); err != nil {
				return nil, err
			}
		}
	}
	return l.Partition()
}

type exported struct {
	ID   space.PartitionID
	Rows storedRows
}

func (s *memoryStore) Export(ctx context.Context, p space.PartitionID, w io.Writer) error {
	if err := s.await(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hide {
		return errors.New("the store does not give out its rows")
	}
	return gob.NewEncoder(w).Encode(exported{p, *s.rows[p]})
}

func (s *memoryStore) Import(_ context.Context, r io.Reader, b space.Beginning) (*space.Partition, error) {
	var x exported
	if err := gob.NewDecoder(r).Decode(&x); err != nil {
		return nil, err
	}
	return x.Rows.load(x.ID, b)
}

func (s *memoryStore) Attach(p space.PartitionID, src StoreSource) error {
	s.mu.Lock()
	s.src[p] = src
	s.mu.Unlock()
	s.Notify(p)
	return nil
}

func (s *memoryStore) Detach(p space.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.src, p)
}

// Notify takes the changes over at once; rows of another history are replaced.
func (s *memoryStore) Notify(p space.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	src := s.src[p]
	if src == nil || s.stop {
		return
	}
	d, r := src.Describe(), s.rows[p]
	switch {
	case r == nil && d.Origin.Seq == 0:
		r = &storedRows{Spaces: map[space.ID]map[string]space.Entry{}, At: space.Position{History: d.History}}
		s.rows[p] = r
	case r != nil && r.At == d.Origin:
		r.At.History = d.History
	case r == nil || r.At.History != d.History:
		s.wg.Go(func() { s.resync(p, src, r) })
		return
	}
	if d.Epoch < r.Epoch {
		return // fenced: the store has heard from a later leader
	}
	changes, err := src.Read(nil, r.At.Seq, 1<<30)
	if errors.Is(err, space.ErrTrimmed) {
		s.wg.Go(func() { s.resync(p, src, r) })
		return
	}
	if err != nil {
		return // a replica that is behind its store
	}
	r.Epoch = src.Describe().Epoch // of the leader that made the last one, or a later one
	for _, c := range changes {
		r.apply(c)
	}
}

// resync copies a partition's entries in memory into the store, unless another resync has already replaced the
// rows old. Each notification starts a resync, and a later one may lack entries that were archived meanwhile.
func (s *memoryStore) resync(p space.PartitionID, src StoreSource, old *storedRows) {
	img, clock, err := src.Cut(context.Background())
	if err != nil {
		return
	}
	d := src.Describe()
	r := &storedRows{
		At: space.Position{History: d.History, Seq: img.Seq()}, Epoch: d.Epoch, Clock: clock,
		Defs: img.Definitions(), Spaces: map[space.ID]map[string]space.Entry{},
	}
	for _, def := range r.Defs {
		r.Spaces[def.ID] = map[string]space.Entry{}
		img.Scan(def.ID, func(e space.Entry) bool {
			e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
			r.Spaces[def.ID][string(e.Key)] = e
			return true
		})
	}
	s.mu.Lock()
	if s.src[p] == src && !s.stop && s.rows[p] == old {
		s.rows[p] = r
	}
	s.mu.Unlock()
	s.Notify(p)
}

func (r *storedRows) apply(c space.Change) {
	key := string(c.Key)
	switch c.Op {
	case space.Written, space.Updated, space.Released:
		r.Spaces[c.Space][key] = space.Entry{
			Key: bytes.Clone(c.Key), Value: bytes.Clone(c.Value), Kind: c.Kind, Version: c.Seq, Order: c.Order, Deadline: c.Deadline,
			Attempts: c.Attempts,
		}
	case space.Removed:
		delete(r.Spaces[c.Space], key)
	case space.Defined:
		def, _ := space.DecodeDefinition(c.Value)
		r.Defs = append(slices.DeleteFunc(r.Defs, func(d space.Definition) bool { return d.ID == c.Space }), def)
		if r.Spaces[c.Space] == nil {
			r.Spaces[c.Space] = map[string]space.Entry{}
		}
	}
	r.At.Seq, r.Clock = c.Seq, c.At
}

func (s *memoryStore) Watermarks() map[space.PartitionID]space.Seq {
	s.mu.Lock()
	defer s.mu.Unlock()
	marks := map[space.PartitionID]space.Seq{}
	for p := range s.src {
		if s.rows[p] != nil {
			marks[p] = s.rows[p].At.Seq
		}
	}
	return marks
}

func (s *memoryStore) Flush(context.Context) error { return nil }

func (s *memoryStore) Leave(_ context.Context, all []Unfinished) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.rows {
		r.Left = Unfinished{}
	}
	for _, u := range all {
		if r := s.rows[u.Partition]; r != nil && r.At == u.At && !s.stop {
			r.Left = u
		}
	}
	return nil
}

// freeze stops changes from becoming durable.
func (s *memoryStore) freeze() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop = true
}

// catchUp ends a freeze while the member runs.
func (s *memoryStore) catchUp() {
	s.mu.Lock()
	s.stop = false
	attached := slices.Collect(maps.Keys(s.src))
	s.mu.Unlock()
	for _, p := range attached {
		s.Notify(p)
	}
}

// hideRows prevents other members from reading the rows.
func (s *memoryStore) hideRows() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hide = true
}

// thaw makes the store usable for the member's next start.
func (s *memoryStore) thaw() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop = false
	clear(s.src)
}

// When all logs are gone, the cluster starts from the stores. Each partition loads from the most
// advanced store, under a new history, and keeps its spaces and their ids, its leases and its
// versions.
func TestColdStartFromStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{})
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		reply, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "orders", Shape: space.ShapeBytes}})
		if err != nil {
			t.Fatal(err)
		}
		id := reply.Space
		for i := range 40 {
			write(t, r, id, fmt.Sprint("k", i), "first")
		}
		time.Sleep(time.Second)
		// From here on only b's store goes on.
		g.stores["a"].freeze()
		g.stores["c"].freeze()
		var last space.Reply
		for i := range 20 {
			last = write(t, r, id, fmt.Sprint("k", i), "second")
		}
		time.Sleep(time.Second)
		cluster := r.State().Cluster
		g.stores["b"].freeze()
		for _, m := range []string{"a", "b", "c"} {
			g.crash(m)
			g.stores[m].thaw()
		}
		time.Sleep(time.Second)
		g.start("a", "c")
		time.Sleep(10 * time.Second)
		if g.nodes["a"].Cluster.State().Formed() {
			t.Fatal("the cluster was formed without the member that has the newest store")
		}
		g.start("b")
		g.ready()
		r = g.nodes["c"].Router()
		if r.State().Cluster != cluster {
			t.Error("it is another cluster")
		}
		if def, ok := r.State().Space("orders"); !ok || def.ID != id {
			t.Fatalf("the space is %v", def)
		}
		for i := range 40 {
			want := "first"
			if i < 20 {
				want = "second"
			}
			if v, _ := read(t, r, id, fmt.Sprint("k", i)); v != want {
				t.Errorf("k%d is %q, want %q", i, v, want)
			}
		}
		if again := write(t, r, id, "k19", "third"); again.Seq <= last.Seq {
			t.Errorf("numbers went back from %d to %d", last.Seq, again.Seq)
		}
		reply, err = r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "more", Shape: space.ShapeBytes}})
		if err != nil || reply.Space <= id {
			t.Errorf("a new space has number %d, %v", reply.Space, err)
		}
		g.eventually("the cluster is whole", g.whole)
		g.agree()
	})
}

// A history that began at a cold start supersedes every store of the previous history, even one
// that was left out then and had seen more leaders.
func TestTheSecondColdStartTakesTheSecondHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{})
		id := defaultSpace(t, g.nodes["a"].Router())
		life := func(value string) {
			g.eventually("the cluster is whole", g.whole)
			write(t, g.nodes["a"].Router(), id, "k", value)
			time.Sleep(time.Second)
			for _, m := range []string{"a", "b", "c"} {
				g.stores[m].freeze()
				g.crash(m)
			}
			time.Sleep(time.Second)
		}
		life("first")
		for _, r := range g.stores["b"].rows {
			r.Epoch += 50
			r.At.Seq -= min(r.At.Seq, 1)
		}
		// From here on b's store stays as it is.
		g.stores["a"].thaw()
		g.stores["c"].thaw()
		g.start("a", "b", "c")
		g.ready()
		life("second")
		for p, b := range g.stores["b"].rows {
			if a := g.stores["a"].rows[p]; a.Epoch <= b.Epoch {
				t.Errorf("partition %d: the new history is at epoch %d, the store left behind at %d", p, a.Epoch, b.Epoch)
			}
			g.stores["b"].thaw()
		}
		g.stores["a"].thaw()
		g.stores["c"].thaw()
		g.start("a", "b", "c")
		g.ready()
		if v, _ := read(t, g.nodes["a"].Router(), id, "k"); v != "second" {
			t.Errorf("k is %q, what was acknowledged last is gone", v)
		}
	})
}

// The changelog is not trimmed beyond what a majority of the stores have.
func TestTrimWaitsForStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keep = 10 * time.Second
		g := startWithStores(t, NodeConfig{Retention: keep})
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		write(t, r, id, "k", "1")
		time.Sleep(time.Second)
		g.stores["a"].freeze()
		held := write(t, r, id, "k", "2").Seq
		time.Sleep(time.Second)
		g.stores["b"].freeze()
		write(t, r, id, "k", "3")
		time.Sleep(2 * keep)
		for _, n := range g.nodes {
			h := n.replicaOf(r.State().Table[at(r, "k")])
			var st space.Status
			if err := h.Raft.Inspect(t.Context(), func() { st = h.FSM.Partition(at(r, "k")).Status() }); err != nil {
				t.Fatal(err)
			}
			if st.Floor != held || st.Watermarks[0].Seq != held {
				t.Errorf("%s: floor %d, watermark %d, want %d", n.ID, st.Floor, st.Watermarks[0].Seq, held)
			}
		}
	})
}

// A cold start waits for every member that has a store, until the operator declares one lost. If
// that member returns, it joins as a new one.
func TestColdStartGoesOnWithoutALostMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{Dir: "data", Durability: Memory})
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		write(t, r, id, "k", "v")
		time.Sleep(time.Second)
		for _, m := range []string{"a", "b", "c"} {
			g.stores[m].freeze()
		}
		for _, m := range []string{"a", "b", "c"} {
			g.crash(m)
			g.stores[m].thaw()
		}
		// The control state is on the members' disks, but the partitions were only in memory.
		g.start("a", "b")
		time.Sleep(20 * time.Second)
		if v, err := tryRead(g.nodes["a"].Router(), id, "k"); err == nil {
			t.Fatalf("read %q though a store is missing", v)
		}
		m, _ := g.nodes["a"].Cluster.State().Member("c")
		if _, err := g.nodes["a"].Router().Control(t.Context(), &DeclareLost{Member: "c", Incarnation: m.Incarnation}); err != nil {
			t.Fatal(err)
		}
		g.ready()
		if v, _ := read(t, g.nodes["a"].Router(), id, "k"); v != "v" {
			t.Errorf("k is %q", v)
		}
		g.start("c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		g.agree()
	})
}

func tryRead(r *Router, id space.ID, key string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	l := &Lookup{Get: Get{Partition: at(r, key), Space: id, Key: []byte(key)}}
	r.Read(ctx, Linearizable, []*Lookup{l})
	return string(l.Found.Entry.Value), l.Err
}

// A member that starts without a quorum only knows the state as of its last log compaction. Its
// store keeps the newer definitions, because a cold start may have no other source.
func TestAStoreKeepsLaterDefinitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{Dir: "data", Durability: Disk})
		g.eventually("the cluster is whole", g.whole)
		reply, err := g.nodes["a"].Router().Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "orders", Shape: space.ShapeBytes}})
		if err != nil {
			t.Fatal(err)
		}
		write(t, g.nodes["a"].Router(), reply.Space, "k", "v")
		time.Sleep(time.Second)
		g.crashAll()
		g.start("a")
		time.Sleep(10 * time.Second)
		g.crashAll()
		// The others are gone for good, and so is the log of the first.
		for m := range g.disks {
			g.disks[m] = vfs.NewCrashableMem()
		}
		g.stores["b"], g.stores["c"] = newMemoryStore(), newMemoryStore()
		g.start("a", "b", "c")
		g.ready()
		r := g.nodes["a"].Router()
		if def, ok := r.State().Space("orders"); !ok || def.ID != reply.Space {
			t.Fatalf("the space is %v", def)
		}
		if v, _ := read(t, r, reply.Space, "k"); v != "v" {
			t.Errorf("the key is %q after the cold start", v)
		}
	})
}
