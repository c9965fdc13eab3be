package space

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
	"github.com/spacegrid/spacegrid/grid/space/internal/pairtree"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

// Partition is all that one partition holds: entries, indexes, changelog, kept
// answers, clock, epoch, watermarks and definitions.
//
// One goroutine at a time may call the methods that change it, and it is this
// goroutine that may also call everything else. Get, View and the Changelog's
// Read may be called by any goroutine at any time.
//
// Deprecated: It is internal to the grid.
type Partition struct {
	friendAccess

	// These two come first: it is the line that Lookahead fetches.
	spaces atomic.Pointer[spaces]
	log    *Changelog

	id      PartitionID
	history History
	// origin is where this history began: the history and Seq that a cold start
	// loaded. A store that stands exactly there may follow on.
	origin Position
	base   Base
	epoch  Epoch
	level  atomic.Uint32 // a Level; changed by Apply alone
	// wall is the wall clock, in nanoseconds since 1970, when the clock stood at
	// wallAt: Apply decides nothing by it. See clock.go.
	wall   int64
	wallAt Time
	floor  Seq // changes at or below it may have been trimmed

	sinks    []sinkState // ascending by id
	claims   *claims
	sessions sessions
	waits    waits
	txns     transactions
	absent   absences
	readers  readerState
	// archivedEntries is the number of archived entries, for other goroutines.
	archivedEntries atomic.Int64
	expiredEntries  atomic.Int64                  // see TakeExpired
	backlogs        atomic.Pointer[[]sinkBacklog] // replaced, never changed

	seed maphash.Seed // of key tables and indexes; never leaves the process
	// unbuilt names the spaces with an index that is still being built.
	unbuilt    []ID
	active     activeSpaces
	predicates predicates // scratch: decoded before
	// group is nil unless a replica serves the partition. readerState is the version of what loading depends on.
	group       *partitionGroup
	readerState atomic.Uint64

	_ [prefetch.LineBytes]byte
	applied
	_ [prefetch.LineBytes]byte
}

// applied is what every command writes of a partition. It lies apart, so that the rest stays in the
// caches of all cores that take turns at it.
type applied struct {
	seq   Seq
	clock Time
	// busy is odd while Apply works, so that View can tell.
	busy   atomic.Uint64
	prep   *prepared // scratch of Apply
	mark   uint64    // of the last command, if it was an OpDigest
	unread error     // why the last command could not be read
	// commit is the mark of the command that is being applied. The Term of its stamp is 0 if it has none.
	commit order.Mark
	// checks has the results of the last command's count checks. givenChecks has those that a copy is to repeat.
	checks, givenChecks checkResults
}

// Position is a place in one history.
type Position struct {
	History History
	Seq     Seq
}

type sinkState struct {
	Sink
	watermark Seq
}

// New returns an empty partition that begins a history.
//
// Deprecated: It is internal to the grid.
func New(id PartitionID, history History) *Partition {
	seed := maphash.MakeSeed()
	p := &Partition{
		id: id, history: history,
		claims: newClaims(), sessions: newSessions(), txns: newTransactions(), absent: newAbsences(seed),
		log: newChangelog(0), seed: seed, applied: applied{prep: &prepared{}},
	}
	p.beginWaits()
	p.spaces.Store(&spaces{})
	return p
}

// ID returns the partition's number.
func (p *Partition) ID() PartitionID { return p.id }

// Level returns what the partition decides and keeps by. It only grows. Any goroutine may
// call it.
func (p *Partition) Level() Level { return Level(p.level.Load()) }

// Unread says why the last command that was applied could not be read, nil if it could, or if
// it was refused for that as it is at LevelFirst. The replica must not go on: the others can
// read it. Only the goroutine that applies may call it.
func (p *Partition) Unread() error { return p.unread }

// Status is a summary of a partition, for decisions of its shell and for people.
//
// Deprecated: It is internal to the grid.
type Status struct {
	ID         PartitionID
	History    History
	Origin     Position
	Epoch      Epoch
	Seq        Seq
	Floor      Seq
	Clock      Time
	Wall       time.Time // wall clock at Clock, estimated; zero before the first epoch
	Entries    int
	Archived   int   // entries that rest in the stores alone; not part of Entries
	Bytes      int64 // records and their garbage, without indexes
	LogBytes   int64 // encoded changes kept
	Answers    int   // kept answers
	Repeats    int   // commands answered from them by this replica since it is there
	Claims     int   // entries that are claimed, or wait out the delay of a nack; part of Entries
	Waiting    int   // commands that wait for an entry
	Prepared   int   // transactions prepared and not finished
	Outcomes   int   // outcomes of transactions kept
	Sinks      []Sink
	Watermarks []Watermark
	Building   []IndexProgress // indexes that are still being built
}

// Status returns the summary. Only the goroutine that applies may call it.
func (p *Partition) Status() Status {
	s := Status{
		ID: p.id, History: p.history, Origin: p.origin, Epoch: p.epoch, Seq: p.seq,
		Floor: p.floor, Clock: p.clock, LogBytes: p.log.Bytes(), Answers: p.sessions.answers, Repeats: p.sessions.repeats,
		Claims: cutmap.Len(&p.claims.byNumber), Waiting: cutmap.Len(&p.waits.byPlace),
		Prepared: cutmap.Len(&p.txns.prepared), Outcomes: cutmap.Len(&p.txns.outcomes), Archived: int(p.absent.total),
	}
	if p.epoch > 0 {
		s.Wall = time.Unix(0, p.wall).Add(p.clock.Sub(p.wallAt)).UTC()
	}
	for _, sp := range p.active.used {
		s.Entries += sp.table.Len()
		s.Bytes += sp.size()
	}
	for _, id := range p.unbuilt {
		s.Building = p.space(id).progress(s.Building)
	}
	for _, k := range p.sinks {
		s.Sinks = append(s.Sinks, k.Sink)
		s.Watermarks = append(s.Watermarks, Watermark{Sink: k.ID, Seq: k.watermark})
	}
	return s
}

// Definitions returns the spaces of the partition, ascending by id. Any
// goroutine may call it.
func (p *Partition) Definitions() []Definition {
	spaces := p.spaces.Load().all
	defs := make([]Definition, len(spaces))
	for i, sp := range spaces {
		defs[i] = sp.def.Clone()
	}
	return defs
}

// Changelog returns the partition's changelog. Any goroutine may call it.
func (p *Partition) Changelog() *Changelog { return p.log }

// Clock returns the partition clock as of the last command. Only the goroutine
// that applies may call it.
func (p *Partition) Clock() Time { return p.clock }

// Epoch returns the epoch as of the last command. Only the goroutine that
// applies may call it.
func (p *Partition) Epoch() Epoch { return p.epoch }

// History returns the partition's history. It never changes.
func (p *Partition) History() History { return p.history }

// Get returns the entry under a key of a space, with CodeNotFound if there is
// none, or a claim hides it, and CodeNoSpace if there is no such space. With
// CodeArchived there may be one in a store: see Archived. Any goroutine may call it
// beside a running Apply; it takes no lock and copies nothing. The entry may be
// past its deadline if no command stamped past it has been applied: see
// Entry.Deadline.
func (p *Partition) Get(id ID, key []byte) (Entry, Code) {
	sp := p.space(id)
	if sp == nil {
		return Entry{}, CodeNoSpace
	}
	r, ok := sp.table.Get(key)
	// A miss is validated as with a sequence lock, because the last archived entry may have come back since.
	for loads := uint64(0); !ok; r, ok = sp.table.Get(key) {
		if sp.archived.count.Load() > 0 {
			return Entry{}, CodeArchived
		}
		before := loads
		if loads = sp.archived.loads.Load(); loads == before {
			break
		}
	}
	switch {
	case !ok && sp.def.Source.Number != 0:
		return p.getSourced(sp, key)
	case !ok || isHidden(r):
		return Entry{}, CodeNotFound
	}
	return entryOf(r), OK
}

// Has reports whether a space is defined here. Any goroutine may call it.
func (p *Partition) Has(id ID) bool { return p.space(id) != nil }

// Count returns the number of entries of a space that no claim hides, archived ones
// included. Any goroutine may call it.
func (p *Partition) Count(id ID) int {
	if sp := p.space(id); sp != nil {
		return max(0, sp.table.Len()-int(sp.hidden.count.Load())+int(sp.archived.count.Load()))
	}
	return 0
}

// View runs read and reports whether no command was applied meanwhile, that is,
// whether what read saw is one state of the partition. The caller repeats it, or
// asks the goroutine that applies to run it. Any goroutine may call it; inside
// read only Get, Count and Scan may be used.
func (p *Partition) View(read func()) bool {
	before := p.busy.Load()
	if before%2 == 1 {
		return false
	}
	read()
	return p.busy.Load() == before
}

// Scan calls fn for the entries of a space in their order, from the given order
// number on, until fn returns false. It is for those who mirror a space: claimed
// entries are among them, marked as such. Any goroutine may call it, inside View if
// it needs one state.
func (p *Partition) Scan(id ID, from uint64, fn func(Entry) bool) Code {
	sp := p.space(id)
	if sp == nil {
		return CodeNoSpace
	}
	for r := range sp.table.Ascend(from) {
		if !fn(entryOf(r)) {
			break
		}
	}
	return OK
}

// Match appends to dst the first entries of a space that match a template and a
// predicate, both as in Op, in their order, from the given order number on. It stops when dst has limit
// entries, or room bytes of keys and values are appended, the last entry going
// beyond; then more is true and the search goes on behind the last entry. room
// and what dst lacks to limit are positive. allowScan lifts the limit on entries
// examined. Only the goroutine that applies may call it.
func (p *Partition) Match(dst []Entry, id ID, template, predicate []byte, from uint64, limit, room int, allowScan bool) (found []Entry, more bool, code Code) {
	sp := p.space(id)
	if sp == nil {
		return dst, false, CodeNoSpace
	}
	if p.loading(sp) {
		return dst, false, CodeLoading
	}
	f, code := p.filter(p.boundFilter(sp, template, predicate))
	if code != OK {
		return dst, false, code
	}
	code = sp.match(&f, from, allowScan, func(r arena.Record) bool {
		if !p.gone(sp, r) {
			dst = append(dst, entryOf(r))
			room -= len(r.Key()) + len(r.Value())
		}
		more = len(dst) >= limit || room <= 0
		return !more
	})
	return dst, more, code
}

// NextDeadline returns the earliest end of a lease, a claim or a wait, or Never if
// there is none. Only the goroutine that applies may call it.
func (p *Partition) NextDeadline() Time {
	next := Never
	for _, tree := range []*pairtree.Tree{&p.claims.deadlines, &p.waits.ends} {
		if d, _, ok := tree.Min(); ok && (next == Never || Time(d) < next) {
			next = Time(d)
		}
	}
	for _, sp := range p.active.expiring {
		if d, _, ok := sp.leases.Min(); ok && (next == Never || Time(d) < next) {
			next = Time(d)
		}
	}
	return next
}

func entryOf(r arena.Record) Entry {
	attempts, stamp := splitAttempts(r.Extra())
	return Entry{
		Key: r.Key(), Value: r.Value(), Kind: kindOf(r),
		Version: Seq(r.Version()), Order: r.Order(), Deadline: Time(r.Deadline()),
		Attempts: attempts, Stamp: stamp, Claimed: isHidden(r),
	}
}

func (p *Partition) sink(id SinkID) (int, bool) {
	return slices.BinarySearchFunc(p.sinks, id, func(s sinkState, id SinkID) int { return cmp.Compare(s.ID, id) })
}
