package space

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"io"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// maxSectionBytes bounds one section of an export: a single entry or change
// beyond the usual cut, and nothing more. A change has two values, the one before
// and the one after.
const maxSectionBytes = 2*sectionBytes + 2*MaxValueBytes + 4*MaxKeyBytes

// Restore reads an export and returns the partition, built aside: on an error
// nothing has been touched. It reads exactly the export and blocks as r does.
//
// Deprecated: It is internal to the grid.
func Restore(r io.Reader) (*Partition, error) {
	return RestoreSpilling(r, func(*Changelog) {})
}

// RestoreSpilling is Restore for an export whose changes may not fit into memory. spill is
// called whenever some have been read, and may Spill them.
//
// Deprecated: It is internal to the grid.
func RestoreSpilling(r io.Reader, spill func(*Changelog)) (*Partition, error) {
	b := restorer{held: map[heldEntry]bool{}, spill: spill}
	var room bytes.Buffer
	for b.last != sectionEnd {
		kind, content, err := readSection(r, &room)
		if err != nil {
			return nil, err
		}
		if kind < b.last || (b.p == nil) != (kind == sectionHeader) {
			return nil, &CorruptError{What: "export: sections out of order"}
		}
		// Spaces and their entries alternate.
		if kind != sectionEntries && kind != sectionElements && kind != sectionExpired {
			b.last = kind
		}
		if err := b.section(kind, content); err != nil {
			return nil, err
		}
	}
	return b.p, nil
}

// readSection reads one section; its content is allocated as it arrives, not as
// it is announced. Entries and changes, which are copied out of it, are read into room
// and are good until the next call.
func readSection(r io.Reader, room *bytes.Buffer) (byte, []byte, error) {
	var head [sectionPrefix]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, fmt.Errorf("space: export ends early: %w", err)
	}
	n := binary.LittleEndian.Uint32(head[1:])
	if n > maxSectionBytes {
		return 0, nil, &CorruptError{What: "export: section length"}
	}
	content := room
	if content.Reset(); head[0] != sectionEntries && head[0] != sectionElements && head[0] != sectionChanges {
		content = new(bytes.Buffer)
	}
	if _, err := io.CopyN(content, r, int64(n)); err != nil {
		return 0, nil, fmt.Errorf("space: export ends early: %w", err)
	}
	if binary.LittleEndian.Uint32(head[5:]) != sectionSum(head[:5], content.Bytes()) {
		return 0, nil, &CorruptError{What: "export: checksum"}
	}
	return head[0], content.Bytes(), nil
}

// heldEntry names an entry that has a claim.
type heldEntry struct {
	space ID
	order uint64
}

type restorer struct {
	p        *Partition
	sp       *entries
	last     byte
	entries  uint64
	next     Seq // of the next change
	answers  []byte
	claimed  Seq // the last claim read
	held     map[heldEntry]bool
	waiting  []byte
	txns     []byte
	archive  []byte
	spill    func(*Changelog)
	elements elementLoader // of sp
}

func (b *restorer) section(kind byte, content []byte) error {
	if kind != sectionEntries && kind != sectionElements {
		if err := b.elements.finish(b.sp); err != nil {
			return err
		}
	}
	d := decoder{b: content}
	switch kind {
	case sectionHeader:
		return b.header(&d)
	case sectionSpace:
		def := d.definition()
		if d.failed || def.Validate() != nil || b.p.space(def.ID) != nil {
			return &CorruptError{What: "export: space"}
		}
		b.sp = newEntries(def, b.p.seed)
		if b.sp.readPlaces(&d); !d.done() {
			return &CorruptError{What: "export: space"}
		}
		b.p.setSpace(def.ID, b.sp)
	case sectionEntries:
		return b.readEntries(&d)
	case sectionElements:
		return b.elements.readSection(&d)
	case sectionExpired:
		return b.readExpired(&d)
	case sectionChanges:
		for len(d.b) > 0 {
			var c Change
			d.change(&c)
			if d.failed || c.Seq != b.next || c.Seq > b.p.seq {
				return &CorruptError{What: "export: change"}
			}
			b.p.log.append(&c)
			b.next++
		}
		b.spill(b.p.log)
	case sectionSessions:
		b.answers = append(b.answers, content...)
	case sectionClaims:
		for len(d.b) > 0 {
			if err := b.claim(&d); err != nil {
				return err
			}
		}
	case sectionWaiting:
		b.waiting = append(b.waiting, content...)
	case sectionTxns:
		b.txns = append(b.txns, content...)
	case sectionArchive:
		b.archive = append(b.archive, content...)
	case sectionBacklogs:
		return b.readBacklogs(&d)
	case sectionEnd:
		return b.end(&d)
	default:
		return &CorruptError{What: fmt.Sprintf("export: unknown section %d", kind)}
	}
	return nil
}

func (b *restorer) readEntries(d *decoder) error {
	for len(d.b) > 0 {
		e := d.entry()
		if d.failed || b.sp == nil || len(e.Key) == 0 || len(e.Key) > MaxKeyBytes || e.Order == 0 || e.Order >= b.sp.nextOrder {
			return &CorruptError{What: "export: entry"}
		}
		if err := b.sp.load(&e); err != nil {
			return err
		}
		b.elements.addRoot(&e)
		b.entries++
	}
	return nil
}

func (b *restorer) header(d *decoder) error {
	v := d.u8()
	if v < exportFirst || v > exportBased {
		return fmt.Errorf("space: export has format %d, this program reads %d (use a newer program)", v, exportBased)
	}
	seed := maphash.MakeSeed()
	p := &Partition{
		id: PartitionID(d.uvarint()), seed: seed, applied: applied{prep: &prepared{}},
		claims: newClaims(), sessions: newSessions(), txns: newTransactions(), absent: newAbsences(seed),
	}
	p.history = d.history()
	p.origin.History = d.history()
	p.origin.Seq = Seq(d.uvarint())
	p.epoch = Epoch(d.uvarint())
	p.seq = Seq(d.uvarint())
	p.clock = Time(d.uvarint())
	p.wallAt = Time(d.uvarint())
	p.floor = Seq(d.uvarint())
	p.wall = d.varint()
	for range d.count(MaxSinks, 2) {
		sd := decoder{b: d.bytes()}
		s := sinkState{Sink: sd.sink(), watermark: Seq(d.uvarint())}
		if !sd.done() {
			d.fail()
		}
		p.sinks = append(p.sinks, s)
	}
	if v > exportFirst {
		level := Level(d.u8())
		if p.level.Store(uint32(level)); level > NewestLevel {
			return fmt.Errorf("space: export of level %d, this program knows levels up to %d (use a newer program)", level, NewestLevel)
		}
	}
	if v == exportBased {
		p.base = Base{Seq: Seq(d.uvarint()), Clock: Time(d.uvarint())}
	}
	if !d.done() || p.floor > p.seq || p.base.Seq > p.floor || p.clock < 0 {
		return &CorruptError{What: "export: header"}
	}
	p.spaces.Store(&spaces{})
	p.log = newChangelog(p.floor)
	b.p, b.next = p, p.floor+1
	return nil
}

func (b *restorer) end(d *decoder) error {
	if n := d.uvarint(); !d.done() || n != b.entries || b.next != b.p.seq+1 {
		return &CorruptError{What: "export: not complete"}
	}
	hidden := int64(0)
	for _, sp := range b.p.spaces.Load().all {
		hidden += sp.hidden.count.Load()
	}
	if hidden != int64(cutmap.Len(&b.p.claims.byNumber)) {
		return &CorruptError{What: "export: hidden entries without a claim"}
	}
	b.p.log.publish()
	sd := decoder{b: b.answers}
	if len(b.answers) > 0 {
		b.p.sessions = sd.sessions()
	}
	if !sd.done() {
		return &CorruptError{What: "export: kept answers"}
	}
	if err := b.p.restoreWaits(b.waiting); err != nil {
		return err
	}
	txns, err := readTxns(b.txns)
	if err != nil {
		return err
	}
	if err := b.p.restoreTxns(&txns); err != nil {
		return err
	}
	return b.p.restoreArchive(b.archive)
}

// claim reads one claim. Each has an entry of its own, which is hidden.
func (b *restorer) claim(d *decoder) error {
	number, c, value := d.claim()
	if d.failed || number <= b.claimed || number > b.p.seq || c.epoch > b.p.epoch || cutmap.Len(&b.p.claims.byNumber) >= maxClaims {
		return &CorruptError{What: "export: claim"}
	}
	b.claimed = number
	sp := b.p.space(c.space)
	if sp == nil {
		return &CorruptError{What: "export: a claim in no space"}
	}
	r, ok := sp.table.ByOrder(c.order)
	if !ok || !isHidden(r) || b.held[heldEntry{c.space, c.order}] {
		return &CorruptError{What: "export: a claim on no hidden entry"}
	}
	b.held[heldEntry{c.space, c.order}] = true
	b.p.claims.set(number, c)
	if value != nil {
		cutmap.Set(&b.p.claims.values, number, slices.Clone(value))
	}
	return nil
}

// load adds an entry that a snapshot or a store holds. After an error the state is of
// no use any more.
func (sp *entries) load(e *Entry) error {
	if _, ok := sp.table.ByOrder(e.Order); ok {
		return &CorruptError{What: "loaded state: an order number occurs twice"}
	}
	before := sp.table.Len()
	if sp.put(e, arena.Record{}, false, nil); sp.table.Len() == before {
		return &CorruptError{What: "loaded state: a key occurs twice"}
	}
	if sp.groups != nil {
		sp.groups.fresh = sp.groups.fresh[:0] // nothing is new to those who wait
	}
	return nil
}

// Loader builds a partition from the rows of a store: the start of a new history
// whose content is that of an older one at some Seq.
//
// Deprecated: It is internal to the grid.
type Loader struct {
	p          *Partition
	partitions int
	spaces     map[ID]*loading
	txns       storedTxns
	locked     map[entryKey]struct{} // by txns
	claims     []byte                // see takeClaims
	claimed    map[heldEntry]bool    // by claims; such an entry must not stay archived
}

// loading is a space whose entries come in the order of the store.
type loading struct {
	*entries
	records  *arena.Filler
	elements elementLoader
}

// EpochGap is how far the epoch of a history that begins from a store lies above
// every epoch that a store has heard of. Leaders that came after the last stored
// change had epochs that no store has, and gave out tokens of claims under them: the
// history goes on above any number of them that there can have been, so that no
// token is ever given out again.
const EpochGap Epoch = 1 << 20

// Beginning is the history that a stored partition begins when it is loaded.
type Beginning struct {
	History History
	Above   Epoch // the highest that any store is known to have
	// Epoch and Clock are what another replica has begun the same history with; an Epoch
	// of 0 means that there is none.
	Epoch Epoch
	Clock Time
	// Partitions is how many the grid has: see Loaded.
	Partitions int
	// Base is the seq to begin at: see Loaded.
	Base Seq
}

// Loaded says what a loader starts from.
//
// Deprecated: It is internal to the grid.
type Loaded struct {
	ID      PartitionID
	History History  // the new history
	Origin  Position // what the store holds; the new history goes on above its Seq
	Epoch   Epoch    // of the last leader that the store has seen
	Clock   Time     // partition clock of the last change in the store
	// Partitions is how many the grid has, for a space with a memory limit to take
	// ArchivedTo percent of its share: the rest stays archived. 0 loads everything.
	Partitions int
	// Base is the seq that the history skips to before its first change: see [Base]. If it is
	// not above Origin.Seq, the history begins 2^32 above that. 0 skips nothing.
	Base Seq
}

// NewLoader returns a loader without spaces.
//
// Deprecated: It is internal to the grid.
func NewLoader(from Loaded) *Loader {
	p := New(from.ID, from.History)
	p.origin, p.epoch, p.seq, p.floor, p.clock = from.Origin, from.Epoch, from.Origin.Seq, from.Origin.Seq, from.Clock
	p.skipTo(from.Base)
	p.log = newChangelog(p.seq)
	return &Loader{p: p, partitions: from.Partitions, spaces: map[ID]*loading{}}
}

// Resume takes over the transactions that [Partition.Unfinished] returned where the stored
// history ended, before any entry is added: nobody else changes what they have locked. Their
// outcomes are to be asked for at once, as their coordinators speak to the history before.
func (l *Loader) Resume(unfinished []byte) (err error) {
	if l.txns, err = readTxns(l.takeClaims(unfinished)); err != nil {
		return err
	}
	l.locked = map[entryKey]struct{}{}
	for _, t := range l.txns.prepared {
		t.asks = min(t.asks, l.p.clock)
		for i := range t.keys {
			l.locked[entryKey{t.keys[i].space, string(t.keys[i].key)}] = struct{}{}
		}
	}
	return nil
}

// holds reports whether a transaction that goes on has locked a key.
func (l *Loader) holds(id ID, key []byte) bool {
	if len(l.locked) == 0 {
		return false
	}
	_, ok := l.locked[entryKey{id, string(key)}]
	return ok
}

// Define adds a space, before its entries.
func (l *Loader) Define(def Definition) error {
	if err := def.Validate(); err != nil {
		return err
	}
	if def.ID == 0 || l.p.space(def.ID) != nil {
		return &CorruptError{What: fmt.Sprintf("loaded state: space %d is defined twice or has no number", def.ID)}
	}
	sp := newEntries(def.Clone(), l.p.seed)
	if def.Archives() {
		sp.archived.since = l.p.origin.Seq
	}
	l.p.setSpace(def.ID, sp)
	l.spaces[def.ID] = &loading{entries: sp, records: sp.table.Fill()}
	return nil
}

// Expect makes room for about so many entries of a defined space, before they are added.
// It allocates some 24 bytes for each at once.
func (l *Loader) Expect(id ID, entries int) {
	if sp := l.spaces[id]; sp != nil && !sp.def.Archives() {
		sp.records.Reserve(entries)
	}
}

// Add adds an entry of a defined space, in any order. The entry is copied. That a key comes
// twice is noticed by Partition.
func (l *Loader) Add(id ID, e Entry) error {
	sp := l.spaces[id]
	if sp == nil {
		return &CorruptError{What: fmt.Sprintf("loaded state: an entry of space %d, which is not defined", id)}
	}
	if len(e.Key) == 0 || len(e.Key) > MaxKeyBytes || e.Order == 0 || e.Version == 0 || e.Version > l.p.origin.Seq {
		return &CorruptError{What: "loaded state: entry"}
	}
	sp.nextOrder = max(sp.nextOrder, e.Order+1)
	sp.listUsed()
	if l.partitions > 0 && sp.filled(l.partitions) && e.Deadline == Never && !e.Kind.IsStructure() && !l.holds(id, e.Key) &&
		!l.claimed[heldEntry{id, e.Order}] {
		l.p.countArchived(sp.entries, 1)
		return nil
	}
	// No hidden mark: hideClaimed sets it, if the claim has been carried over.
	sp.records.Add(e.Key, arena.Meta{
		Version: uint64(e.Version), Order: e.Order, Deadline: int64(e.Deadline), Kind: uint8(e.Kind), Extra: attemptsOrStamp(e.Attempts, e.Stamp),
	}, e.Value)
	sp.index(&e)
	sp.elements.addRoot(&e)
	return nil
}

// Partition returns the loaded partition. The loader must not be used afterwards.
func (l *Loader) Partition() (*Partition, error) {
	for _, sp := range l.spaces {
		if !sp.records.Finish() {
			return nil, &CorruptError{What: "loaded state: a key or an order number occurs twice"}
		}
		if err := sp.elements.finish(sp.entries); err != nil {
			return nil, err
		}
		if sp.regroup(); sp.groups != nil {
			sp.groups.fresh = nil // nothing is new to those who wait
		}
	}
	if err := l.p.restoreTxns(&l.txns); err != nil {
		return nil, err
	}
	if err := l.hideClaimed(); err != nil {
		return nil, err
	}
	return l.p, nil
}
