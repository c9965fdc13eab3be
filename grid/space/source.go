package space

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/encoding/waitrule"
)

// A reader fills spaces from the tables of a database. All of its state in a partition is ordinary
// entries of the read-only space spacegrid.readers, so snapshots and stores carry it, and it changes
// in the same command as the rows. Their keys begin with one {tag} that maps to the partition:
//
//   - The tag and the reader's number name its position. The field "loaded" lists the spaces whose
//     load is complete in this partition. Other spaces of the reader answer CodeLoading.
//   - The tag, a space's number and the fingerprint of a key name a marker, which has a short lease.
//     It records what is known of a key that a space with OnMiss does not hold: see source_miss.go.

// Source ties a space to the reader that fills it. The grid sets it when a reader is added, from
// LevelOrigins on, and ignores it in the definition of a new space.
type Source struct {
	Reader string // the reader's name
	Number uint64 // the reader's number, which is never reused
	State  ID     // the space that holds the reader's state
	// ReadOnly refuses all writes but the reader's, because the database owns the table.
	ReadOnly bool
	// OnMiss says that rows are loaded when their key is used, so searches see only some of them.
	OnMiss bool
	// Limits refuse the writes of clients that the table's columns could not hold.
	Limits Limits

	// newRows says that the space has only the rows that the grid has inserted. It needs levelNewRows.
	newRows bool
	// localReads says that transactions need not validate what they read from a view. It needs levelLocalReads.
	localReads bool
	// columns says what the database does to the columns of a table that the grid owns. It needs LevelTables.
	columns columnrule.Table
	// counters are the columns of a shared table to which both sides add. They need levelCounters.
	counters counter.Set
	// rules refuse the writes of clients that the table's types, checks and indexes would. They need levelRules.
	rules sqlrule.Set
	// waits says which writes need the database's verdict. It needs LevelIndexChecks.
	waits waitrule.Set
}

// The operations of readers. Target is the reader's number; an operation of another reader fails
// with CodeFenced. Users of a secured grid cannot send them.
const (
	// OpPutRow writes Value under Key, if the entry has version Match or Match is 0, and is absent or
	// Mode is not ModeInsert. In a space with OnMiss it only updates what is in memory.
	OpPutRow OpCode = 30
	// OpDeleteRow removes the entry under Key, if there is one. ModeUpdate says that a cascade has deleted its row.
	OpDeleteRow OpCode = 31
	// OpSweepRows examines Limit entries from the order in Value, a uvarint, and removes those whose
	// version is at most Match. Result.Count is the number examined, and Result.Version the next order.
	OpSweepRows OpCode = 32
	// OpLoadRow brings the result of a look-up of Key that began after the change Match. Limit is its
	// Code, and Value and Lease are the row's. Only the partition's leader proposes it.
	OpLoadRow OpCode = 33
)

// The codes of spaces that a reader fills.
const (
	CodeLoading     Code = 32 // the space is being loaded, and what was asked for may not have arrived yet
	CodeReadOnly    Code = 33 // a database owns the space's entries
	CodeUnreachable Code = 34 // the database could not be asked for the row; it matches grid.ErrUnavailable
)

// fieldWriteBack is the numbered field of a change that a client made in a space which a reader's
// sink writes behind. Its value is the reader's number.
const fieldWriteBack = 32

// WritesBack reports whether a change belongs in the reader's table: a client made it while the
// space was tied to this reader. Loaded rows and ended leases do not.
func (s *Source) WritesBack(c *Change) bool {
	for fields := (decoder{b: c.Extra}); len(fields.b) > 0 && !fields.failed; {
		if number, value := fields.uvarint(), (decoder{b: fields.bytes()}); number == fieldWriteBack {
			return uint64(value.varint()) == s.Number
		}
	}
	return false
}

func (s *Source) appendWriteBack(dst []byte) []byte {
	return appendIntField(dst, fieldWriteBack, int64(s.Number))
}

// bound reports whether the space is a reader's, or holds the state of readers.
func (s *Source) bound() bool { return s.Number != 0 || s.ReadOnly }

func (s *Source) appendField(dst []byte) []byte {
	if *s == (Source{}) {
		return dst
	}
	b := binary.AppendUvarint(appendString(nil, s.Reader), s.Number)
	b = append(binary.AppendUvarint(b, uint64(s.State)), boolByte(s.ReadOnly), boolByte(s.OnMiss))
	return appendBytes(binary.AppendUvarint(dst, fieldSource), b)
}

func (d *decoder) source() Source {
	return Source{Reader: d.string(), Number: d.uvarint(), State: ID(d.uvarint()), ReadOnly: d.u8() == 1, OnMiss: d.u8() == 1}
}

// Source returns what ties a space to a reader, which is zero for other spaces. Any goroutine may
// call it.
func (p *Partition) Source(id ID) Source {
	if sp := p.space(id); sp != nil {
		return sp.def.Source
	}
	return Source{}
}

// ofReader reports whether a reader may send the operation.
func (o *Op) ofReader() bool { return o.Code >= OpPutRow && o.Code <= OpSweepRows }

// readOnly reports whether an operation on a space leaves its entries as they are.
func (o *Op) readOnly() bool {
	switch o.Code {
	case OpRead, OpReadMatch, OpCheck, OpCheckMatch, OpCheckValue:
		return true
	default:
		return false
	}
}

// Refusal returns the error for a client's operation that would change a read-only space, and nil
// for any other. Unlike the Code in a result, it names the space and the reader.
func (d *Definition) Refusal(o *Op) error {
	if !d.Source.ReadOnly || o.readOnly() || o.ofReader() {
		return nil
	}
	if d.Source.Number == 0 {
		return &Error{Code: CodeReadOnly, Detail: "space " + strconv.Quote(d.Name) + " holds the state of readers; nothing was changed"}
	}
	return &Error{
		Code:   CodeReadOnly,
		Detail: "space " + strconv.Quote(d.Name) + " is filled by reader " + strconv.Quote(d.Source.Reader) + " from a table that the database owns; nothing was changed",
		Hint:   "write to the database instead",
	}
}

// stateTag appends the {tag} of the partition's state entries to dst. It takes the tag from any of
// them, because the partition does not know the partition count. state is nil if there is none.
func (p *Partition) stateTag(dst []byte, sp *entries) (state *entries, tag []byte) {
	if state = p.space(sp.def.Source.State); state != nil {
		for r := range state.table.Ascend(0) {
			return state, append(dst, r.Key()[:bytes.IndexByte(r.Key(), '}')+1]...)
		}
	}
	return nil, dst
}

// positionKey returns the key of the position of a space's reader.
func (p *Partition) positionKey(dst []byte, sp *entries) (state *entries, key []byte) {
	state, key = p.stateTag(dst, sp)
	return state, strconv.AppendUint(key, sp.def.Source.Number, 10)
}

// markerKey returns the key of the marker for a key of a space.
func (p *Partition) markerKey(sp *entries, key []byte) (state *entries, marker []byte) {
	const hashBytes = 16
	state, marker = p.stateTag(nil, sp)
	marker = strconv.AppendUint(append(marker, "key/"...), uint64(sp.def.ID), 10)
	return state, hex.AppendEncode(append(marker, '/'), Fingerprint(key)[:hashBytes])
}

// getSourced is Get after a miss in a reader's space. It reads the table again after the reader's
// state, because a load may have brought the row and ended in between.
func (p *Partition) getSourced(sp *entries, key []byte) (Entry, Code) {
	code := p.absence(sp, key)
	switch r, ok := sp.table.Get(key); {
	case !ok:
		return Entry{}, code
	case isHidden(r):
		return Entry{}, CodeNotFound
	default:
		return entryOf(r), OK
	}
}

// absence returns what it means that a reader's space holds no entry under a key. CodeArchived
// means that the database has to be asked. Any goroutine may call it.
func (p *Partition) absence(sp *entries, key []byte) Code {
	switch {
	case p.loading(sp):
		return CodeLoading
	case !sp.def.Source.OnMiss:
		return CodeNotFound
	}
	if m := p.marker(sp, key); m != noMarker && m != markerChanged && m != markerWanted {
		return m
	}
	return CodeArchived
}

// prepareSourced comes before the preparation of any operation on a bound space. It prepares those
// of readers, and refuses those of clients that the space does not take now. If done is false, the
// operation is prepared as in any other space.
func (p *Partition) prepareSourced(sp *entries, o *Op, i int) (code Code, done bool) {
	source := &sp.def.Source
	switch {
	case o.ofReader(), o.Code == OpLoadRow:
		return p.prepareRow(sp, o, i), true
	case source.ReadOnly && !o.readOnly():
		return CodeReadOnly, true
	case p.loading(sp):
		_, here := sp.table.Get(o.Key)
		return CodeLoading, !here || !o.readOnly() || o.searches()
	case source.OnMiss && o.addressesKey():
		code = p.prepareMiss(sp, o)
	}
	return code, code != OK
}

// prepareVisibleRow is prepareRow for an entry that no claim hides.
func (p *Partition) prepareVisibleRow(sp *entries, o *Op, i int) Code {
	switch {
	case o.Target != sp.def.Source.Number:
		return CodeFenced
	case o.Code == OpSweepRows:
		return p.prepareSweep(sp, o, i)
	case o.correctsRow(p.Level()):
		return p.prepareCorrection(sp, o, i)
	case o.patchesRow(p.Level()):
		return p.preparePatch(sp, o, i)
	case o.Code > OpLoadRow:
		return CodeInvalid
	}
	e, n, code := p.touch(sp, o.Key)
	switch {
	case code != OK:
		return code
	case o.Code == OpLoadRow:
		return p.prepareLoadRow(sp, o, e)
	case o.Mode == ModeInsert && e.exists, o.Match != 0 && !e.is(o.Match):
		return CodeConflict
	case !e.exists && sp.def.Source.OnMiss && (o.Code == OpDeleteRow || !p.wanted(sp, o.Key)):
		return p.setMarker(sp, o.Key, markerChanged)
	case o.Code == OpDeleteRow:
		e.byReader, e.cascaded = true, o.Mode == ModeUpdate && p.Level() >= LevelColumns
		e.remove(sp.def.Source.removalCause(o))
		return OK
	case e.exists && o.Match == 0 && bytes.Equal(e.entry.Value, o.Value) && !p.loading(sp):
		// A repeated row is no change. In a load it is, because the sweep goes by versions.
		return OK
	}
	if sp.def.Source.OnMiss {
		p.endMarker(sp, o.Key)
	}
	p.prep.results[i].Version, p.prep.made[i] = unnumbered, n
	return p.writeRow(sp, o, e)
}

// replacesLease is the Limit of an OpPutRow whose lease also replaces that of an entry which exists, from levelCounters on.
const replacesLease = 2

// undoLease makes an OpPutRow end the lease that a rejected write may have given. The entry gets that of a loaded row.
func (d *Definition) undoLease(o *Op) {
	if o.Limit = replacesLease; d.Source.OnMiss {
		o.Lease = d.Lease
	}
}

// writeRow gives an effect the value of a row. A new entry gets the operation's lease, or none.
func (p *Partition) writeRow(sp *entries, o *Op, e *effect) Code {
	code := checkValue(&sp.def, o.Kind, len(o.Value))
	if code == OK {
		code = p.guarded(sp, o.Kind, o.Value)
	}
	if code != OK {
		return code
	}
	renews := !e.exists
	if o.Limit == replacesLease && p.Level() >= levelCounters {
		renews, e.entry.Deadline = true, Never
	}
	if renews && o.Lease > 0 {
		e.entry.Deadline = p.clock.Add(o.Lease)
	}
	e.byReader = true
	e.write(o.Kind, o.Value)
	return OK
}

// prepareSweep is the second half of mark and sweep: a load rewrites every row that it meets, so an
// entry whose version is older than the load has no row.
func (p *Partition) prepareSweep(sp *entries, o *Op, i int) Code {
	from, _ := binary.Uvarint(o.Value)
	result := &p.prep.results[i]
	var stale []arena.Record
	for r := range sp.table.Ascend(from) {
		if result.Count >= o.Limit {
			break
		}
		result.Count, result.Version = result.Count+1, Seq(r.Order()+1)
		if Seq(r.Version()) > o.Match {
			continue
		}
		if p.txns.holds(sp.def.ID, r.Key()) {
			return CodeLocked
		}
		stale = append(stale, r)
	}
	for _, r := range stale {
		if e, _, code := p.touch(sp, r.Key()); code == OK {
			e.byReader = true
			e.remove(Deleted)
		}
	}
	return OK
}
