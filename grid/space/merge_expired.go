package space

import (
	"bytes"
	"container/list"
)

// A write to an eventual space may reach its partition after its entry has expired there, although it was made in
// time and may renew the lease. So from LevelStrict on, the partition keeps recently expired entries, and such a
// write is merged with its entry. A deleted entry is not kept, so a delete still wins.
//
// The entries are replicated state, but no read sees them and no store has them. A write whose entry is no longer
// kept goes to the journal.

// A partition keeps expired entries up to Definition.MaxSize divided by expiredShare, within these bounds.
const (
	expiredShare    = 256
	minExpiredBytes = 2 * MaxEventualBytes
	maxExpiredBytes = 16 << 20
	// expiredOverhead is what a kept entry takes beside its key and value, in bytes.
	expiredOverhead = 224
)

// expiredEntries holds immutable entries in the order of their expiry. The zero value is empty.
type expiredEntries struct {
	queue list.List // of *Entry
	byKey map[string]*list.Element
	bytes int64
}

func expiredSize(e *Entry) int64 { return int64(2*len(e.Key) + len(e.Value) + expiredOverhead) }

// add keeps a copy of an entry.
func (x *expiredEntries) add(e Entry) {
	if x.forget(e.Key); x.byKey == nil {
		x.byKey = map[string]*list.Element{}
	}
	e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
	x.byKey[string(e.Key)] = x.queue.PushBack(&e)
	x.bytes += expiredSize(&e)
}

// get returns the entry under a key, or nil.
func (x *expiredEntries) get(key []byte) *Entry {
	if kept := x.byKey[string(key)]; kept != nil {
		return kept.Value.(*Entry)
	}
	return nil
}

func (x *expiredEntries) forget(key []byte) {
	if kept := x.byKey[string(key)]; kept != nil {
		x.bytes -= expiredSize(x.queue.Remove(kept).(*Entry))
		delete(x.byKey, string(key))
	}
}

// trim forgets the oldest entries while there are too many, or while no write could still need them.
func (x *expiredEntries) trim(def *Definition, now Time) {
	for x.bytes > 0 {
		oldest := x.queue.Front().Value.(*Entry)
		if x.bytes <= min(max(def.MaxSize/expiredShare, minExpiredBytes), maxExpiredBytes) && now.Sub(oldest.Deadline) <= maxUpdateAge {
			return
		}
		x.forget(oldest.Key)
	}
}

// freeze returns the entries for an image.
func (x *expiredEntries) freeze() []*Entry {
	all := make([]*Entry, 0, x.queue.Len())
	for kept := x.queue.Front(); kept != nil; kept = kept.Next() {
		all = append(all, kept.Value.(*Entry))
	}
	return all
}

// readExpired reads a section of expired entries, which follows the entries of their space.
func (b *restorer) readExpired(d *decoder) error {
	for len(d.b) > 0 {
		e := d.entry()
		if d.failed || b.sp == nil || b.sp.def.Mode != Eventual || len(e.Key) == 0 || e.Kind.IsStructure() || e.Deadline == Never {
			return &CorruptError{What: "export: expired entry"}
		}
		b.sp.expired.add(e)
	}
	return nil
}
