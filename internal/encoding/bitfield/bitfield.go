// Package bitfield reads and writes integers of 1 to 64 bits at any bit offset of a string, as BITFIELD does in Redis.
// Bit 0 is the highest bit of the first byte. The package is pure, and the encoding of its operations is part of the
// log format.
package bitfield

import (
	"encoding/binary"
	"slices"
)

// Action says what an operation does.
type Action uint8

// The actions.
const (
	Get Action = iota // returns the field
	Set               // stores Value, and returns the old field
	Add               // adds Value, and returns the new field
)

// Overflow says what happens to a result that does not fit into its field.
type Overflow uint8

// The rules for an overflow.
const (
	Wrap     Overflow = iota // keeps the low bits
	Saturate                 // stores the lowest or the highest number
	Fail                     // changes nothing, and has no result
)

// Op is an operation on one field.
type Op struct {
	Action   Action
	Overflow Overflow
	Signed   bool
	Bits     uint8  // 1 to 64 if Signed, and otherwise 1 to 63
	Offset   uint32 // in bits
	Value    int64
}

// The sizes of an encoded operation, and of a result.
const (
	opBytes     = 16
	resultBytes = 9
)

// Append appends the binary form of o. [Decode] reads a sequence of them.
func (o Op) Append(dst []byte) []byte {
	signed := byte(0)
	if o.Signed {
		signed = 1
	}
	dst = binary.LittleEndian.AppendUint32(append(dst, byte(o.Action), byte(o.Overflow), signed, o.Bits), o.Offset)
	return binary.LittleEndian.AppendUint64(dst, uint64(o.Value))
}

// Decode reads operations. ok is false if one is malformed.
func Decode(b []byte) (ops []Op, ok bool) {
	if len(b)%opBytes != 0 {
		return nil, false
	}
	for x := range slices.Chunk(b, opBytes) {
		o := Op{Action(x[0]), Overflow(x[1]), x[2] == 1, x[3], binary.LittleEndian.Uint32(x[4:]), int64(binary.LittleEndian.Uint64(x[8:]))}
		if o.Action > Add || o.Overflow > Fail || x[2] > 1 || o.Bits == 0 || o.Bits > 63+x[2] {
			return nil, false
		}
		ops = append(ops, o)
	}
	return ops, true
}

// Size returns the bytes that a string needs for the fields that the operations write.
func Size(ops []Op) (n int64) {
	for _, o := range ops {
		if o.Action != Get {
			n = max(n, (int64(o.Offset)+int64(o.Bits)+7)/8)
		}
	}
	return n
}

// Results are the encoded results of some operations.
type Results []byte

// Len returns the number of results.
func (r Results) Len() int { return len(r) / resultBytes }

// At returns one result. ok is false if the operation has failed by an overflow.
func (r Results) At(i int) (n int64, ok bool) {
	r = r[i*resultBytes:]
	return int64(binary.LittleEndian.Uint64(r[1:])), r[0] == 1
}

// Run runs operations in order on a string of at least [Size] bytes, which it modifies. Bits beyond its end read as 0.
func Run(s []byte, ops []Op) (results Results) {
	for _, o := range ops {
		n, ok := o.run(s)
		if results = append(results, 0); ok {
			results[len(results)-1] = 1
		}
		results = binary.LittleEndian.AppendUint64(results, uint64(n))
	}
	return results
}

func (o Op) run(s []byte) (result int64, ok bool) {
	old := o.load(s)
	if o.Action == Get {
		return old, true
	}
	lowest, highest := int64(0), int64(1)<<o.Bits-1
	if o.Signed {
		lowest, highest = -1<<(o.Bits-1), 1<<(o.Bits-1)-1
	}
	n := o.Value
	below, above := n < lowest && o.Signed, n > highest || n < 0 && !o.Signed
	if o.Action == Add {
		n += old
		below, above = o.Value < 0 && (n > old || n < lowest), o.Value > 0 && (n < old || n > highest)
	}
	switch {
	case !below && !above, o.Overflow == Wrap:
	case o.Overflow == Fail:
		return 0, false
	case below:
		n = lowest
	default:
		n = highest
	}
	if o.store(s, uint64(n)); o.Action == Set {
		return old, true
	}
	return o.load(s), true
}

func (o Op) load(s []byte) int64 {
	var u uint64
	for at := uint64(o.Offset); at < uint64(o.Offset)+uint64(o.Bits); at++ {
		if u <<= 1; at/8 < uint64(len(s)) {
			u |= uint64(s[at/8] >> (7 - at%8) & 1)
		}
	}
	if o.Signed {
		return int64(u<<(64-o.Bits)) >> (64 - o.Bits)
	}
	return int64(u)
}

func (o Op) store(s []byte, u uint64) {
	for at := uint64(o.Offset) + uint64(o.Bits); at > uint64(o.Offset); u >>= 1 {
		at--
		s[at/8] = s[at/8]&^(0x80>>(at%8)) | byte(u&1)<<(7-at%8)
	}
}
