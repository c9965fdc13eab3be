package space

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// scanBelow is the number of entries below which a snapshot scans a space without asking an index.
const scanBelow = 256

// Snapshot is one partition's part of a snapshot of the grid. It has three layers:
//
//   - a copy-on-write image of the entries that were in memory at the cut;
//   - an overlay with the writes of transactions that were committed but not finished here;
//   - in a space with a memory limit, the entries that were archived. They are read from a store. An
//     archived entry must be loaded before it can change, and the snapshot keeps a copy then.
//
// An image is ordered by first write and has no index. Lookups therefore use the partition's own
// indexes, and correct the result with the changes since the cut.
//
// After Include, any number of goroutines may use a snapshot. Applications do not need this type.
//
// Deprecated: It is internal to the grid.
type Snapshot struct {
	Info SnapshotInfo

	p         *Partition
	exclusive func(func()) error
	spaces    atomic.Pointer[map[ID]*snapshotSpace] // nil after Release
}

// SnapshotInfo says where a partition stood at the cut.
//
// Deprecated: It is internal to the grid.
type SnapshotInfo struct {
	Partition PartitionID
	Position  Position
	Epoch     Epoch
	Clock     Time
	Zero      int64 // see Partition.Zero
	// Included lists the changes after Position that the snapshot contains, ascending.
	Included []Seq
}

// snapshotSpace is one space of a Snapshot.
type snapshotSpace struct {
	def        Definition
	table      *arena.Table
	image      *arena.Image
	structures *trieNode
	size       int64
	clock      Time
	loading    bool
	archived   bool            // some entries were in the archive
	locked     map[uint64]bool // by order: entries past their deadline that a lock kept alive

	claims frozenClaims // of all spaces; empty if this one has none
	delays claimSet     // of the overlay

	// In the overlay, version 0 is a removal.
	overlay      []Entry // ascending by order
	overlayByKey map[string]Entry
	included     map[uint64]*structure.Structure // of the overlay, by order

	// The goroutine that applies appends to loaded.
	loaded       []Entry
	loadedOrders map[uint64]bool
	loadedBytes  atomic.Int64
}

// Snapshot cuts the given spaces, or all if ids is empty, in a time that grows with the number of their
// pages. Only the goroutine that applies may call it. exclusive must run a function between two
// commands; reads of the snapshot use it briefly, and return its errors. Release the snapshot after use.
func (p *Partition) Snapshot(ids []ID, exclusive func(func()) error) *Snapshot {
	s := &Snapshot{p: p, exclusive: exclusive, Info: SnapshotInfo{
		Partition: p.id, Position: Position{History: p.history, Seq: p.seq}, Epoch: p.epoch, Clock: p.clock, Zero: p.Zero(),
	}}
	spaces, archived := map[ID]*snapshotSpace{}, false
	for _, sp := range p.spaces.Load().all {
		if len(ids) == 0 || slices.Contains(ids, sp.def.ID) {
			x := &snapshotSpace{
				def: sp.def, table: sp.table, image: sp.table.Image(), size: sp.table.Size(), clock: p.clock,
				loading: p.loading(sp), archived: sp.archived.count.Load() > 0, structures: sp.structures.freeze(),
			}
			if sp.hidden.count.Load() > 0 {
				x.claims = p.claims.freeze()
			}
			spaces[sp.def.ID], archived = x, archived || x.archived
		}
	}
	for k := range p.txns.locks {
		if x := spaces[k.space]; x != nil {
			x.noteLock(k.key)
		}
	}
	s.spaces.Store(&spaces)
	if p.readers.dropReleased(); archived {
		p.readers.archives = append(p.readers.archives, s)
	}
	return s
}

func (x *snapshotSpace) noteLock(key string) {
	if r, ok := x.table.Get([]byte(key)); ok && !x.visible(r) {
		if x.locked == nil {
			x.locked = map[uint64]bool{}
		}
		x.locked[r.Order()] = true
	}
}

// visible reports whether a read at the cut would have found a record: see Partition.gone.
func (x *snapshotSpace) visible(r arena.Record) bool {
	d := Time(r.Deadline())
	return !isHidden(r) && (d == Never || d > x.clock || x.locked[r.Order()])
}

// Release frees the memory that the snapshot pins. Afterwards it has no spaces, so the result of a
// read that overlaps Release must be discarded.
func (s *Snapshot) Release() { s.spaces.Store(nil) }

func (s *Snapshot) all() map[ID]*snapshotSpace {
	if spaces := s.spaces.Load(); spaces != nil {
		return *spaces
	}
	return nil
}

// Include lays the writes of transactions over the snapshot. They must have been prepared at the cut,
// and finished since. Their keys were locked in between, so the changelog has exactly their writes,
// with the final versions. It fails with ErrTrimmed if those changes are gone.
func (s *Snapshot) Include(txns map[TxnID]bool) error {
	overlays := map[*snapshotSpace]map[uint64]Entry{}
	edited := map[uint64]*structure.Builder{}
	var damaged error
	within := false // the command of an included transaction
	err := s.eachChange(func(c *Change) {
		x := s.all()[c.Space]
		delays := within && c.claimField() != nil // such a change does not name its transaction
		if within = (within || txns[c.Txn]) && c.More > 0; x != nil && delays {
			s.Info.Included, damaged = append(s.Info.Included, c.Seq), cmp.Or(damaged, x.delays.Apply(c))
		}
		if x == nil || !txns[c.Txn] {
			return
		}
		if s.Info.Included = append(s.Info.Included, c.Seq); c.Kind.IsStructure() {
			if damaged = cmp.Or(damaged, x.includeElements(c, edited)); c.Op.OfElements() {
				return
			}
		}
		e := Entry{Key: c.Key, Order: c.Order}
		if c.Op != Removed {
			e.Value, e.Kind, e.Version, e.Deadline, e.Attempts = c.Value, c.Kind, c.Seq, c.Deadline, c.Attempts
		}
		if overlays[x] == nil {
			overlays[x], x.overlayByKey = map[uint64]Entry{}, map[string]Entry{}
		}
		overlays[x][e.Order], x.overlayByKey[string(e.Key)] = e, e
	})
	for x, overlay := range overlays {
		x.overlay = slices.SortedFunc(maps.Values(overlay), func(a, b Entry) int { return cmp.Compare(a.Order, b.Order) })
	}
	return cmp.Or(err, damaged)
}

// eachChange calls fn for the published changes since the cut.
func (s *Snapshot) eachChange(fn func(*Change)) error {
	var buf []Change
	for at, last := s.Info.Position.Seq, s.p.log.Last(); at < last; at = buf[len(buf)-1].Seq {
		var err error
		if buf, err = s.p.log.Read(buf[:0], at, changelogChunkMax); err != nil {
			return err
		}
		for i := range buf {
			fn(&buf[i])
		}
	}
	return nil
}

// changedOrders appends the orders of the entries whose changes since the cut pass a test. It returns
// false if those changes are trimmed, or if a scan of the image is cheaper.
func (s *Snapshot) changedOrders(orders []uint64, x *snapshotSpace, test func(*Change) bool) ([]uint64, bool) {
	if s.p.log.Last()-s.Info.Position.Seq > Seq(x.image.Len()) {
		return nil, false
	}
	err := s.eachChange(func(c *Change) {
		if c.Space == x.def.ID && test(c) {
			orders = append(orders, c.Order)
		}
	})
	return orders, err == nil
}

// records yields the records of the image that have one of the orders, ascending.
func (x *snapshotSpace) records(orders []uint64, from uint64) iter.Seq[arena.Record] {
	slices.Sort(orders)
	return func(yield func(arena.Record) bool) {
		for _, order := range slices.Compact(orders) {
			if r, ok := x.image.ByOrder(order); ok && order >= from && !yield(r) {
				return
			}
		}
	}
}

// Space returns the definition of a space at the cut, or nil if the snapshot does not have it, and
// whether some of its entries were archived. The definition must not be changed.
func (s *Snapshot) Space(id ID) (def *Definition, archived bool) {
	if x := s.all()[id]; x != nil {
		return &x.def, x.archived
	}
	return nil, false
}

// Get returns the entry that a key had at the cut. current is what an ordinary read of the key has
// found after the cut, or the zero Entry. If that came from a store, the partition must have applied
// every change that the store has.
func (s *Snapshot) Get(id ID, key []byte, current Entry) (e Entry, found bool, err error) {
	x := s.all()[id]
	if x == nil {
		return Entry{}, false, nil
	}
	if e, ok := x.overlayByKey[string(key)]; ok {
		return e, e.Version != 0, nil
	}
	if r, ok := x.image.ByOrder(current.Order); ok {
		return entryOf(r), x.visible(r), nil
	}
	cut := s.Info.Position.Seq
	if current.Version != 0 && current.Version <= cut {
		return current, true, nil // it was archived, and is unchanged
	}
	if !x.archived && Seq(s.p.readers.removed.Load()) <= cut {
		return Entry{}, false, nil
	}
	// This also waits until a command that has just removed the entry has published its changes.
	var loaded []Entry
	if err := s.exclusive(func() { loaded = x.loaded }); err != nil {
		return Entry{}, false, err
	}
	if i := slices.IndexFunc(loaded, func(e Entry) bool { return bytes.Equal(e.Key, key) }); i >= 0 {
		return loaded[i], true, nil
	}
	records := x.image.Ascend()
	if orders, ok := s.changedOrders(nil, x, func(c *Change) bool { return bytes.Equal(c.Key, key) }); ok {
		records = x.records(orders, 0)
	}
	for r := range records {
		if bytes.Equal(r.Key(), key) {
			return entryOf(r), x.visible(r), nil
		}
	}
	return Entry{}, false, nil
}

// Scan calls fn for the entries that were in memory at the cut and match a filter, ascending by order
// from the given one, until fn returns false. With hidden it includes claimed and expired entries, as
// a store does. Otherwise it fails with CodeLoading if a reader was still loading the space.
func (s *Snapshot) Scan(id ID, f *Filter, from uint64, hidden bool, fn func(*Entry) bool) Code {
	x := s.all()[id]
	switch {
	case x == nil:
		return OK
	case x.loading && !hidden:
		return CodeLoading
	}
	records := x.image.AscendFrom(from)
	if !hidden && !f.All() && x.image.Len() >= scanBelow {
		if orders, ok := s.candidates(x, f); ok {
			records = x.records(orders, from)
		}
	}
	offer := func(e *Entry) bool { return e.Version == 0 || e.Order < from || !f.Matches(e.Kind, e.Value) || fn(e) }
	overlay := x.overlay
	var e Entry
	for r := range records {
		replaced := false
		for ; len(overlay) > 0 && overlay[0].Order <= r.Order(); overlay = overlay[1:] {
			if replaced = overlay[0].Order == r.Order(); !offer(&overlay[0]) {
				return OK
			}
		}
		if replaced || !hidden && !x.visible(r) {
			continue
		}
		if e = entryOf(r); !offer(&e) {
			return OK
		}
	}
	for i := range overlay {
		if !offer(&overlay[i]) {
			break
		}
	}
	return OK
}

// candidates returns a superset of the orders that matched at the cut: those that an index finds now,
// and those that have changed since. It returns false if the image has to be scanned instead.
func (s *Snapshot) candidates(x *snapshotSpace, f *Filter) (orders []uint64, ok bool) {
	err := s.exclusive(func() {
		sp := s.p.space(x.def.ID)
		if sp == nil || sp.archives() { // eviction is not a change
			return
		}
		r, indexed := sp.plan(&f.f)
		if ok = indexed && r.count() < maxEstimate; ok {
			(&search{sp: sp, f: &f.f}).follow(&r, func(r arena.Record) bool {
				orders = append(orders, r.Order())
				return true
			})
		}
	})
	if err != nil || !ok {
		return nil, false
	}
	return s.changedOrders(orders, x, func(*Change) bool { return true })
}

// Archived turns a page from a store into the matching entries that were archived at the cut, in key
// order. The page has the store's matches with keys above behind, up to and including last, or to the
// end if last is empty. The store must have reached the cut, and the partition must have applied every
// change that the store has.
func (s *Snapshot) Archived(id ID, f *Filter, page []Entry, behind, last []byte) ([]Entry, error) {
	x := s.all()[id]
	if x == nil {
		return nil, nil
	}
	var loaded []Entry
	if err := s.exclusive(func() { loaded = x.loaded }); err != nil {
		return nil, err
	}
	page = slices.DeleteFunc(page, func(e Entry) bool { return !s.wasArchived(x, &e) })
	for _, e := range loaded {
		if bytes.Compare(e.Key, behind) > 0 && (len(last) == 0 || bytes.Compare(e.Key, last) <= 0) && f.Matches(e.Kind, e.Value) {
			page = append(page, e)
		}
	}
	slices.SortFunc(page, func(a, b Entry) int { return bytes.Compare(a.Key, b.Key) })
	return slices.CompactFunc(page, func(a, b Entry) bool { return a.Order == b.Order }), nil
}

// wasArchived reports whether an entry that a store had after the cut was in the archive at the cut.
func (s *Snapshot) wasArchived(x *snapshotSpace, e *Entry) bool {
	_, inMemory := x.image.ByOrder(e.Order)
	return !inMemory && e.Version <= s.Info.Position.Seq
}

func (s *Snapshot) keepLoaded(id ID, e *Entry) {
	x := s.all()[id]
	if x == nil || x.loadedOrders[e.Order] || !s.wasArchived(x, e) {
		return
	}
	if x.loadedOrders == nil {
		x.loadedOrders = map[uint64]bool{}
	}
	kept := *e
	kept.Key, kept.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
	x.loaded, x.loadedOrders[e.Order] = append(x.loaded, kept), true
	const overhead = 128 // an Entry, and its place in the map
	x.loadedBytes.Add(int64(len(e.Key) + len(e.Value) + overhead))
}

// Bytes returns the memory that only snapshots keep alive, and the size of the spaces at the cut.
func (s *Snapshot) Bytes() (pinned, size int64) {
	for id, x := range s.all() {
		if s.p.Has(id) {
			pinned += x.image.Pinned(x.table)
		} else {
			pinned += x.size
		}
		pinned, size = pinned+x.loadedBytes.Load(), size+x.size
	}
	return pinned, size
}
