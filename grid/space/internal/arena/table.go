package arena

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"iter"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

// Table holds the entries of one space in one partition.
//
// One goroutine writes: only it may call Find, Peek, Put, PutWith, Delete, Reserve, Bytes and Image. Any
// goroutine may call Get, ByOrder, Ascend, Len, Live and Size at any time, also while
// the writer works; none of them waits. An empty table takes a few hundred bytes.
//
// What a reader holds is never wrong, only old. During its call a write becomes
// visible to all readers, at one moment by order and at another by key. Nothing is
// promised about two reads together: a caller who needs several entries of one
// moment takes an Image, or reads between writes.
type Table struct {
	index      index
	entries    atomic.Int64
	size       atomic.Int64 // as of the last write
	imaged     uint64       // newest, when the last image was cut: no image has a record above it
	pages      pages
	slabs      slabs
	compaction compaction
	own        StandIn

	_ [prefetch.LineBytes]byte
	written
	_ [prefetch.LineBytes]byte
}

// written is what every write changes. It lies apart, so that the rest stays in the caches of all cores.
type written struct {
	found   place                  // by Find, until the next write
	newest  uint64                 // the highest version of a record so far
	live    atomic.Int64           // bytes of the live records, as of the last write
	standIn atomic.Pointer[[]byte] // of the record that is busy, while one is: see overwrite
}

// New returns an empty table. The seed spreads the keys; tables may share one, and
// the content of a table does not depend on it.
func New(seed maphash.Seed) *Table {
	t := &Table{slabs: newSlabs()}
	t.index.seed, t.index.slabs = seed, &t.slabs
	return t
}

// Get returns the entry of a key.
func (t *Table) Get(key []byte) (Record, bool) { return t.lendIf(t.index.lookup(key)) }

// Find is Get for the writer. If its next write is of that key, it need not search again.
func (t *Table) Find(key []byte) (Record, bool) { return t.lendIf(t.Peek(key)) }

// Peek is Find for a writer that is done with the record before it puts that key, which may
// write over it.
func (t *Table) Peek(key []byte) (Record, bool) {
	t.index.find(key, &t.found)
	return t.found.rec, t.found.ref != 0
}

func (t *Table) lendIf(r Record, found bool) (Record, bool) {
	if !found {
		return Record{}, false
	}
	return t.lend(r), true
}

// place returns where a key is, or belongs, for a write. That holds until finish.
func (t *Table) place(key []byte) *place {
	if t.found.ref == 0 || !bytes.Equal(t.found.rec.Key(), key) {
		t.index.find(key, &t.found)
	}
	return &t.found
}

// ByOrder returns the entry with the given order.
func (t *Table) ByOrder(order uint64) (Record, bool) {
	for {
		r := t.pages.at(order)
		if r == 0 {
			return Record{}, false
		}
		// The slab may go between the two steps; then the page knows better.
		if rec, ok := t.slabs.record(r); ok {
			return t.lend(rec), true
		}
	}
}

// Ascend yields the entries whose order is not below from, lowest order first. An
// entry that is in the table all the while is yielded once; one that comes, goes
// or is written meanwhile is yielded, if at all, as it was at some moment of the
// walk. The walk may be left at any entry and taken up again at its order plus
// one; the writer may write inside of it.
func (t *Table) Ascend(from uint64) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for more := true; more; {
			root := t.pages.root.Load()
			if root == nil {
				return
			}
			c := root.find(from)
			if p := c.page(); p != nil && !t.walk(p, from, yield) {
				return
			}
			from, more = c.end()
		}
	}
}

// walk yields the entries of one page.
func (t *Table) walk(p *page, from uint64, yield func(Record) bool) bool {
	for i, _ := p.search(from); i < p.len(); i++ {
		r := p.load(i)
		if r == 0 {
			continue
		}
		rec, ok := t.slabs.record(r)
		if !ok {
			// The page has been replaced and its entry moved or written since.
			if rec, ok = t.ByOrder(p.order(i)); !ok {
				continue
			}
		}
		if !yield(t.lend(rec)) {
			return false
		}
	}
	return true
}

// Len returns the number of entries.
func (t *Table) Len() int { return int(t.entries.Load()) }

// Put writes an entry and reports whether the key was there. Key and value are
// copied, and may lie in the table's own memory. A new key needs an order that no
// other entry has.
//
// It panics if key or value is longer than a record can hold, or the order is
// taken: the caller has checked.
func (t *Table) Put(key []byte, m Meta, value []byte) (replaced bool) {
	return t.PutWith(nil, key, &m, value)
}

// PutWith is Put with the caller's stand-in; nil is the table's own. It may change m.Order.
func (t *Table) PutWith(s *StandIn, key []byte, m *Meta, value []byte) (replaced bool) {
	if len(key) > MaxKeyLen || len(value) > MaxValueLen {
		panic(fmt.Sprintf("arena: key of %d and value of %d bytes", len(key), len(value)))
	}
	p := t.place(key)
	if p.ref == 0 {
		r := t.append(key, m, value)
		t.pages.insert(m.Order, r)
		t.index.insert(p, r)
		t.entries.Add(1)
	} else if m.Order = p.rec.Order(); !t.overwrite(cmp.Or(s, &t.own), p.rec, m, value) {
		r := t.append(key, m, value)
		t.pages.replace(m.Order, r)
		p.set(r)
		t.slabs.discard(p.ref, p.rec)
	}
	replaced = p.ref != 0
	t.finish()
	return replaced
}

// append makes a record to which nothing leads yet.
func (t *Table) append(key []byte, m *Meta, value []byte) ref {
	t.newest = max(t.newest, m.Version)
	r, buf := t.slabs.append(recordLen(key, m, value), &t.slabs.tail)
	encode(buf, key, m, value)
	return r
}

// Delete removes the entry of a key and returns it, if it was there.
func (t *Table) Delete(key []byte) (old Record, removed bool) {
	p := t.place(key)
	if p.ref == 0 {
		return Record{}, false
	}
	t.pages.remove(p.rec.Order())
	t.index.remove(p)
	t.slabs.discard(p.ref, p.rec)
	t.slabs.shorten()
	if t.entries.Add(-1) == 0 {
		t.index.clear()
	}
	old = p.rec
	t.finish()
	return old, true
}

// finish ends every write.
func (t *Table) finish() {
	t.found.ref, t.found.rec = 0, Record{}
	t.compact()
	t.publishSize(t.slabs.capacity + t.index.bytes() + t.pages.bytes)
}

// publishSize stores the size and the live bytes if they have changed, which the size seldom does.
func (t *Table) publishSize(n int) {
	if live := int64(t.slabs.live); t.live.Load() != live {
		t.live.Store(live)
	}
	if t.size.Load() != int64(n) {
		t.size.Store(int64(n))
	}
}

// Reserve prepares an empty table for about n entries, so that a load does not
// grow the index step by step. It allocates some 14 bytes an entry at once, so n
// must not be a number that a stranger declared. A table with entries ignores it.
func (t *Table) Reserve(n int) {
	if t.Len() == 0 && n > minSegment {
		t.index.reserve(n)
		t.publishSize(t.Bytes().Total())
	}
}

// SetTight makes a small table keep to the share of garbage that a large one has, and use shorter slabs. Its writes then
// move more records. Only the writer may call it.
func (t *Table) SetTight(tight bool) { t.slabs.tight = tight }

// Size returns the bytes that the table took after the last write. Memory that
// only readers and images still hold is not counted.
func (t *Table) Size() int64 { return t.size.Load() }

// Live returns the bytes of the entries' records after the last write.
func (t *Table) Live() int64 { return t.live.Load() }

// Bytes is what a table takes.
type Bytes struct {
	Live    int // records of entries
	Garbage int // records that were replaced or removed, not yet freed
	Slabs   int // slabs: live, garbage, and the unused ends
	Index   int // the directory by key
	Pages   int // the directory by order
}

// Total returns all bytes of the table, up to small change.
func (b Bytes) Total() int { return b.Slabs + b.Index + b.Pages }

// Bytes is Size part by part, for the writer.
func (t *Table) Bytes() Bytes {
	s := &t.slabs
	return Bytes{Live: s.live, Garbage: s.used - s.live, Slabs: s.capacity, Index: t.index.bytes(), Pages: t.pages.bytes}
}
