package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/hdt3213/rdb/core"
	"github.com/hdt3213/rdb/model"
)

const (
	packedEnd = 0xff
	// unknownCount stands in the header of a listpack or ziplist for any count from this one on.
	unknownCount = 0xffff
	// pieceItems bounds the items that the library decodes at once, each of which costs it an allocation.
	pieceItems = 1024
	// pieceBytes ends a piece after any item whose trailer may have either of two sizes, since the library knows only one.
	pieceBytes = 1<<14 - 1

	listpackHeaderBytes = 6
	ziplistHeaderBytes  = 10
)

var errPacked = errors.New("the lengths in a packed node do not agree")

// packing describes a listpack or a ziplist. Both have a header that begins with their size and ends with their count,
// then items, and then packedEnd.
type packing struct {
	headerBytes int
	// carrier is a type whose value is one such node, and whose items the library returns in order.
	carrier valueType
	// itemBytes returns the size of the item at the start of b, which is not empty. It may exceed b, and is 0 if there is no item.
	itemBytes func(b []byte) uint64
}

var (
	listpack = &packing{listpackHeaderBytes, typeSetListpack, listpackItemBytes}
	ziplist  = &packing{ziplistHeaderBytes, typeListZiplist, ziplistItemBytes}
)

func listpackItemBytes(b []byte) uint64 {
	var head [5]byte
	copy(head[:], b)
	var n uint64
	switch first := head[0]; {
	case first < 0x80:
		n = 1
	case first < 0xc0:
		n = 1 + uint64(first&0x3f)
	case first < 0xe0:
		n = 2
	case first < 0xf0:
		n = 2 + uint64(binary.BigEndian.Uint16(head[:])&0xfff)
	case first == 0xf0:
		n = 5 + uint64(binary.LittleEndian.Uint32(head[1:]))
	case first <= 0xf4:
		n = [...]uint64{3, 4, 5, 9}[first-0xf1]
	default:
		return 0
	}
	if hasLeadingZero(n) && n < uint64(len(b)) && b[n] != 0 {
		return n + uint64(trailerBytes(n)) - 1
	}
	return n + uint64(trailerBytes(n))
}

// hasLeadingZero reports whether Redis 7 begins the trailer of an item of n bytes with a zero. Valkey 9 omits that, and
// cannot read the other form.
func hasLeadingZero(n uint64) bool { return n == 1<<14-1 || n == 1<<21-1 || n == 1<<28-1 }

// trailerBytes returns the size of the length that follows an item of n bytes in a listpack, in digits of 7 bits, as
// Redis 7 writes it.
func trailerBytes(n uint64) int {
	if n < 1<<7 {
		return 1
	}
	digits := 2
	for digits < 5 && n >= 1<<(7*digits)-1 {
		digits++
	}
	return digits
}

func ziplistItemBytes(b []byte) uint64 {
	var room [10]byte
	copy(room[:], b)
	previous := uint64(1) // each item begins with the size of the one before it
	if room[0] == 0xfe {
		previous = 5
	}
	switch head := room[previous:]; {
	case room[0] == packedEnd:
	case head[0] < 0x40:
		return previous + 1 + uint64(head[0])
	case head[0] < 0x80:
		return previous + 2 + uint64(binary.BigEndian.Uint16(head)&0x3fff)
	case head[0] == 0x80:
		return previous + 5 + uint64(binary.BigEndian.Uint32(head[1:]))
	case head[0]&0xcf == 0xc0:
		return previous + 1 + [...]uint64{2, 4, 8, 3}[head[0]>>4&3]
	case head[0] == 0xfe:
		return previous + 2
	case head[0] > 0xf0 && head[0] < 0xfe:
		return previous + 1
	}
	return 0
}

// unpacker yields the items of one node after another, as text. It checks all lengths of a node first, and then has the
// library decode it in pieces, each wrapped as a file of one key.
type unpacker struct {
	packing *packing
	rest    []byte   // the items that are not decoded yet
	ready   [][]byte // and those that are
	file    []byte
	in      *bufio.Reader // saves the library a buffer for each piece
}

// open starts on a node. It fails with errPacked.
func (u *unpacker) open(p *packing, node []byte) error {
	u.packing, u.rest, u.ready = p, nil, nil
	if len(node) <= p.headerBytes || int64(binary.LittleEndian.Uint32(node)) != int64(len(node)) || node[len(node)-1] != packedEnd {
		return errPacked
	}
	items, count := node[p.headerBytes:len(node)-1], 0
	for rest := items; len(rest) > 0; count++ {
		n := p.itemBytes(rest)
		if n == 0 || n > uint64(len(rest)) {
			return errPacked
		}
		rest = rest[n:]
	}
	if declared := int(binary.LittleEndian.Uint16(node[p.headerBytes-2:])); declared != count && declared != unknownCount {
		return errPacked
	}
	u.rest = items
	return nil
}

func (u *unpacker) more() bool { return len(u.ready) > 0 || len(u.rest) > 0 }

// next returns an item, which the caller may keep. It fails with errPacked, also after the last one.
func (u *unpacker) next() ([]byte, error) {
	if len(u.ready) == 0 && (len(u.rest) == 0 || !u.decodePiece()) {
		return nil, errPacked
	}
	item := u.ready[0]
	u.ready = u.ready[1:]
	return item, nil
}

func (u *unpacker) decodePiece() bool {
	size, count := 0, 0
	for ; size < len(u.rest) && size < pieceBytes && count < pieceItems; count++ {
		size += int(u.packing.itemBytes(u.rest[size:]))
	}
	nodeBytes := u.packing.headerBytes + size + 1
	var header [ziplistHeaderBytes]byte
	binary.LittleEndian.PutUint32(header[:], uint32(nodeBytes))
	binary.LittleEndian.PutUint16(header[u.packing.headerBytes-2:], uint16(count))

	u.file = appendText(append(appendHeader(u.file[:0]), byte(u.packing.carrier)), nil)
	u.file = append(appendLength(u.file, uint64(nodeBytes)), header[:u.packing.headerBytes]...)
	u.file, u.rest = append(append(u.file, u.rest[:size]...), packedEnd, codeEnd), u.rest[size:]
	if u.in == nil {
		u.in = bufio.NewReader(nil)
	}
	u.in.Reset(bytes.NewReader(u.file))
	err := core.NewDecoder(u.in).Parse(func(object model.RedisObject) bool {
		switch o := object.(type) {
		case *model.SetObject:
			u.ready = o.Members
		case *model.ListObject:
			u.ready = o.Values
		}
		return true
	})
	return err == nil && len(u.ready) == count
}
