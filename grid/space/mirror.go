package space

import (
	"hash/maphash"
	"math"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
)

// Estimated bytes that an entry takes beyond its record: in the table's directories, and in each index.
const (
	directoryBytes = 24
	indexBytes     = 24
)

// Mirror is a copy of one space in one partition, with its indexes. It applies no commands: its
// owner fills it from a snapshot and keeps it current from the changelog. Entries keep their
// versions, order and deadlines. Nothing expires in a mirror, so readers must check deadlines.
//
// Put, Delete, Redefine and Content need exclusive access. The other methods may run concurrently
// with each other. Entries that a mirror returns never change.
//
// Deprecated: It is internal to the grid.
type Mirror struct {
	// entries is always an *entries. The API reaches mirrors through views, and with that type here, each of
	// its importers would compile the generic code of the indexes again.
	entries any
}

func mirrored(m *Mirror) *entries { return m.entries.(*entries) }

// NewMirror returns an empty mirror with the indexes of a definition.
//
// Deprecated: It is internal to the grid.
func NewMirror(def *Definition) *Mirror {
	return &Mirror{newEntries(indexesOf(def), maphash.MakeSeed())}
}

// indexesOf returns what the indexes of a definition depend on.
func indexesOf(def *Definition) Definition {
	c := def.Clone()
	return Definition{Indexes: c.Indexes, Fields: c.Fields}
}

// Put adds or replaces an entry, and copies it. An entry that is claimed is removed instead. It
// fails with a *CorruptError if no partition could have held the entry together with the others.
func (m *Mirror) Put(e *Entry) error {
	if e.Claimed {
		m.Delete(e.Key)
		return nil
	}
	if len(e.Key) == 0 || len(e.Key) > MaxKeyBytes || len(e.Value) > MaxValueBytes || e.Order == 0 {
		return &CorruptError{What: "entry for a view"}
	}
	old, existed := mirrored(m).table.Peek(e.Key)
	if existed && old.Order() != e.Order {
		mirrored(m).remove(old)
		existed = false
	}
	if !existed && e.Order < mirrored(m).nextOrder {
		if _, taken := mirrored(m).table.ByOrder(e.Order); taken {
			return &CorruptError{What: "entry for a view: its order number is taken"}
		}
	}
	mirrored(m).put(e, old, existed, nil)
	return nil
}

// Delete removes the entry under a key, if there is one.
func (m *Mirror) Delete(key []byte) {
	if old, ok := mirrored(m).table.Peek(key); ok {
		mirrored(m).remove(old)
	}
}

// Redefine changes the indexes to those of a definition. It builds new ones before it returns.
func (m *Mirror) Redefine(def *Definition) {
	m.entries = mirrored(m).redefine(indexesOf(def))
	for _, x := range mirrored(m).indexes {
		if !x.built() {
			mirrored(m).extend(x, math.MaxInt)
		}
	}
}

// Get returns the entry under a key.
func (m *Mirror) Get(key []byte) (Entry, bool) {
	r, ok := mirrored(m).table.Get(key)
	if !ok {
		return Entry{}, false
	}
	return entryOf(r), true
}

// Match calls fn for the entries that match a filter, in the order of their first write, until fn
// returns false. It scans all entries if no index applies.
func (m *Mirror) Match(f *Filter, fn func(Entry) bool) {
	mirrored(m).match(&f.f, 0, true, func(r arena.Record) bool { return fn(entryOf(r)) })
}

// Count returns the number of entries whose lease has not ended at now.
func (m *Mirror) Count(now Time) int {
	n := mirrored(m).table.Len()
	mirrored(m).leases.AscendFrom(0, 0, func(deadline, _ uint64) bool {
		if Time(deadline) > now {
			return false
		}
		n--
		return true
	})
	return n
}

// Bytes estimates the memory that the entries and their indexes take, without garbage.
func (m *Mirror) Bytes() int64 {
	return int64(mirrored(m).table.Bytes().Live + mirrored(m).table.Len()*(directoryBytes+indexBytes*len(mirrored(m).indexes)))
}

// Content returns a snapshot of the entries, which stays readable while the mirror changes.
func (m *Mirror) Content() *Content { return &Content{table: mirrored(m).table.Image()} }
