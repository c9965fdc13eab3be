package arena

import (
	"sync/atomic"
	"unsafe"
)

// A record that nobody has been given is written over where it lies: neither directory changes, and no
// garbage is made. So it goes with an entry that is written more often than read, and on a replica
// that nobody reads.
//
// Readers and writer settle who has the record in one word of its header. Whoever hands it out marks
// it as lent, for good. The writer marks one without a mark as busy, for the time of the copy. A reader
// who comes meanwhile does not wait: it gets a stand-in, where the new record is whole already.

// The marks of a record. They share a word with the length of its value.
const (
	markLent uint32 = (MaxValueLen + 1) << iota
	markBusy
	markDead // it is garbage; only the writer looks at that
)

// maxOverwritten bounds the records that are written over, and so a stand-in.
const maxOverwritten = 1 << 10

// StandIn is the memory of a record's stand-in. A goroutine that writes to many tables in turn is faster
// with one for all, which stays in its processor's cache. The zero value is ready.
type StandIn struct{ record *[]byte }

// word returns the marks with the length of the value.
func (r Record) word() *atomic.Uint32 {
	return (*atomic.Uint32)(unsafe.Pointer(&r.buf[wordAt])) //nolint:gosec // a record is aligned, and has its whole header
}

func (r Record) marked(mark uint32) bool { return r.word().Load()&mark != 0 }

// lend returns a record as one that never changes.
func (t *Table) lend(r Record) Record {
	if !r.marked(markLent) {
		r.word().Or(markLent)
	}
	if r.marked(markBusy) {
		// If it is still busy, the writer has yet to see that it is lent, and to give this stand-in up.
		if standIn := t.standIn.Load(); r.marked(markBusy) {
			return recordAt(*standIn)
		}
	}
	return r
}

// overwrite writes over a record, if the new one has its size and form and nobody else can have it,
// and reports whether it did. Key, order, kind and size stay, so that a search may pass it meanwhile.
func (t *Table) overwrite(s *StandIn, r Record, m *Meta, value []byte) bool {
	size, was := recordLen(r.Key(), m, value), uint32(r.valueLen())
	if r.marked(markLent) || r.Version() <= t.imaged ||
		size != r.Size() || size > maxOverwritten || m.Kind != r.Kind() || m.flags() != r.flags() {
		return false
	}
	if s.record == nil || len(*s.record) < size {
		s.record = new(make([]byte, size))
	}
	encode(*s.record, r.Key(), m, value)
	if t.standIn.Load() != s.record {
		t.standIn.Store(s.record)
	}
	if !r.word().CompareAndSwap(was, was|markBusy) {
		return false
	}
	t.newest = max(t.newest, m.Version)
	copy(r.buf[encodeMeta(r.buf, m)+r.keyLen():], value)
	if r.word().Add(uint32(len(value))-was-markBusy)&markLent != 0 {
		s.record = nil // a reader may have it
	}
	return true
}
