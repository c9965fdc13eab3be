package replica

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/klauspost/compress/s2"
)

const (
	// Entries from minPackedBytes to maxPackedBytes may be packed. Shorter ones cost by their number
	// and not by their length. The longest are single commands.
	minPackedBytes = 8 << 10
	maxPackedBytes = 2 * maxEntryBytes
	// packAgain is how many entries stay as they are after one that was not worth packing.
	packAgain = 32

	// To apply a command costs about as much as commandWeight bytes of log with short ones, and the bytes of
	// a long one add to that no more than one in plainPerWeight.
	commandWeight  = 192
	plainPerWeight = 4
)

var errPackedLength = errors.New("it is packed, and longer than such a one may be")

// packer compresses the entries of a leader where that halves them. Commands that wait together are
// much alike, above all those for one entry of a space; and each byte of a log is sent to every
// follower, and written twice by every replica with a disk. The zero value is ready.
type packer struct {
	pause int  // entries
	pays  bool // the last entry that was long enough was packed
	buf   []byte
	spare []byte // the longest entry that was packed, and so is nobody's
}

// room returns how many commands, and bytes of them, the next entry may have. While packing pays that is
// twice as much, which takes no more of the log, and a row of calls needs one round instead of two.
func (p *packer) room() (commands, size int) {
	if p.pays {
		return 2 * maxEntryCommands, maxPackedBytes - entryHeader - binary.MaxVarintLen32
	}
	return maxEntryCommands, maxEntryBytes
}

// entry returns the entry of some commands, packed if that pays, in memory of its own.
func (p *packer) entry(commands []waiting) []byte {
	plain := encodeEntryIn(p.spare, commands)
	entry := p.pack(plain)
	switch {
	case entry[0] == packedFormat:
		p.spare = plain
	case cap(plain) == cap(p.spare):
		entry = bytes.Clone(plain)
	}
	return entry
}

// pack returns an entry of the first format, or the same one packed, in memory of its own.
func (p *packer) pack(entry []byte) []byte {
	if len(entry) < minPackedBytes {
		return entry
	}
	if p.pays = false; len(entry) > maxPackedBytes {
		return entry
	}
	if p.pause > 0 {
		p.pause--
		return entry
	}
	p.buf = s2.Encode(p.buf[:cap(p.buf)], entry[entryHeader:])
	if len(p.buf) > len(entry)/2 {
		p.pause = packAgain
		return entry
	}
	p.pays = true
	packed := append(make([]byte, entryHeader, entryHeader+len(p.buf)), p.buf...)
	packed[0] = packedFormat
	return sealEntry(packed)
}

// unpacker has the memory of the last entry that was unpacked. The zero value is ready.
type unpacker struct{ buf []byte }

// unpack returns what follows the header of a packed entry as it was before. It is valid until the next call.
func (u *unpacker) unpack(body []byte) (plain []byte, err error) {
	if n, err := s2.DecodedLen(body); err == nil && n > maxPackedBytes {
		return nil, errPackedLength
	}
	u.buf, err = s2.Decode(u.buf[:cap(u.buf)], body)
	return u.buf, err
}

// plainLen returns the length of an entry before it was packed, if it was.
func plainLen(entry []byte) int {
	if len(entry) > entryHeader && entry[0] == packedFormat {
		if n, err := s2.DecodedLen(entry[entryHeader:]); err == nil {
			return entryHeader + n
		}
	}
	return len(entry)
}

// weigh returns for how many bytes of log an entry counts until a snapshot is due. For a packed one that is
// more than it has: a start would have to apply all of its commands again.
func weigh(entry []byte, commands int) int {
	plain := plainLen(entry)
	return max(len(entry), plain/plainPerWeight, min(plain, commands*commandWeight))
}
