package arena

import (
	"hash/maphash"
	"sync/atomic"
)

const (
	// window is about how many loads from memory a processor has under way at once.
	window = 16
	// lineBytes is the length of a cache line.
	lineBytes = 64
)

// Lookahead brings what is about to be used of tables into the processor's cache.
//
// A look-up waits for memory three times, and each address follows from what has come before. So
// here the look-ups of several keys advance together, stage by stage. A stage that waits for memory
// does nothing with what it loads: then the processor goes on to the next key meanwhile.
//
// It only reads, as any goroutine may, and nothing depends on what it finds. Its zero value is empty.
type Lookahead struct {
	probes [window]probe
	n      int
}

// probe is one look-up on its way. Where it ends early, the pointers behind that stay nil.
type probe struct {
	table  *Table
	writes bool
	tag    uint64
	seg    *segment
	word   *uint64 // what the next stage loads
	record []byte  // from the record's beginning to the end of its slab
	loaded uint64  // so that the compiler keeps the loads
}

// Add notes a key that is about to be read, or written.
func (l *Lookahead) Add(t *Table, key []byte, writes bool) {
	dir := t.index.dir.Load()
	if dir == nil {
		return
	}
	h := maphash.Bytes(t.index.seed, key)
	seg := dir.at(h).Load()
	l.probes[l.n] = probe{table: t, writes: writes, tag: h & tagMask, seg: seg, word: &seg.slots[seg.home(h&tagMask)]}
	if l.n++; l.n == window {
		l.Run()
	}
}

// Run fetches for the keys that Add has not fetched for yet.
func (l *Lookahead) Run() {
	probes := l.probes[:l.n]
	loadWords(probes)
	for i := range probes {
		probes[i].findRecord()
	}
	for i := range probes {
		if p := &probes[i]; p.record != nil {
			// Only the header: what lies behind the record may be being written.
			p.loaded = uint64(p.record[0] + p.record[headerLen-1])
		}
	}
	for i := range probes {
		if p := &probes[i]; p.record != nil {
			p.loadValue()
			p.findPage()
		}
	}
	loadWords(probes)
	clear(probes)
	l.n = 0
}

func loadWords(probes []probe) {
	for i := range probes {
		if p := &probes[i]; p.word != nil {
			p.loaded, p.word = atomic.LoadUint64(p.word), nil
		}
	}
}

// findRecord follows the first slot with the key's tag, which nearly always is the key's.
func (p *probe) findRecord() {
	for i := p.seg.home(p.tag); ; i = p.seg.next(i) {
		v := atomic.LoadUint64(&p.seg.slots[i])
		if v == 0 {
			return
		}
		if r := ref(v & refMask); v>>refBits == p.tag && r != 0 {
			if s := p.table.slabs.dir.Load().at(r.id()); s != nil {
				p.record = s.buf[r.at():]
			}
			return
		}
	}
}

// loadValue loads the end of the key, and the beginning of a value that is to be read or written over.
// The writer may be at it: what is loaded is never used.
//
//go:norace
func (p *probe) loadValue() {
	r := Record{p.record}
	end := r.keyStart() + r.keyLen()
	if !p.writes || !r.marked(markLent) {
		end += min(r.valueLen(), 2*lineBytes)
	}
	p.loaded = uint64(p.record[end-1] + p.record[max(headerLen-1, end-lineBytes)])
}

// findPage finds the slot in the directory by order that a write replaces, as it does once the record is lent.
func (p *probe) findPage() {
	root := p.table.pages.root.Load()
	if !p.writes || root == nil || !(Record{p.record}).marked(markLent) {
		return
	}
	order := Record{p.record}.Order()
	c := root.find(order)
	if page := c.page(); page != nil {
		if i, ok := page.search(order); ok {
			p.word = &page.slots[i]
		}
	}
}
