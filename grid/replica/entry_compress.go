package replica

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/klauspost/compress/s2"
)

const (
	// Entries from minCompressBytes to maxCompressBytes may be packed. Shorter ones cost by their number
	// and not by their length. The longest are single commands.
	minCompressBytes = 8 << 10
	maxCompressBytes = 2 * maxEntryBytes
	// compressBackoff is how many entries stay as they are after one that was not worth packing.
	compressBackoff = 32

	// To apply a command costs about as much as commandWeight bytes of log with short ones, and the bytes of
	// a long one add to that no more than one in plainPerWeight.
	commandWeight  = 192
	plainPerWeight = 4
)

var errDecompressedLength = errors.New("it is packed, and longer than such a one may be")

// entryCompressor compresses the entries of a leader where that halves them. Commands that wait together are
// much alike, above all those for one entry of a space; and each byte of a log is sent to every
// follower, and written twice by every replica with a disk. The zero value is ready.
type entryCompressor struct {
	skip      int  // entries
	effective bool // the last entry that was long enough was packed
	buf       []byte
	spare     []byte // the longest entry that was packed, and so is nobody's
}

// limits returns how many commands, and bytes of them, the next entry may have. While packing pays that is
// twice as much, which takes no more of the log, and a row of calls needs one round instead of two.
func (p *entryCompressor) limits() (commands, size int) {
	if p.effective {
		return 2 * maxEntryCommands, maxCompressBytes - entryHeader - binary.MaxVarintLen32
	}
	return maxEntryCommands, maxEntryBytes
}

// entry returns the entry of some commands, packed if that pays, in memory of its own.
func (p *entryCompressor) entry(commands []queuedCommand) []byte {
	plain := encodeEntryIn(p.spare, commands)
	entry := p.compress(plain)
	switch {
	case entry[0] == compressedFormat:
		p.spare = plain
	case cap(plain) == cap(p.spare):
		entry = bytes.Clone(plain)
	}
	return entry
}

// compress returns an entry of the first format, or the same one packed, in memory of its own.
func (p *entryCompressor) compress(entry []byte) []byte {
	if len(entry) < minCompressBytes {
		return entry
	}
	if p.effective = false; len(entry) > maxCompressBytes {
		return entry
	}
	if p.skip > 0 {
		p.skip--
		return entry
	}
	p.buf = s2.Encode(p.buf[:cap(p.buf)], entry[entryHeader:])
	if len(p.buf) > len(entry)/2 {
		p.skip = compressBackoff
		return entry
	}
	p.effective = true
	compressed := append(make([]byte, entryHeader, entryHeader+len(p.buf)), p.buf...)
	compressed[0] = compressedFormat
	return sealEntry(compressed)
}

// entryDecompressor has the memory of the last entry that was unpacked. The zero value is ready.
type entryDecompressor struct{ buf []byte }

// decompress returns what follows the header of a packed entry as it was before. It is valid until the next call.
func (u *entryDecompressor) decompress(body []byte) (plain []byte, err error) {
	if n, err := s2.DecodedLen(body); err == nil && n > maxCompressBytes {
		return nil, errDecompressedLength
	}
	u.buf, err = s2.Decode(u.buf[:cap(u.buf)], body)
	return u.buf, err
}

// uncompressedLen returns the length of an entry before it was packed, if it was.
func uncompressedLen(entry []byte) int {
	if len(entry) > entryHeader && entry[0] == compressedFormat {
		if n, err := s2.DecodedLen(entry[entryHeader:]); err == nil {
			return entryHeader + n
		}
	}
	return len(entry)
}

// replayCost returns for how many bytes of log an entry counts until a snapshot is due. For a packed one that is
// more than it has: a start would have to apply all of its commands again.
func replayCost(entry []byte, commands int) int {
	plain := uncompressedLen(entry)
	return max(len(entry), plain/plainPerWeight, min(plain, commands*commandWeight))
}
