package space

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// MaxEventualBytes bounds a value of an eventual space, and one encoded [Update]. It leaves room for
// both sides of a collision in one entry of the journal.
const MaxEventualBytes = 256 << 10

// mutationBytes bounds what an encoded mutation takes beside its field, path and argument.
const mutationBytes = 16

// The low bits of an update's base. The others are a hash of what the update overwrites.
const (
	baseSet      = 1 << 0 // the update overwrites something; a base of 0 means that it commutes
	baseSawEntry = 1 << 1
	baseFlags    = baseSet | baseSawEntry
)

// OriginID identifies one opening of an eventual space by one process. It is drawn at random.
type OriginID uint64

// Update is a write to an eventual space on its way to the partition's leader. Origin and Stamp
// identify it.
//
// It carries a base: a hash of the value or the fields that it overwrites, as its writer saw them.
// If it meets something else, it has collided with a concurrent write. See [Update.Merge].
//
// Deprecated: It is internal to the grid.
type Update struct {
	Origin   OriginID
	Stamp    Stamp
	Instance []byte // the name of the writer's process, for the journal
	Op       Op     // OpWrite, OpTake (a delete), OpChange or OpRenew
	base     uint64
	// beforeDecimals is set by a partition below LevelDecimal, and beforeLongDoubles by one below LevelEviction.
	beforeDecimals, beforeLongDoubles bool
}

// NewUpdate returns the update of a writer that sees the given entry under the operation's key, or
// nil if it sees none. The caller sets the exported fields but Op.
//
// Deprecated: It is internal to the grid.
func NewUpdate(op *Op, seen *Entry) Update {
	u := Update{Op: *op}
	u.Op.Flags &^= FlagReturn
	if op.Code == OpWrite || op.Code == OpTake || slices.ContainsFunc(op.Mutations, overwrites) {
		u.base = hashOverwritten(op, seen) | baseSet
		if seen != nil {
			u.base |= baseSawEntry
		}
	}
	return u
}

// Overwrites reports whether the update can collide. Additions and the like cannot.
func (u *Update) Overwrites() bool { return u.base != 0 }

// overwrites reports whether a mutation replaces what is there, as opposed to building on it.
func overwrites(m Mutation) bool {
	return m.Code == MutSet || m.Code == MutUnset || m.Code == MutSetRange
}

// hashOverwritten hashes the part of an entry that an operation replaces. The entry may be nil.
func hashOverwritten(op *Op, e *Entry) uint64 {
	var room [256]byte
	part := room[:0]
	switch {
	case op.Code == OpChange && op.Kind == KindFields && (e == nil || e.Kind == KindFields):
		for _, m := range op.Mutations {
			if overwrites(m) {
				part = appendBytes(part, fieldAt(e, &m))
			}
		}
	case e != nil:
		part = append(append(part, byte(e.Kind)), e.Value...)
	}
	sum := sha256.Sum256(part)
	return binary.LittleEndian.Uint64(sum[:]) &^ baseFlags
}

// fieldAt returns the value at the path of a mutation, or nil if there is none.
func fieldAt(e *Entry, m *Mutation) []byte {
	if e == nil {
		return nil
	}
	at, err := msgp.Locate(e.Value, m.Field, m.Path)
	if err != nil {
		return nil
	}
	value, _ := at.Value()
	return value
}

// Append appends the binary form of u, which [Update.Decode] reads.
func (u *Update) Append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(u.Origin))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(u.Stamp))
	dst = binary.LittleEndian.AppendUint64(dst, u.base)
	return u.Op.append(appendBytes(dst, u.Instance))
}

// Decode reads one update into u and returns the bytes after it. u aliases b.
func (u *Update) Decode(b []byte) (rest []byte, err error) {
	d := decoder{b: b}
	*u = Update{Origin: OriginID(d.u64()), Stamp: Stamp(d.u64()), base: d.u64(), Instance: d.bytes()}
	if d.op(&u.Op); d.failed {
		return nil, &CorruptError{What: "write to an eventual space"}
	}
	return d.b, nil
}

// Validate checks an update for a space before it is spread or proposed, as [Command.Validate]
// checks a command. The error is an *Error.
func (u *Update) Validate(def *Definition) error {
	o := &u.Op
	if o.Space != def.ID || u.Stamp <= MaxAttempts || u.Stamp >= 1<<63 || len(u.Instance) > MaxNameBytes ||
		!slices.Contains([]OpCode{OpWrite, OpTake, OpChange, OpRenew}, o.Code) {
		return &Error{Code: CodeInvalid, Detail: fmt.Sprintf("not a write to the eventual space %q", def.Name)}
	}
	if err := o.validate(predicate.Decode, structure.Decode); err != nil {
		return err
	}
	return def.CheckMode(o)
}

// CheckMode returns an *Error if the mode of the space does not allow an operation. An eventual
// space refuses whatever depends on seeing every earlier write.
func (d *Definition) CheckMode(o *Op) error {
	if d.Mode != Eventual {
		return nil
	}
	size := len(o.Value)
	for _, m := range o.Mutations {
		size += mutationBytes + len(m.Field) + len(m.Arg)
		for _, step := range m.Path {
			size += binary.MaxVarintLen32 + len(step)
		}
	}
	if size > MaxEventualBytes {
		return d.errEventualSize(size)
	}
	if what := needsAgreement(o); what != "" {
		return &Error{
			Code: CodeInvalid, Detail: fmt.Sprintf("space %q is eventual, and does not support %s", d.Name, what),
			Hint: "nothing was changed; its writes do not wait for each other, so keep such data in a partitioned or replicated space",
		}
	}
	return nil
}

func (d *Definition) errEventualSize(size int) error {
	return &Error{
		Code: CodeTooLarge, Detail: fmt.Sprintf("%d bytes for an entry of the eventual space %q", size, d.Name),
		Hint: fmt.Sprintf("nothing was changed; at most %d: split it over several entries", MaxEventualBytes),
	}
}

// needsAgreement names the feature of an operation that needs a single order of writes, or returns "".
func needsAgreement(o *Op) string {
	switch o.Code {
	case OpRead, OpReadMatch, OpClear:
		return ""
	case OpWrite, OpTake, OpChange, OpRenew:
	case OpCheck, OpCheckValue, OpCheckMatch:
		return "transactions"
	case OpStructure:
		return "lists, sets, sorted sets or streams"
	case OpTakeMatch:
		return "takes"
	case OpChangeMatch:
		return "changes by filter"
	default:
		return "claims"
	}
	switch {
	case o.Code == OpTake && (o.Flags&FlagReturn != 0 || o.Wait != 0):
		return "takes"
	case o.changesBits():
		return "bit fields"
	case o.changesHyperLogLog():
		return "HyperLogLogs"
	case o.Mode != ModeUpsert || o.Match != 0 || o.conditional() || o.Wait != 0:
		return "conditions"
	case slices.ContainsFunc(o.Mutations, func(m Mutation) bool { return m.Min != nil || m.Max != nil }):
		return "bounds on additions"
	}
	return ""
}

// Merged is the outcome of [Update.Merge].
//
// Deprecated: It is internal to the grid.
type Merged struct {
	// Entry is the entry afterwards, if Exists. It may alias the update and the entry before.
	Entry  Entry
	Exists bool
	// Code says why the update cannot be applied to the entry, which then stays as it was.
	Code Code
	// Count is as in [Result].
	Count int

	changed   bool
	collision collisionReason
}

// Merge returns what the update makes of an entry, which is nil if the key is absent. now is the
// time of the update's stamp on the partition's clock, from which a lease counts. Leaders commit
// updates with this function, and views show pending ones with it.
//
//   - An update that overwrites nothing, or finds what its writer saw, is applied.
//   - If the entry that its writer saw is gone, the removal wins.
//   - If it finds something else, the higher stamp wins. A change that loses still applies its
//     additions and other mutations that overwrite nothing.
func (u *Update) Merge(def *Definition, current *Entry, now Time) Merged {
	o := &u.Op
	switch {
	case u.base == 0, current == nil && u.base&baseSawEntry == 0:
		return u.apply(def, current, now, o.Mutations)
	case current == nil && o.Code == OpTake:
		return Merged{}
	case current == nil:
		return Merged{collision: lostToRemoval}
	}
	m := u.apply(def, current, now, o.Mutations)
	same := m.Exists && m.Entry.Kind == current.Kind && bytes.Equal(m.Entry.Value, current.Value)
	switch {
	case m.Code != OK, same, u.base&^baseFlags == hashOverwritten(o, current):
	case u.Stamp > current.Stamp:
		m.collision = overwroteOlder
	default:
		m = Merged{Entry: *current, Exists: true}
		if rest := slices.DeleteFunc(slices.Clone(o.Mutations), overwrites); len(rest) > 0 {
			m = u.apply(def, current, now, rest)
		}
		m.collision = lostToNewer
	}
	return m
}

// level returns the level by which the update's mutations are applied.
func (u *Update) level() Level {
	switch {
	case u.beforeDecimals:
		return LevelOrigins
	case u.beforeLongDoubles:
		return LevelDecimal
	}
	return LevelEviction
}

// apply carries out the update regardless of its base, with the given mutations in place of its own.
func (u *Update) apply(def *Definition, current *Entry, now Time, mutations []Mutation) Merged {
	o := new(u.Op)
	o.Mutations = mutations
	_, unfit := def.conformWrite(o)
	before := Merged{Entry: Entry{Key: o.Key, Kind: o.Kind, Value: emptyValue(o.Kind)}}
	if current != nil {
		before.Entry, before.Exists = *current, true
	}
	m := Merged{Entry: before.Entry, Exists: true, changed: true}
	e := &m.Entry
	switch {
	case current == nil && o.Code != OpWrite && (o.Code != OpChange || o.Flags&FlagCreate == 0):
		m.Code = CodeNotFound
	case unfit != nil:
		m.Code = CodeInvalid
	case o.Code == OpTake:
		return Merged{changed: true}
	case o.Code == OpWrite:
		e.Kind, e.Value = o.Kind, o.Value
	case o.Code == OpChange:
		var scratch prepared
		e.Value, m.Count, m.Code = scratch.mutate(u.level(), e.Kind, e.Value, o.Mutations)
	}
	if m.Code == OK {
		m.Code = checkValue(def, e.Kind, len(e.Value))
	}
	if m.Code == OK && !def.routed(o.Key, e.Kind, e.Value) {
		m.Code = CodeInvalid
	}
	if m.Code != OK {
		before.Code = m.Code
		return before
	}
	if current == nil || o.Code == OpRenew || o.Code == OpWrite && o.Flags&FlagKeepLease == 0 {
		// Validate has refused a negative lease. now is negative for a write from before the clock began.
		if e.Deadline, _ = def.leaseEnd(o.Lease, 0); e.Deadline != Never {
			e.Deadline = max(1, now.Add(time.Duration(e.Deadline)))
		}
	}
	if e.Version = 0; u.base != 0 {
		e.Stamp = max(e.Stamp, u.Stamp)
	}
	return m
}
