package space

import "encoding/binary"

// ChangeOp says what a change did.
type ChangeOp uint8

// The kinds of a change. The numbers are part of stored formats.
const (
	Written ChangeOp = 1 // a new entry; Order is new, unless it follows a removal with the cause Replaced
	Updated ChangeOp = 2 // an entry got a new value or lease; Previous is its version before
	Removed ChangeOp = 3 // an entry is gone; Value is empty, Cause says why
	Defined ChangeOp = 4 // a space was created or altered; Value is its definition
	Dropped ChangeOp = 5 // a space and all its entries are gone
	// Claimed hides an entry and Released shows it again. A sink that keeps
	// entries passes over the first, since a claim does not outlive the grid,
	// and takes the second for an update.
	Claimed  ChangeOp = 6 // Value is empty, except in the edit of a claim, which watches do not report
	Released ChangeOp = 7 // as Updated

	// Changes of the elements of a structure, from LevelStructures on. Kind and Order are those of its entry, whose
	// own change follows them. The removal of that entry has the Kind too, and removes all elements.

	ElementPut      ChangeOp = 8  // Element now has Value
	ElementRemoved  ChangeOp = 9  // Element is gone
	ElementsRemoved ChangeOp = 10 // in a list or stream, all from Element up to and including the one in Value are gone
)

// OfElements reports whether the change is of elements of a structure, and not of its entry.
func (o ChangeOp) OfElements() bool { return o >= ElementPut }

// String returns the word used in events.
func (o ChangeOp) String() string {
	switch o {
	case Written:
		return "written"
	case Updated:
		return "updated"
	case Removed:
		return "removed"
	case Defined:
		return "defined"
	case Dropped:
		return "dropped"
	case Claimed:
		return "claimed"
	case Released:
		return "released"
	case ElementPut:
		return "element_put"
	case ElementRemoved:
		return "element_removed"
	case ElementsRemoved:
		return "elements_removed"
	}
	return "unknown"
}

// Cause says why an entry was removed.
type Cause uint8

// The causes of a removal.
const (
	NoCause   Cause = iota
	Deleted         // by key, without asking for the entry
	Taken           // handed to a taker
	Expired         // its lease ended
	Cleared         // the space was cleared
	Exhausted       // moved to the dead-letter space after its last attempt
	Replaced        // a structure has made way for the entry that the same command writes; of an Updated: a plain entry has become a structure
	Evicted         // the space's eviction policy deleted it; from LevelEviction on
)

// String returns the word used in events, "" for NoCause.
func (c Cause) String() string {
	switch c {
	case Deleted:
		return "deleted"
	case Taken:
		return "taken"
	case Expired:
		return "expired"
	case Cleared:
		return "cleared"
	case Exhausted:
		return "exhausted"
	case Replaced:
		return "replaced"
	case Evicted:
		return "evicted"
	}
	return ""
}

// Change is one committed change of visible content, as every sink and every
// subscriber gets it. Applied in the order of Seq, changes rebuild the content
// of the partition: a change carries resulting values, never deltas.
type Change struct {
	Seq      Seq
	Op       ChangeOp
	Cause    Cause
	Kind     Kind
	Space    ID
	Previous Seq    // version of the entry before the change; 0 if there was none
	Order    uint64 // of the entry
	Deadline Time   // end of the entry's lease
	At       Time   // partition clock when it was applied
	// More counts the changes of the same command that follow. A reader who
	// must not show half a command stops only where More is 0.
	More int
	// Apart says that the changes of the command have nothing to do with each other: its
	// operations could fail one by one, and each was of one key. A sink that refuses one
	// of them takes the others.
	Apart bool
	Key   []byte // aliases memory that never changes
	Value []byte
	// Element is the ID of the element, if Op.OfElements.
	Element []byte
	// Before is the value before the change in spaces of fields: nil if there
	// was none, or if the space is of another shape. Fields that an ordered sink gets have it in any space.
	Before   []byte
	Attempts int   // claims of the entry that ended without an ack, after the change
	Stamp    Stamp // of the entry, after the change
	Txn      TxnID // the transaction over several partitions that the change is part of, or zero
	// Extra are numbered fields that later programs know. They are passed on as they are.
	Extra []byte
}

// changeExtra in place of the kind of a change says that this follows, and that numbered
// fields end the change.
const changeExtra = 15

// Flags beside the cause of an encoded change.
const (
	changeBefore   = 1 << 7
	changeAttempts = 1 << 6
	changeTxn      = 1 << 5
	changeApart    = 1 << 4
)

// Append appends the binary form of c, which DecodeChange reads.
func (c *Change) Append(dst []byte) []byte { return c.appendRest(c.appendThroughValue(dst), c.Before) }

func (c *Change) appendThroughValue(dst []byte) []byte {
	flags := byte(c.Cause)
	if c.Before != nil {
		flags |= changeBefore
	}
	if c.Attempts != 0 || c.Stamp != 0 {
		flags |= changeAttempts
	}
	if c.Txn != (TxnID{}) {
		flags |= changeTxn
	}
	if c.Apart {
		flags |= changeApart
	}
	if len(c.Extra) > 0 {
		dst = append(dst, changeExtra<<4|byte(c.Kind), byte(c.Op), flags)
	} else {
		dst = append(dst, byte(c.Op)<<4|byte(c.Kind), flags)
	}
	dst = binary.AppendUvarint(dst, uint64(c.Seq))
	dst = binary.AppendUvarint(dst, uint64(c.Space))
	dst = binary.AppendUvarint(dst, uint64(c.Previous))
	dst = binary.AppendUvarint(dst, c.Order)
	dst = binary.AppendUvarint(dst, uint64(c.Deadline))
	dst = binary.AppendUvarint(dst, uint64(c.At))
	dst = binary.AppendUvarint(dst, uint64(c.More))
	dst = appendBytes(dst, c.Key)
	return appendBytes(dst, c.Value)
}

// appendRest appends what follows the value, with before in the place of Before.
func (c *Change) appendRest(dst, before []byte) []byte {
	if c.Op.OfElements() {
		dst = appendBytes(dst, c.Element)
	}
	if c.Before != nil {
		dst = appendBytes(dst, before)
	}
	if attempts := attemptsOrStamp(c.Attempts, c.Stamp); attempts != 0 {
		dst = binary.AppendUvarint(dst, attempts)
	}
	if c.Txn != (TxnID{}) {
		dst = appendTxnID(dst, c.Txn)
	}
	if len(c.Extra) > 0 {
		dst = appendBytes(dst, c.Extra)
	}
	return dst
}

// Bare returns the change as a program of version 0.1.0-dev reads it, without numbered fields.
func (c *Change) Bare() Change {
	bare := *c
	bare.Extra = nil
	if c.Op == Defined {
		if def, err := DecodeDefinition(c.Value); err == nil {
			def = def.Bare()
			bare.Value = appendDefinition(nil, &def)
		}
	}
	return bare
}

// DecodeChange reads one change and returns the bytes after it. The change
// aliases b.
func DecodeChange(b []byte) (Change, []byte, error) {
	d := decoder{b: b}
	var c Change
	d.change(&c)
	if d.failed {
		return Change{}, nil, &CorruptError{What: "change"}
	}
	return c, d.b, nil
}

// change reads into a zero change: one is too large to be returned.
func (d *decoder) change(c *Change) {
	ok := d.u8()
	c.Op, c.Kind = ChangeOp(ok>>4), Kind(ok&15)
	extra := c.Op == changeExtra
	if extra {
		c.Op = ChangeOp(d.u8())
	}
	flags := d.u8()
	c.Cause, c.Apart = Cause(flags&^(changeBefore|changeAttempts|changeTxn|changeApart)), flags&changeApart != 0
	c.Seq = Seq(d.uvarint())
	c.Space = ID(d.uvarint())
	c.Previous = Seq(d.uvarint())
	c.Order = d.uvarint()
	c.Deadline = Time(d.uvarint())
	c.At = Time(d.uvarint())
	c.More = int(min(d.uvarint(), 1<<31))
	c.Key = d.bytes()
	c.Value = d.bytes()
	if c.Op.OfElements() {
		c.Element = d.bytes()
	}
	if flags&changeBefore != 0 {
		c.Before = d.bytes()
	}
	if flags&changeAttempts != 0 {
		c.Attempts, c.Stamp = splitAttempts(d.uvarint())
	}
	if flags&changeTxn != 0 {
		c.Txn = d.txnID()
	}
	if extra {
		c.Extra = d.extra()
	}
	if c.Op < Written || c.Op > ElementsRemoved || c.Kind > KindStream || c.Deadline < 0 || c.At < 0 {
		d.fail()
	}
}
