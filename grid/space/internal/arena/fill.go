package arena

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"sync/atomic"
)

// Filler fills an empty table with entries that come in any order, at what it costs to
// add them in their order: records grow with each, the index and the directory by order are
// built at the end from all of them. Until then no entry is found, and the table must not be
// written in any other way.
type Filler struct {
	t      *Table
	placed []placed
	hashes []uint64 // of the keys of placed
}

// placed is where the record of an order lies.
type placed struct {
	order uint64
	at    ref
}

// Fill begins to fill a table, which must be empty.
func (t *Table) Fill() *Filler {
	if t.Len() != 0 {
		panic("arena: only an empty table can be filled")
	}
	return &Filler{t: t}
}

// Reserve prepares for about n entries, before the first is added. It allocates some 24
// bytes an entry at once, so n must not be a number that a stranger declared.
func (f *Filler) Reserve(n int) {
	f.placed, f.hashes = slices.Grow(f.placed, n), slices.Grow(f.hashes, n)
}

// Add adds an entry. Key and value are copied. It panics as Put does.
func (f *Filler) Add(key []byte, m Meta, value []byte) {
	if len(key) > MaxKeyLen || len(value) > MaxValueLen {
		panic(fmt.Sprintf("arena: key of %d and value of %d bytes", len(key), len(value)))
	}
	before := f.t.slabs.capacity
	f.placed = append(f.placed, placed{m.Order, f.t.append(key, &m, value)})
	f.hashes = append(f.hashes, maphash.Bytes(f.t.index.seed, key))
	if len(f.placed)%publishEach == 0 || f.t.slabs.capacity != before {
		f.publish()
	}
}

// publishEach is how many entries are added before the table's size tells of them, if no
// slab is.
const publishEach = 64

func (f *Filler) publish() {
	n := len(f.placed)
	f.t.entries.Store(int64(n))
	// What the pages will take where orders are dense.
	f.t.pages.bytes = 8 * n
	f.t.publishSize(f.t.slabs.capacity + 8*slotsFor(n) + f.t.pages.bytes)
}

// Finish makes the entries visible. It reports whether every key and every order was one
// entry's alone; if not, the table is of no use. The filler must not be used afterwards.
func (f *Filler) Finish() bool {
	f.publish()
	if !f.t.index.fill(f.placed, f.hashes) {
		return false
	}
	f.hashes = nil
	all := sortPlaced(f.placed)
	for i := 1; i < len(all); i++ {
		if all[i-1].order == all[i].order {
			return false
		}
	}
	f.t.pages.fill(all)
	f.t.publishSize(f.t.Bytes().Total())
	f.placed = nil
	return true
}

// fill enters records into an index without any, one segment after the other, so that each
// is in the processor's cache while it is filled. It reports whether no key came twice.
func (x *index) fill(all []placed, hashes []uint64) bool {
	if len(all) == 0 {
		return true
	}
	x.reserve(len(all))
	dir := x.dir.Load()
	slots, ends := bySegment(all, hashes, dir.depth)
	at := 0
	for s := range dir.segments {
		g := dir.segments[s].Load()
		for ; at < ends[s]; at++ {
			if !x.add(g, slots[at]) {
				return false
			}
		}
	}
	return true
}

// bySegment returns the slots of all records by the upper depth bits of their hashes, and
// where those of each segment end.
func bySegment(all []placed, hashes []uint64, depth int) (slots []uint64, ends []int) {
	ends = make([]int, 1<<depth)
	for _, h := range hashes {
		ends[h>>(64-depth)]++
	}
	at := 0
	for s, n := range ends {
		ends[s] = at // where the next one goes
		at += n
	}
	slots = make([]uint64, len(all))
	for i, h := range hashes {
		s := h >> (64 - depth)
		slots[ends[s]] = h&tagMask<<refBits | uint64(all[i].at)
		ends[s]++
	}
	return slots, ends
}

// add enters a slot whose segment is or was g, unless its key is there.
func (x *index) add(g *segment, v uint64) bool {
	if g.full() { // it has been replaced, or will be now
		var p place
		if x.find(x.keyOf(v), &p); p.ref == 0 {
			x.insert(&p, ref(v&refMask))
		}
		return p.ref == 0
	}
	i := g.home(v >> refBits)
	for ; g.slots[i] != 0; i = g.next(i) {
		if g.slots[i]>>refBits == v>>refBits && bytes.Equal(x.keyOf(g.slots[i]), x.keyOf(v)) {
			return false
		}
	}
	g.slots[i] = v
	g.live++
	g.used++
	return true
}

// keyOf returns the key of the record that a slot leads to.
func (x *index) keyOf(v uint64) []byte { return x.slabs.mustRecord(ref(v & refMask)).Key() }

const (
	digitBits = 11 // of one pass of the sort: its counts fit into the first cache
	// fewPlaced are sorted faster by comparing.
	fewPlaced = 512
)

// sortPlaced sorts by order: digit by digit from the lowest on, so that the cost of an
// entry does not grow with their number. It returns all or another slice.
func sortPlaced(all []placed) []placed {
	if len(all) < fewPlaced {
		slices.SortFunc(all, func(a, b placed) int { return cmp.Compare(a.order, b.order) })
		return all
	}
	low, high := all[0].order, all[0].order
	for i := range all {
		low, high = min(low, all[i].order), max(high, all[i].order)
	}
	to := make([]placed, len(all))
	for shift := 0; shift < 64 && (high-low)>>shift != 0; shift += digitBits {
		var next [1 << digitBits]int // where the next of a digit goes
		for i := range all {
			next[(all[i].order-low)>>shift%(1<<digitBits)]++
		}
		at := 0
		for d := range next {
			next[d], at = at, at+next[d]
		}
		for i := range all {
			d := (all[i].order - low) >> shift % (1 << digitBits)
			to[next[d]] = all[i]
			next[d]++
		}
		all, to = to, all
	}
	return all
}

// fill enters entries, ascending by order, into an empty directory. Blocks with many get
// dense pages, those between them share sparse ones.
func (s *pages) fill(all []placed) {
	s.bytes = 0
	var made []*page
	add := func(p *page) { made, s.bytes = append(made, p), s.bytes+p.size() }
	few := 0 // all[few:at] have no page yet
	for at := 0; at < len(all); {
		first, end := block(all[at].order), at+1
		for end < len(all) && all[end].order-first < blockLen {
			end++
		}
		dense := end-at >= minDense
		if few < at && (dense || end-few > maxPairs) {
			add(sparseOf(all[few:at], s.images))
			few = at
		}
		if dense {
			add(denseOf(all[at:end], s.images))
			few = end
		}
		at = end
	}
	if few < len(all) {
		add(sparseOf(all[few:], s.images))
	}
	if len(made) == 0 {
		s.root.Store(nil)
		return
	}
	root := &pageRoot{leaves: make([]atomic.Pointer[pageLeaf], (len(made)+maxLeaf-1)/maxLeaf)}
	for i := range root.leaves {
		leaf := newLeaf(made[i*maxLeaf : min((i+1)*maxLeaf, len(made))])
		root.firsts = append(root.firsts, leaf.firsts[0])
		root.leaves[i].Store(leaf)
	}
	root.firsts[0] = 0
	s.root.Store(root)
}

func sparseOf(all []placed, cut uint64) *page {
	p := newSparse(block(all[0].order), len(all), cut)
	for i, e := range all {
		p.orders[i], p.slots[i] = e.order, uint64(e.at)
	}
	p.live = len(all)
	p.count.Store(int32(len(all)))
	return p
}

// denseOf makes a page of entries of one block.
func denseOf(all []placed, cut uint64) *page {
	p := newDense(block(all[0].order), cut)
	for _, e := range all {
		p.slots[e.order-p.first] = uint64(e.at)
	}
	p.live = len(all)
	return p
}
