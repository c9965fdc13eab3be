package space

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// Entries of a space with a memory limit may rest in the archive: in the stores of
// the replicas alone, and no longer in the partition. The partition does not keep
// their keys, which could be many times what the limit allows. So it cannot tell an
// archived entry from none, and a command that names a key which it does not know is
// refused whole, with CodeArchived, before anything of it takes effect. Whoever
// proposes commands looks such keys up in a store, brings what is there by OpLoad, and
// proposes the command again.
//
// # Why what is loaded is never old
//
// An entry is archived once the stores of a majority have the change that made it, by
// the watermark that the replicas have agreed on. OpLoad says how far the store had
// come that was asked, and is refused if that is below the same watermark: then the
// store has whatever was archived. What the store has and the partition has removed
// since is on the list of absent keys, which keeps removals until the watermark has
// passed them. A key that a prepared transaction locks is there or is absent: nobody
// else creates it, and what is locked is not archived.
//
// Neither loading nor archiving is a change: subscribers and sinks hear nothing of it,
// and an entry keeps version, order and lease.

// archived is what a space knows of its entries in the archive.
type archived struct {
	// Any goroutine may read count and loads. For them, count rises before an entry leaves the table. It falls
	// after the entry is back and loads has risen.
	count atomic.Int64
	loads atomic.Uint64
	// since is the change from which on removals are on the list of absent keys: a
	// store that stands below it says nothing about what was removed before.
	since Seq
}

// absences are the keys that are known to have no entry, whatever a store says, with
// the change from which on stores know it too.
type absences struct {
	keys cutmap.Map[entryKey, Seq]
	// order has them by that change, and some that are not absent any more. It is
	// derived.
	order []absence
	total int64 // archived entries of all spaces
}

type absence struct {
	key entryKey
	seq Seq
}

const (
	// maxAbsences is how many keys are known to be absent while nothing is archived: where
	// no store follows, nobody else would ever forget them.
	maxAbsences = 1 << 16
	leastTidy   = 1 << 10
)

func newAbsences(seed maphash.Seed) absences {
	return absences{keys: cutmap.New[entryKey, Seq](func(k entryKey) uint64 { return maphash.String(seed, k.key) })}
}

func (a *absences) note(k entryKey, seq Seq) {
	cutmap.Set(&a.keys, k, seq)
	a.order = append(a.order, absence{k, seq})
}

// trim forgets the absences that every store which may be asked knows of.
func (a *absences) trim(upTo Seq) {
	n := 0
	for ; n < len(a.order) && a.order[n].seq <= upTo; n++ {
		if seq, ok := cutmap.Get(&a.keys, a.order[n].key); ok && seq == a.order[n].seq {
			cutmap.Delete(&a.keys, a.order[n].key)
		}
	}
	if a.order = a.order[n:]; len(a.order) == 0 {
		a.order = nil
	}
}

// forget drops what is known of a space that is gone.
func (a *absences) forget(id ID) {
	a.order = slices.DeleteFunc(a.order, func(x absence) bool {
		if x.key.space == id {
			cutmap.Delete(&a.keys, x.key)
		}
		return x.key.space == id
	})
}

// tidy leaves out of the order what is not absent any more, once that is most of it.
func (a *absences) tidy() {
	if len(a.order) < 2*cutmap.Len(&a.keys)+leastTidy {
		return
	}
	a.order = slices.DeleteFunc(a.order, func(x absence) bool {
		seq, ok := cutmap.Get(&a.keys, x.key)
		return !ok || seq != x.seq
	})
}

// archives reports whether entries of a space are, or may come to be, in the archive.
func (sp *entries) archives() bool { return sp.def.Archives() || sp.archived.count.Load() > 0 }

// count changes how many entries of a space are archived.
func (p *Partition) countArchived(sp *entries, by int64) {
	sp.archived.count.Add(by)
	p.absent.total += by
	p.archivedEntries.Add(by)
}

// removed notes that the entry under a key has been removed, by the last change.
func (p *Partition) removed(sp *entries, key []byte) {
	if !sp.archives() {
		return
	}
	if p.absent.total == 0 && cutmap.Len(&p.absent.keys) >= maxAbsences {
		p.forgetAbsences()
	}
	p.absent.note(entryKey{sp.def.ID, string(key)}, p.seq)
	p.absent.tidy()
}

// forgetAbsences forgets all removals so far, while nothing is archived. Entries go to the
// archive again when the stores know of them too.
func (p *Partition) forgetAbsences() {
	p.absent = newAbsences(p.seed)
	for _, sp := range p.spaces.Load().all {
		if sp.archives() {
			sp.archived.since = p.seq
		}
	}
}

// written notes that there is an entry under a key.
func (p *Partition) written(sp *entries, key []byte) {
	if cutmap.Len(&p.absent.keys) > 0 {
		cutmap.Delete(&p.absent.keys, entryKey{sp.def.ID, string(key)})
	}
}

// absentHere reports whether a key under which the partition has nothing has no entry
// in the archive either.
func (p *Partition) absentHere(sp *entries, key []byte) bool {
	if sp.archived.count.Load() == 0 {
		return true
	}
	_, absent := cutmap.Get(&p.absent.keys, entryKey{sp.def.ID, string(key)})
	return absent || p.txns.holds(sp.def.ID, key)
}

// unknown reports whether a command names a key whose entry may be archived.
func (p *Partition) unknown(c *Command) bool {
	if p.absent.total == 0 {
		return false
	}
	for i := range c.Ops {
		o := &c.Ops[i]
		if len(o.Key) == 0 {
			continue
		}
		if sp := p.space(o.Space); sp != nil {
			if _, ok := sp.table.Get(o.Key); !ok && !p.absentHere(sp, o.Key) {
				return true
			}
		}
	}
	return false
}

// stored is up to which change a store must have come to be asked about a space.
func (p *Partition) stored(sp *entries) Seq {
	i, ok := p.sink(StoreSink)
	if !ok {
		return math.MaxUint64
	}
	return max(p.sinks[i].watermark, sp.archived.since)
}

// archivable reports whether an entry may go: the stores have it, and nobody holds it.
func (p *Partition) archivable(sp *entries, r arena.Record) bool {
	i, ok := p.sink(StoreSink)
	return ok && sp.def.Archives() && p.sinks[i].watermark >= max(Seq(r.Version()), sp.archived.since) &&
		!isHidden(r) && !kindOf(r).IsStructure() && Time(r.Deadline()) == Never && !p.txns.holds(sp.def.ID, r.Key())
}

// Archived reports whether the entry under a key, if there is one, is in the archive.
// It may have come back since Get said so, or be known to be absent. Only the goroutine
// that applies may call it.
func (p *Partition) Archived(id ID, key []byte) bool {
	sp := p.space(id)
	if sp == nil {
		return false
	}
	_, here := sp.table.Get(key)
	return !here && !p.absentHere(sp, key)
}

// ArchivedAt is the change up to which a store must have come to be asked for archived
// entries of a space. Only the goroutine that applies may call it.
func (p *Partition) ArchivedAt(id ID) Seq {
	if sp := p.space(id); sp != nil {
		return p.stored(sp)
	}
	return 0
}

// Archives reports whether entries of a space are, or may come to be, in the archive.
// Any goroutine may call it.
func (p *Partition) Archives() bool {
	return p.spaces.Load().limited > 0 || p.archivedEntries.Load() > 0
}

// ArchivesSpace reports whether entries of one space are, or may come to be, in the
// archive. Any goroutine may call it.
func (p *Partition) ArchivesSpace(id ID) bool {
	sp := p.space(id)
	return sp != nil && sp.archives()
}

// MemoryLimit returns the limit of a space that archives, and otherwise 0. Any goroutine may call it.
func (p *Partition) MemoryLimit(id ID) int64 {
	if sp := p.space(id); sp != nil {
		return sp.def.archiveLimit()
	}
	return 0
}

// Needs reports whether an encoded reply refuses a command because the partition does
// not know what is under one of its keys. The command had no effect.
//
// Deprecated: It is internal to the grid.
func Needs(reply []byte) bool { return len(reply) > 0 && Code(reply[0]) == CodeArchived }

// Resident returns the bytes that a space takes in memory: entries, what is left of
// replaced ones, and tables, without indexes on fields. Any goroutine may call it.
func (p *Partition) Resident(id ID) int64 {
	if sp := p.space(id); sp != nil {
		return sp.size()
	}
	return 0
}

// ArchivedCount returns the number of entries of a space that rest in the stores alone.
// Any goroutine may call it.
func (p *Partition) ArchivedCount(id ID) int {
	if sp := p.space(id); sp != nil {
		return int(sp.archived.count.Load())
	}
	return 0
}

// Victims appends to dst the order numbers of entries that may be archived and that
// together take about so many bytes, from an order number on. spare lets an entry off
// this time. It looks at most at look entries; next is where to go on, 0 after the
// last entry. Only the goroutine that applies may call it.
func (p *Partition) Victims(dst []uint64, id ID, from uint64, bytes int64, look int, spare func(key []byte) bool) (orders []uint64, next uint64) {
	sp := p.space(id)
	if sp == nil {
		return dst, 0
	}
	for r := range sp.table.Ascend(from) {
		if bytes <= 0 || look == 0 || len(dst) == MaxOps {
			return dst, r.Order()
		}
		look--
		if p.archivable(sp, r) && !spare(r.Key()) {
			dst = append(dst, r.Order())
			bytes -= int64(r.Size())
		}
	}
	return dst, 0
}

// Pinned reports whether a space has no entry that could ever be archived as it is: each is a structure, is claimed or
// has a lease. It looks at most at look entries, and is false if that does not tell. Only the goroutine that applies
// may call it.
func (p *Partition) Pinned(id ID, look int) bool {
	sp := p.space(id)
	if sp == nil || sp.leases.Len() == sp.table.Len() {
		return true
	}
	for r := range sp.table.Ascend(0) {
		if look--; look < 0 || !isHidden(r) && !kindOf(r).IsStructure() && Time(r.Deadline()) == Never {
			return false
		}
	}
	return true
}

// ArchiveCommand returns the command that archives the entries of a space with these
// order numbers, ascending and at most MaxOps, as far as they may go.
//
// Deprecated: It is internal to the grid.
func ArchiveCommand(id ID, orders []uint64) Command {
	var b []byte
	last := uint64(0)
	for _, o := range orders {
		b = binary.AppendUvarint(b, o-last)
		last = o
	}
	return system(Op{Code: OpArchive, Space: id, Value: b})
}

func (p *Partition) applyArchive(o *Op) Code {
	sp := p.space(o.Space)
	if sp == nil {
		return CodeNoSpace
	}
	d := decoder{b: o.Value}
	order := uint64(0)
	for range MaxOps {
		if len(d.b) == 0 {
			break
		}
		order += d.uvarint()
		if r, ok := sp.table.ByOrder(order); ok && !d.failed && p.archivable(sp, r) {
			p.countArchived(sp, 1)
			sp.remove(r)
		}
	}
	if !d.done() {
		return CodeInvalid
	}
	return OK
}

// Stored is what a store has under a key.
//
// Deprecated: It is internal to the grid.
type Stored struct {
	Key   []byte
	Found bool
	Entry Entry // if Found
}

// LoadCommand returns the command that brings what a store has under keys of a space,
// which had come as far as at when it was asked. They are at most MaxOps, and together
// with their entries fit into a command.
//
// Deprecated: It is internal to the grid.
func LoadCommand(id ID, at Seq, found []Stored) Command {
	var b []byte
	for i := range found {
		if b = append(b, boolByte(found[i].Found)); found[i].Found {
			b = AppendEntry(b, &found[i].Entry)
		} else {
			b = appendBytes(b, found[i].Key)
		}
	}
	return system(Op{Code: OpLoad, Space: id, Match: at, Value: b})
}

// applyLoad brings entries back and learns which keys have none. What the partition
// knows by itself counts more than what a store said.
func (p *Partition) applyLoad(o *Op) Code {
	sp := p.space(o.Space)
	switch {
	case sp == nil:
		return CodeNoSpace
	case sp.archived.count.Load() == 0:
		return OK
	case o.Match < p.stored(sp):
		return CodeTrimmed
	}
	d := decoder{b: o.Value}
	for len(d.b) > 0 {
		e := Entry{}
		found := d.u8() == 1
		if found {
			e = d.entry()
		} else {
			e.Key = d.bytes()
		}
		if d.failed || len(e.Key) == 0 || len(e.Key) > MaxKeyBytes {
			return CodeInvalid
		}
		_, here := sp.table.Get(e.Key)
		switch {
		case here || p.absentHere(sp, e.Key):
		case !found:
			p.absent.note(entryKey{o.Space, string(e.Key)}, p.seq)
		case !sp.loadable(&e, o.Match):
			return CodeInvalid
		default:
			sp.put(&e, arena.Record{}, false, nil)
			sp.archived.loads.Add(1)
			p.countArchived(sp, -1)
			p.readers.loaded(o.Space, &e)
		}
	}
	return OK
}

// loadable reports whether an entry can have been archived by this space.
func (sp *entries) loadable(e *Entry, at Seq) bool {
	_, taken := sp.table.ByOrder(e.Order)
	return !taken && e.Version > 0 && e.Version <= at && e.Order > 0 && e.Order < sp.nextOrder &&
		e.Deadline == Never && !e.Claimed && !e.Kind.IsStructure() && checkValue(&sp.def, e.Kind, len(e.Value)) == OK
}

// frozenArchive is what an image has of the archive.
type frozenArchive struct {
	spaces []archivedSpace
	absent cutmap.Frozen[entryKey, Seq]
}

type archivedSpace struct {
	id    ID
	count int64
	since Seq
}

// freezeArchive cuts what a partition knows of its archive.
func (p *Partition) freezeArchive() frozenArchive {
	f := frozenArchive{absent: cutmap.Freeze(&p.absent.keys)}
	for _, sp := range p.spaces.Load().all {
		if x := sp.archived; x.count.Load() > 0 || x.since > 0 {
			f.spaces = append(f.spaces, archivedSpace{sp.def.ID, x.count.Load(), x.since})
		}
	}
	return f
}

// encode returns the binary form, which is empty if there is nothing to tell.
func (f *frozenArchive) encode() []byte {
	if len(f.spaces) == 0 && cutmap.FrozenLen(&f.absent) == 0 {
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(len(f.spaces)))
	for _, x := range f.spaces {
		b = binary.AppendUvarint(b, uint64(x.id))
		b = binary.AppendUvarint(b, uint64(x.count))
		b = binary.AppendUvarint(b, uint64(x.since))
	}
	for k, seq := range cutmap.Sorted(&f.absent, entryKey.compare) {
		b = binary.AppendUvarint(b, uint64(k.space))
		b = appendString(b, k.key)
		b = binary.AppendUvarint(b, uint64(seq))
	}
	return b
}

func (k entryKey) compare(l entryKey) int {
	return cmp.Or(cmp.Compare(k.space, l.space), strings.Compare(k.key, l.key))
}

// restoreArchive reads what encode wrote into a partition whose spaces are there.
func (p *Partition) restoreArchive(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	d := decoder{b: b}
	const spaceMin = 3
	for range d.count(MaxSpaces, spaceMin) {
		sp := p.space(ID(d.uvarint()))
		count, since := d.uvarint(), Seq(d.uvarint())
		if d.failed || sp == nil || count > math.MaxInt64 || since > p.seq {
			return &CorruptError{What: "export: archive"}
		}
		sp.archived.since = since
		p.countArchived(sp, int64(count))
	}
	for len(d.b) > 0 {
		k := entryKey{ID(d.uvarint()), d.string()}
		seq := Seq(d.uvarint())
		if d.failed || seq > p.seq {
			return &CorruptError{What: "export: absent keys"}
		}
		// Earlier versions wrote down keys of spaces that had been dropped.
		if p.space(k.space) != nil {
			p.absent.note(k, seq)
		}
	}
	if d.failed {
		return &CorruptError{What: "export: archive"}
	}
	slices.SortStableFunc(p.absent.order, func(a, b absence) int { return cmp.Compare(a.seq, b.seq) })
	return nil
}

// ArchivedIn reports whether an image has entries of a space in the archive.
func (img *Image) ArchivedIn(id ID) bool {
	return slices.ContainsFunc(img.archive.spaces, func(x archivedSpace) bool { return x.id == id && x.count > 0 })
}

// Share returns what a space with a memory limit may take in each partition of a grid
// that has so many.
func (d *Definition) Share(partitions int) int64 { return d.MemoryLimit / int64(max(partitions, 1)) }

// leastShare is the least memory that a space can keep to in one partition. The part of
// a table that is being filled stays whatever leaves it, and takes as much as the longest
// entry that shares it, up to 32 KiB; the share has to leave room beside it.
const leastShare = 64 << 10

// LeastMemoryLimit returns the lowest memory limit with which a space can be used in a
// grid of so many partitions, in bytes.
func LeastMemoryLimit(partitions int) int64 { return int64(max(partitions, 1)) * leastShare }

// ArchivedTo is the percentage of its share of memory that is left of a space when entries
// go to the archive, and to which it is loaded from a store: right after that nothing can
// go for a while, and writes need the room.
const ArchivedTo = 70

// filled reports whether a space that is being loaded has what it is to have in memory.
func (sp *entries) filled(partitions int) bool {
	return sp.def.Archives() && sp.table.Size() >= sp.def.Share(partitions)*ArchivedTo/100
}
