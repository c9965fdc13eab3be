package arena

import (
	"math/bits"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

const (
	// A slab holds about a quarter of the table's live bytes when it is made,
	// within these bounds: an almost empty table stays small, and its unfinished
	// slab, which is never compacted, is a bounded part of it.
	minSlabLen  = 4 << 10
	maxSlabLen  = 128 << 10
	slabsOfLive = 4
	// tightSlabsOfLive replaces that in a tight table.
	tightSlabsOfLive = 16
	// keptSlabs is how many times shorter those of compaction are: the second
	// unfinished slab is to take next to nothing.
	keptSlabs = 4

	// ownSlabLen is the longest record that shares a slab. A longer one leaves no
	// unused end behind in a slab of its own, and is freed alone.
	ownSlabLen = 16 << 10

	// A reference is a slab's number and the record's place in it, in units.
	placeBits = 14 // maxSlabLen / unit
	idBits    = 30
	refBits   = idBits + placeBits

	// minSlabDir is the length of a table's first slab directory.
	minSlabDir = 8
)

// ref says where a record lies: slab number, then place in the slab. No slab has
// the number 0, so 0 is no reference.
type ref uint64

func makeRef(id uint64, at int) ref { return ref(id<<placeBits | uint64(at/unit)) }

func (r ref) id() uint64 { return uint64(r >> placeBits) }
func (r ref) at() int    { return int(r&(1<<placeBits-1)) * unit }

// slab is a run of records. Readers use id and buf, and that only where a published
// reference leads them; the writer appends behind that.
type slab struct {
	id  uint64
	buf []byte
	_   [prefetch.LineBytes - 32]byte // the writer's account is not in the line that readers load

	used   int  // bytes appended
	dead   int  // of these, bytes of records that are garbage
	own    bool // it holds one long record alone
	bucket int  // which list of victims it is in, or notListed

	prev, next *slab
	_          [prefetch.LineBytes - 48]byte
}

const notListed = -1

// slabDir leads from slab numbers to slabs: each is at its number modulo the length, which is a
// power of two. Numbers are chosen so that no two slabs meet, and at most half of the places are in use.
type slabDir struct {
	slabs []atomic.Pointer[slab]
}

func (d *slabDir) place(id uint64) *atomic.Pointer[slab] {
	return &d.slabs[id&uint64(len(d.slabs)-1)]
}

// at returns a slab, or nil if it is gone (or newer than this directory).
func (d *slabDir) at(id uint64) *slab {
	if s := d.place(id).Load(); s != nil && s.id == id {
		return s
	}
	return nil
}

// record returns the record at a reference, and false if its slab is gone.
func (d *slabDir) record(r ref) (Record, bool) {
	s := d.at(r.id())
	if s == nil {
		return Record{}, false
	}
	return recordAt(s.buf[r.at():]), true
}

// clone copies the directory, not the slabs.
func (d *slabDir) clone() *slabDir {
	if d == nil {
		return nil
	}
	c := &slabDir{slabs: make([]atomic.Pointer[slab], len(d.slabs))}
	for i := range d.slabs {
		if s := d.slabs[i].Load(); s != nil {
			c.slabs[i].Store(s)
		}
	}
	return c
}

// doubled returns a directory of the same slabs that is twice as long.
func (d *slabDir) doubled() *slabDir {
	if d == nil {
		return &slabDir{slabs: make([]atomic.Pointer[slab], minSlabDir)}
	}
	c := &slabDir{slabs: make([]atomic.Pointer[slab], 2*len(d.slabs))}
	for i := range d.slabs {
		if s := d.slabs[i].Load(); s != nil {
			c.place(s.id).Store(s)
		}
	}
	return c
}

// slabs is all slabs of a table: the directory that readers use, the unfinished
// ones, and the account of garbage in the finished ones.
type slabs struct {
	dir atomic.Pointer[slabDir]

	// The unfinished slabs: where entries are written, and where compaction puts the
	// records that it moves. These are older, and mostly of keys that are seldom
	// written; among the others they would be moved again and again.
	tail, kept *slab // nil at first
	nextID     uint64
	idMask     uint64 // numbers come round after it
	tight      bool   // see Table.SetTight

	count    int // of slabs
	live     int // bytes of live records
	used     int // bytes of records, live or not
	capacity int // bytes of all slabs

	// The finished slabs that records share, in lists by their part of garbage.
	sealedUsed, sealedDead int
	victims                [victimBuckets]*slab
}

func newSlabs() slabs { return slabs{nextID: 1, idMask: 1<<idBits - 1} }

// record is slabDir.record in the directory of this moment.
func (s *slabs) record(r ref) (Record, bool) { return s.dir.Load().record(r) }

// mustRecord is for the writer, which knows that the slab is there.
func (s *slabs) mustRecord(r ref) Record {
	rec, ok := s.record(r)
	if !ok {
		panic("arena: a live reference leads to no slab")
	}
	return rec
}

// append finds room for a record of n bytes, at the end of one of the unfinished slabs,
// and returns it with its reference. Nothing leads there yet: the caller fills it, then
// publishes the reference.
func (s *slabs) append(n int, end **slab) (ref, []byte) {
	sl := *end
	if n > ownSlabLen {
		sl = s.add(n)
		sl.own = true
	} else if sl == nil || sl.used+n > len(sl.buf) {
		s.seal(end)
		shorter := 1
		if end == &s.kept {
			shorter = keptSlabs
		}
		sl = s.add(s.slabLen(n, shorter))
		*end = sl
	}
	at := sl.used
	sl.used += n
	s.used += n
	s.live += n
	return makeRef(sl.id, at), sl.buf[at : at+n : at+n]
}

// slabLen chooses the length of the next slab, which must hold n bytes, some times shorter
// than usual.
func (s *slabs) slabLen(n, shorter int) int {
	if s.tight { // a multiple of n, so that records of one size leave no unused end
		return max(min(max(s.live/tightSlabsOfLive, minSlabLen), maxSlabLen)/shorter/n, 1) * n
	}
	want := max(s.live/slabsOfLive/shorter, n, minSlabLen)
	return min(1<<bits.Len(uint(want-1)), maxSlabLen/shorter)
}

// seal finishes a slab: what it holds may be compacted from now on.
func (s *slabs) seal(end **slab) {
	sl := *end
	if sl == nil {
		return
	}
	*end = nil
	s.sealedUsed += sl.used
	s.sealedDead += sl.dead
	if sl.dead == sl.used {
		s.free(sl)
		return
	}
	s.list(sl)
}

// add makes a slab of n bytes and enters it into the directory.
func (s *slabs) add(n int) *slab {
	dir := s.dir.Load()
	if s.count++; dir == nil || 2*s.count > len(dir.slabs) {
		dir = dir.doubled()
		s.dir.Store(dir)
	}
	for s.nextID == 0 || dir.place(s.nextID).Load() != nil {
		s.nextID = (s.nextID + 1) & s.idMask
	}
	sl := &slab{id: s.nextID, buf: make([]byte, n), bucket: notListed}
	s.nextID = (s.nextID + 1) & s.idMask
	dir.place(sl.id).Store(sl)
	s.capacity += n
	return sl
}

// discard marks and accounts for a record that has become garbage: nothing leads to it
// any more. A slab without live records is freed at once, but for the tail.
func (s *slabs) discard(r ref, rec Record) {
	rec.markDead()
	sl, n := s.dir.Load().at(r.id()), rec.Size()
	sl.dead += n
	s.live -= n
	switch {
	case sl == s.kept && sl.dead == sl.used:
		s.seal(&s.kept) // which frees it
		return
	case sl == s.tail, sl == s.kept:
		return
	}
	if !sl.own {
		s.sealedDead += n
	}
	if sl.dead == sl.used {
		s.free(sl)
		return
	}
	s.relist(sl)
}

// shorten finishes the slab where entries are written once it is far too long for what is
// left in the table: it would stay whatever goes.
func (s *slabs) shorten() {
	const short = 4 * minSlabLen
	if sl := s.tail; sl != nil && len(sl.buf) > max(short, 2*s.live) {
		s.seal(&s.tail)
	}
}

// free removes a finished slab without live records. Readers that hold one of
// its records keep its bytes; references to it lead nowhere from now on.
func (s *slabs) free(sl *slab) {
	s.unlist(sl)
	s.dir.Load().place(sl.id).Store(nil)
	s.count--
	if !sl.own {
		s.sealedUsed -= sl.used
		s.sealedDead -= sl.dead
	}
	s.used -= sl.used
	s.capacity -= len(sl.buf)
}
