package space

import (
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/waitrule"
)

// Some writes to a reader's table must have the database's verdict before they commit, which only a transaction can get. So
// a partition treats Source.waits like a constraint that spans entries: the mark of a write has the digest of the rules that its
// transaction has followed, above the number of the constraints.

// fieldWaits is the numbered field of a definition that has Source.waits.
const fieldWaits = 60

// markNumberBits is the part of a mark that has the constraintNumber, and routedMark.
const markNumberBits = 64 - waitrule.DigestBits

// appendWaits appends the numbered field for the rules, if there are any.
func appendWaits(dst []byte, s waitrule.Set) []byte {
	if s.IsZero() {
		return dst
	}
	return appendString(binary.AppendUvarint(dst, fieldWaits), s.Encoded())
}

// readWaits reads the value of that field.
func readWaits(from *decoder) waitrule.Set {
	s := waitrule.Decode(from.b)
	from.b = nil
	return s
}

// writeMark returns the Op.Target of a write that a transaction has checked against d.
func (d *Definition) writeMark() uint64 {
	mark := uint64(d.Source.waits.Digest())<<markNumberBits | d.constraintNumber()
	if d.isRoutedTable() {
		mark |= routedMark
	}
	return mark
}

// outdatedMark reports whether a transaction has lacked one of the constraints of d, or has had other rules for waiting.
func (d *Definition) outdatedMark(mark uint64) bool {
	waits := d.Source.waits
	return mark&(routedMark-1) < d.constraintNumber() || !waits.IsZero() && mark>>markNumberBits != uint64(waits.Digest())
}

// mayWait reports whether an operation might be a write that waits for the database.
func (d *Definition) mayWait(o *Op) bool {
	if d.Source.waits.IsZero() {
		return false
	}
	switch o.Code {
	case OpTake, OpTakeMatch, OpClear, OpAck:
		return d.Source.waits.Concerns(waitrule.Deletes, nil)
	case OpWrite:
		return d.Source.waits.Concerns(waitrule.AllWrites, func(string) bool { return true }) // it may follow a delete
	case OpChange, OpChangeMatch, OpNack:
		kinds := waitrule.Updates
		if o.Code == OpChange && o.Flags&FlagCreate != 0 {
			kinds |= waitrule.Inserts
		}
		return len(o.Mutations) > 0 && d.Source.waits.Concerns(kinds, func(field string) bool {
			return slices.ContainsFunc(o.Mutations, func(m Mutation) bool { return m.Field == field })
		})
	default:
		return false
	}
}
