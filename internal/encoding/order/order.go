// Package order defines the commit order of a grid: the stamp that a leader gives to a command, the place of a write in
// its transaction, and the mark with which a change records both.
//
// docs/internals/ordering.md explains how stamps are drawn and what they guarantee.
package order

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// field is the numbered field of a change that holds its Mark.
const field = 34

// Stamp is a position in the commit order. A command that began after another one became visible has the higher stamp.
// The zero Stamp means that there is none.
type Stamp struct {
	// Term is the raft term of the leader that issues stamps, and Count numbers those that it has issued in that term.
	Term  uint64 `json:"term"`
	Count uint64 `json:"count"`
	// Sub numbers the commands that another leader has proposed under one issued stamp.
	Sub uint64 `json:"sub"`
}

// IsZero reports whether s is no stamp.
func (s Stamp) IsZero() bool { return s == Stamp{} }

// Compare returns -1, 0 or 1 as s is before, equal to or after t.
func (s Stamp) Compare(t Stamp) int {
	return cmp.Or(cmp.Compare(s.Term, t.Term), cmp.Compare(s.Count, t.Count), cmp.Compare(s.Sub, t.Sub))
}

// Min returns the earlier of two stamps.
func Min(a, b Stamp) Stamp {
	if a.Compare(b) <= 0 {
		return a
	}
	return b
}

// Max returns the later of two stamps.
func Max(a, b Stamp) Stamp {
	if a.Compare(b) >= 0 {
		return a
	}
	return b
}

// Append appends the binary form of s, which [ReadStamp] reads.
func (s Stamp) Append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, s.Term), s.Count), s.Sub)
}

// ReadStamp reads a stamp and returns the bytes after it. ok is false if b is malformed.
func ReadStamp(b []byte) (s Stamp, rest []byte, ok bool) {
	r := reader{b: b}
	s = r.stamp()
	return s, r.b, !r.failed
}

// Place is the position of an entry's net write in a commit.
type Place struct {
	// Txn numbers the transactions that share the commit, from 0.
	Txn uint32
	// Write numbers the writes and removals of a transaction, from 1. It is 0 if the client has not said.
	Write uint32
	// Deleted is not 0 if the transaction removed the entry before it wrote it. It is the number of that removal.
	Deleted uint32
	// Absent says that the transaction has read the key and found no entry, so its write is an insert-if-absent.
	Absent bool
	// History is empty unless the transaction has written the entry several times, and its client has sent that.
	History History
	// Note is empty, except on one write of a transaction that has something to tell a reader's sink.
	Note Note
}

// These flags are added to the encoded Place.Txn, from the level of shared tables on. The note needs level 25.
const (
	placeAbsent = 1 << (32 + iota)
	placeHistory
	placeNote
	placeEnd
)

// Detailed reports whether p has more than its numbers.
func (p *Place) Detailed() bool { return p.Absent || p.History != "" }

// AddWrite records a write with the given number. It must be the first one, or follow a removal. Other writes leave the
// place as it is, because writes of other entries may have referred to the entry meanwhile.
func (p *Place) AddWrite(number uint32) { p.Write, p.Deleted = number, cmp.Or(p.Deleted, p.Write) }

// AddRemoval records a removal with the given number. An entry that was removed and written before keeps the place of
// its first removal.
func (p *Place) AddRemoval(number uint32) { p.Write, p.Deleted = cmp.Or(p.Deleted, number), 0 }

// Append appends the binary form of p, which [ReadPlace] reads.
func (p Place) Append(dst []byte) []byte {
	first := uint64(p.Txn)
	if p.Absent {
		first |= placeAbsent
	}
	if p.History != "" {
		first |= placeHistory
	}
	if p.Note != "" {
		first |= placeNote
	}
	dst = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, first), uint64(p.Write)), uint64(p.Deleted))
	if p.History != "" {
		dst = append(binary.AppendUvarint(dst, uint64(len(p.History))), p.History...)
	}
	if p.Note != "" {
		dst = appendPrefixed(dst, string(p.Note))
	}
	return dst
}

// ReadPlace reads a place and returns the bytes after it. ok is false if b is malformed.
func ReadPlace(b []byte) (p Place, rest []byte, ok bool) {
	r := reader{b: b}
	p = r.place()
	return p, r.b, !r.failed
}

// Mark is what a change records of the commit order.
type Mark struct {
	Stamp Stamp
	Place Place
	// Prepared is the stamp of the oldest transaction that was prepared in the partition, or zero.
	Prepared Stamp
}

// Resolved returns a stamp such that every commit below it has all its changes of the partition before the marked one.
func (m *Mark) Resolved() Stamp {
	if m.Prepared.IsZero() {
		return m.Stamp
	}
	return Min(m.Stamp, m.Prepared)
}

// AppendField appends m to the numbered fields of a change.
func (m *Mark) AppendField(dst []byte) []byte {
	dst = append(dst, field, 0)
	start := len(dst)
	if dst = m.Place.Append(m.Stamp.Append(dst)); !m.Prepared.IsZero() {
		dst = m.Prepared.Append(dst)
	}
	const oneByte = 1 << 7
	if length := len(dst) - start; length >= oneByte {
		return slices.Replace(dst, start-1, start, binary.AppendUvarint(nil, uint64(length))...)
	}
	dst[start-1] = byte(len(dst) - start)
	return dst
}

// MarkOf returns the mark among the numbered fields of a change, and reports whether there is one.
func MarkOf(extra []byte) (m Mark, ok bool) {
	for fields := (reader{b: extra}); len(fields.b) > 0; {
		number, length := fields.uvarint(), fields.uvarint()
		if fields.failed || length > uint64(len(fields.b)) {
			break
		}
		value := reader{b: fields.b[:length]}
		if fields.b = fields.b[length:]; number != field {
			continue
		}
		if m.Stamp, m.Place = value.stamp(), value.place(); len(value.b) > 0 {
			m.Prepared = value.stamp()
		}
		return m, !value.failed
	}
	return Mark{}, false
}

type reader struct {
	b      []byte
	failed bool
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.failed = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) uint32() uint32 {
	v := r.uvarint()
	r.failed = r.failed || v > math.MaxUint32
	return uint32(v)
}

func (r *reader) stamp() Stamp { return Stamp{Term: r.uvarint(), Count: r.uvarint(), Sub: r.uvarint()} }

func (r *reader) place() Place {
	first := r.uvarint()
	p := Place{Txn: uint32(first & math.MaxUint32), Write: r.uint32(), Deleted: r.uint32(), Absent: first&placeAbsent != 0}
	if first&placeHistory != 0 {
		p.History = History(r.bytes())
		r.failed = r.failed || p.History == "" || len(p.History) > MaxHistoryBytes
	}
	if first&placeNote != 0 {
		p.Note = Note(r.bytes())
		r.failed = r.failed || p.Note == "" || len(p.Note) > MaxNoteBytes
	}
	r.failed = r.failed || first >= placeEnd
	return p
}
