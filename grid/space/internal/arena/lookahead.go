package arena

import (
	"hash/maphash"
	"sync/atomic"
	"unsafe"

	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

const (
	// Window is how many keys are fetched for together: about as many loads from memory as a processor
	// has under way at once.
	Window = 16
	// recordAhead is how many bytes of a record are fetched. Its length is not known before they have come.
	recordAhead = 144
)

// Lookahead brings what is about to be used of tables into the processor's cache.
//
// A look-up waits for memory several times, and each address follows from what has come before. So
// here the look-ups of several keys advance together, stage by stage: each asks for what the next one needs.
//
// It only reads, as any goroutine may, and nothing depends on what it finds. Its zero value is empty.
type Lookahead struct {
	probes [Window]probe
	n      int
}

// probe is one look-up on its way. Where it ends early, the pointers behind that stay nil.
type probe struct {
	table  *Table
	writes bool
	hash   uint64
	seg    *segment
	record []byte // from the record's beginning to the end of its slab
}

// Fetch asks for what [Lookahead.Add] reads of a table. Any goroutine may call it.
func (t *Table) Fetch() { prefetch.Read(t, 1) }

// Add notes a key that is about to be read, or written.
func (l *Lookahead) Add(t *Table, key []byte, writes bool) {
	if writes {
		prefetch.Write(&t.written, int(unsafe.Sizeof(t.written)))
	}
	p := &l.probes[l.n]
	p.table, p.writes, p.hash = t, writes, maphash.Bytes(t.index.seed, key)
	if l.n++; l.n == Window {
		l.Run()
	}
}

// Run fetches for the keys that Add has not fetched for yet.
func (l *Lookahead) Run() {
	probes := l.probes[:l.n]
	for i := range probes {
		probes[i].fetchSlot()
	}
	for i := range probes {
		if p := &probes[i]; p.seg != nil {
			p.fetchRecord()
		}
	}
	for i := range probes {
		if p := &probes[i]; p.writes && p.record != nil {
			p.fetchPage()
		}
	}
	clear(probes)
	l.n = 0
}

// fetchSlot asks for the slot where the search for the key begins.
func (p *probe) fetchSlot() {
	if dir := p.table.index.dir.Load(); dir != nil {
		p.seg = dir.at(p.hash).Load()
		prefetch.Read(&p.seg.slots[p.seg.home(p.hash&tagMask)], 1)
	}
}

// fetchRecord follows the first slot with the key's tag, which nearly always is the key's.
func (p *probe) fetchRecord() {
	tag := p.hash & tagMask
	for i := p.seg.home(tag); ; i = p.seg.next(i) {
		v := atomic.LoadUint64(&p.seg.slots[i])
		if v == 0 {
			return
		}
		r := ref(v & refMask)
		if v>>refBits != tag || r == 0 {
			continue
		}
		if s := p.table.slabs.dir.Load().at(r.id()); s != nil {
			if p.record = s.buf[r.at():]; p.writes {
				prefetch.Write(&p.record[0], recordAhead)
			} else {
				prefetch.Read(&p.record[0], recordAhead)
			}
		}
		return
	}
}

// fetchPage asks for the slot in the directory by order that a write replaces, as it does once the record is lent.
func (p *probe) fetchPage() {
	if !(Record{p.record}).marked(markLent) {
		return
	}
	root, order := p.table.pages.root.Load(), Record{p.record}.Order()
	if root == nil {
		return
	}
	c := root.find(order)
	if page := c.page(); page != nil {
		if i, ok := page.search(order); ok {
			prefetch.Write(&page.slots[i], 1)
		}
	}
}
