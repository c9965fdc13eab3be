package arena

import (
	"iter"
	"sort"
	"sync/atomic"
)

// Image is the content of a table at the moment it was cut. It never changes, and
// any goroutine may read it while the table is written. It keeps the slabs and
// pages of that moment in memory until it is dropped.
type Image struct {
	dir     *slabDir
	pages   []*page
	entries int
}

// Image cuts an image. Only the writer may call it. The cut copies one pointer
// for each slab and page, and no entry; afterwards the first write to each page
// copies the page (4 KiB), whether the image is still in use or not.
func (t *Table) Image() *Image {
	im := &Image{dir: t.slabs.dir.Load().clone(), entries: t.Len()}
	t.pages.images++
	t.imaged = t.newest
	if root := t.pages.root.Load(); root != nil {
		for i := range root.leaves {
			im.pages = appendPages(im.pages, root.leaves[i].Load().pages)
		}
	}
	return im
}

func appendPages(to []*page, from []atomic.Pointer[page]) []*page {
	for i := range from {
		to = append(to, from[i].Load())
	}
	return to
}

// Len returns the number of entries.
func (im *Image) Len() int { return im.entries }

// Ascend yields all entries, lowest order first.
func (im *Image) Ascend() iter.Seq[Record] { return im.AscendFrom(0) }

// AscendFrom yields the entries whose order is not below from, lowest order first.
func (im *Image) AscendFrom(from uint64) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for _, p := range im.pages[max(im.floor(from), 0):] {
			for i, _ := p.search(max(from, p.first)); i < p.len(); i++ {
				if r := p.load(i); r != 0 && !yield(im.record(r)) {
					return
				}
			}
		}
	}
}

// ByOrder returns the entry with the given order.
func (im *Image) ByOrder(order uint64) (Record, bool) {
	if i := im.floor(order); i >= 0 {
		if r := im.pages[i].at(order); r != 0 {
			return im.record(r), true
		}
	}
	return Record{}, false
}

// floor returns the index of the last page that begins at or below an order, or -1.
func (im *Image) floor(order uint64) int {
	return sort.Search(len(im.pages), func(i int) bool { return im.pages[i].first > order }) - 1
}

func (im *Image) record(r ref) Record {
	rec, ok := im.dir.record(r)
	if !ok {
		panic("arena: an image lacks a slab")
	}
	return rec
}

// Pinned returns the bytes of the image's slabs that its table has freed since, and that therefore
// only images keep in memory. Any goroutine may call it.
func (im *Image) Pinned(t *Table) (bytes int64) {
	if im.dir == nil {
		return 0
	}
	live := t.slabs.dir.Load()
	for i := range im.dir.slabs {
		if s := im.dir.slabs[i].Load(); s != nil && (live == nil || live.at(s.id) != s) {
			bytes += int64(len(s.buf))
		}
	}
	return bytes
}
