package space

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/internal/pairtree"
)

// entries is one space in one partition: the records, their leases and indexes.
type entries struct {
	def        Definition
	table      *arena.Table
	nextOrder  uint64         // of the next new entry; from 1
	leases     *pairtree.Tree // (deadline, order) of the visible entries with a lease
	hidden     *hiddenRuns
	groups     *groups       // nil if the definition names no group
	indexes    []*fieldIndex // as in def.Indexes
	archived   *archived
	evicted    *atomic.Uint64 // see TakeEvicted
	structures *structureTable
	expired    *expiredEntries // empty unless the space is eventual
	seed       maphash.Seed
	converts   bool           // def.converts
	limits     []Limit        // def.Source.Limits
	columns    columnRules    // def.Source.columns
	checks     entryChecks    // def.entryChecks
	loadedAt   *atomic.Uint64 // one more than a Partition.readerState at which the space was not loading, or 0
	// partition is nil outside of one. expiring and used say which of its lists of active spaces have this one.
	partition      *Partition
	expiring, used bool
}

func newEntries(def Definition, seed maphash.Seed) *entries {
	sp := &entries{
		def: def, table: arena.New(seed), nextOrder: 1, seed: seed,
		leases: new(pairtree.Tree), hidden: new(hiddenRuns), groups: newGroups(&def, seed), archived: new(archived),
		structures: new(structureTable), expired: new(expiredEntries), converts: def.converts(),
		limits: def.Source.Limits.List(), columns: def.Source.columns.List(), checks: def.entryChecks(), evicted: new(atomic.Uint64),
		loadedAt: new(atomic.Uint64),
	}
	sp.table.SetTight(def.charged())
	sp.indexes = make([]*fieldIndex, len(def.Indexes))
	for i, x := range def.Indexes {
		sp.indexes[i] = &fieldIndex{Index: x, decimals: def.decimalsIn(x), columns: def.columnsIn(x)}
	}
	return sp
}

// put stores an entry and keeps leases, indexes and groups in step. old is the
// record it replaces, if existed. A claimed entry is stored with the hidden mark,
// outside of leases and indexes. standIn may be nil: see [arena.Table.PutWith].
func (sp *entries) put(e *Entry, old arena.Record, existed bool, standIn *arena.StandIn) {
	if sp.holdsReaderState() {
		sp.partition.changeReaderState()
		defer sp.partition.changeReaderState()
	}
	hid := existed && isHidden(old)
	shown := existed && !hid
	if existed {
		sp.leaveGroup(old)
	}
	switch {
	case shown && !e.Claimed:
		sp.reindex(old, e)
	case shown:
		sp.unindex(old)
	}
	sp.table.PutWith(standIn, e.Key, &arena.Meta{
		Version: uint64(e.Version), Order: e.Order, Deadline: int64(e.Deadline),
		Kind: uint8(e.Kind) | boolByte(e.Claimed)*hiddenMark, Extra: attemptsOrStamp(e.Attempts, e.Stamp),
	}, e.Value)
	if e.Order >= sp.nextOrder { // a store of the same would take the line from other cores
		sp.nextOrder = e.Order + 1
		sp.listUsed()
	}
	if !shown && !e.Claimed {
		sp.index(e)
	}
	if hid != e.Claimed {
		if e.Claimed {
			sp.noteHidden(e.Order)
		} else {
			sp.noteShown(e.Order)
		}
	}
	sp.joinGroup(e.Kind, e.Value, e.Order, e.Claimed)
}

// remove drops a record with its leases, index entries and place in its group.
func (sp *entries) remove(r arena.Record) {
	if sp.holdsReaderState() {
		sp.partition.changeReaderState()
		defer sp.partition.changeReaderState()
	}
	sp.leaveGroup(r)
	if !isHidden(r) {
		sp.unindex(r)
	}
	sp.table.Delete(r.Key())
	if kindOf(r).IsStructure() {
		sp.structures.set(r.Order(), 0, nil)
	}
	if isHidden(r) {
		sp.noteShown(r.Order())
	} else {
		sp.noteRemoved(r.Order())
	}
}

// size returns the bytes that records and structures take in memory. Any goroutine may call it.
func (sp *entries) size() int64 { return sp.table.Size() + sp.structures.bytes.Load() }
