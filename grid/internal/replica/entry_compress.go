package replica

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/klauspost/compress/s2"
)

const (
	// Only entries from minCompressBytes to maxCompressBytes are compressed. Below that range the
	// cost per entry dominates the cost per byte. Above it, an entry is a single command.
	minCompressBytes = 8 << 10
	maxCompressBytes = 2 * maxEntryBytes
	// compressBackoff is the number of entries left uncompressed after one that compressed poorly.
	compressBackoff = 32

	// The replay cost model: applying a command costs about as much as commandWeight bytes of a log
	// of short commands, and every plainPerWeight bytes of a long command add at most one byte to
	// that.
	commandWeight  = 192
	plainPerWeight = 4
)

var errDecompressedLength = errors.New("it is packed, and longer than such a one may be")

// entryCompressor compresses the leader's log entries when that at least halves their size. The
// commands of a batch tend to be similar, especially those for the same key, and every log byte is
// sent to every follower and written twice by every replica with a disk. The zero value is ready to
// use.
type entryCompressor struct {
	skip      int  // entries to leave uncompressed before the next attempt
	effective bool // the last entry of at least minCompressBytes was compressed
	buf       []byte
	spare     []byte // reusable buffer: the input of an entry that was compressed
}

// limits returns the maximum number of commands and bytes for the next entry. The limits double
// while compression is effective: the entry then takes no more log space, and a batch of calls to a
// hot key needs one raft round instead of two.
func (p *entryCompressor) limits() (commands, size int) {
	if p.effective {
		return 2 * maxEntryCommands, maxCompressBytes - entryHeader - binary.MaxVarintLen32
	}
	return maxEntryCommands, maxEntryBytes
}

// entry encodes commands as a log entry, compressed if that is worthwhile. The caller owns the
// result.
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

// compress takes an entry in commandsFormat and returns either that entry or a compressed copy in a
// new buffer.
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

// entryDecompressor reuses one buffer to decompress entries. The zero value is ready to use.
type entryDecompressor struct{ buf []byte }

// decompress returns the original body of a compressed entry. The result is valid until the next
// call.
func (u *entryDecompressor) decompress(body []byte) (plain []byte, err error) {
	if n, err := s2.DecodedLen(body); err == nil && n > maxCompressBytes {
		return nil, errDecompressedLength
	}
	u.buf, err = s2.Decode(u.buf[:cap(u.buf)], body)
	return u.buf, err
}

// uncompressedLen returns the length of an entry before compression.
func uncompressedLen(entry []byte) int {
	if len(entry) > entryHeader && entry[0] == compressedFormat {
		if n, err := s2.DecodedLen(entry[entryHeader:]); err == nil {
			return entryHeader + n
		}
	}
	return len(entry)
}

// replayCost returns how many bytes an entry counts towards the next snapshot. A compressed entry
// can count more than its length, because a restart would have to replay all of its commands.
func replayCost(entry []byte, commands int) int {
	plain := uncompressedLen(entry)
	return max(len(entry), plain/plainPerWeight, min(plain, commands*commandWeight))
}
