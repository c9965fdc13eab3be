package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A log entry carries the commands that waited together:
//
//	format(1) | CRC-32C of the rest (4, big endian) | count | count × (length, bytes)
//
// with counts and lengths as varints. A later format keeps the first two fields. The checksum is made by the proposer and
// verified by every replica before it applies the entry, so it covers the way
// through memory, network and disk as a whole.
//
// In a packed entry, what follows the checksum is that of the first format, compressed as one
// block of package s2: see packer.
const (
	commandsFormat   = 1
	compressedFormat = 2
	entryHeader      = 1 + crc32.Size
)

const (
	// maxEntryCommands and maxEntryBytes bound what one log entry carries, but see packer.room.
	// More would not raise the throughput, only the time that a command waits
	// for those beside it.
	maxEntryCommands = 512
	maxEntryBytes    = 256 << 10

	// MaxCommandBytes bounds one command. An entry of a single command of this
	// size crosses in one frame, with room for everything around it.
	MaxCommandBytes = 8 << 20
)

var (
	// errEntry is wrapped by every reason for which an entry does not decode.
	errEntry = errors.New("replica: log entry does not verify")
	// errNewerEntry is there if a later program has written it.
	errNewerEntry = fmt.Errorf("%w: its format is of a later release", errEntry)
)

// entrySize returns what a command adds to an entry, at most, in bytes.
func entrySize(command []byte) int { return binary.MaxVarintLen32 + len(command) }

// encodeEntry returns the entry of some commands, in memory of its own: raft
// keeps it.
func encodeEntry(commands []queuedCommand) []byte { return encodeEntryIn(nil, commands) }

// encodeEntryIn is encodeEntry in the memory of b, if that has room.
func encodeEntryIn(b []byte, commands []queuedCommand) []byte {
	size := entryHeader + binary.MaxVarintLen32
	for _, c := range commands {
		size += entrySize(c.command)
	}
	if cap(b) < size {
		b = make([]byte, 0, size)
	}
	b = binary.AppendUvarint(b[:entryHeader], uint64(len(commands)))
	for _, c := range commands {
		b = binary.AppendUvarint(b, uint64(len(c.command)))
		b = append(b, c.command...)
	}
	b[0] = commandsFormat
	return sealEntry(b)
}

// sealEntry writes the checksum into an entry and returns it.
func sealEntry(b []byte) []byte {
	binary.BigEndian.PutUint32(b[1:], crc32.Checksum(b[entryHeader:], castagnoli))
	return b
}

// decodeEntry appends an entry's commands to dst. They alias b or, if that is
// packed, the memory of u. On an error dst is as before; what is allocated is bounded by len(b) or maxCompressBytes.
func (u *entryDecompressor) decodeEntry(dst [][]byte, b []byte) ([][]byte, error) {
	if len(b) < entryHeader {
		return dst, fmt.Errorf("%w: cut short", errEntry)
	}
	if got, want := crc32.Checksum(b[entryHeader:], castagnoli), binary.BigEndian.Uint32(b[1:]); got != want {
		return dst, fmt.Errorf("%w: checksum %08x, want %08x", errEntry, got, want)
	}
	body := b[entryHeader:]
	switch format := b[0]; {
	case format > compressedFormat:
		return dst, fmt.Errorf("%w (%d, this program knows %d)", errNewerEntry, format, compressedFormat)
	case format == compressedFormat:
		var err error
		if body, err = u.decompress(body); err != nil {
			return dst, fmt.Errorf("%w: %w", errEntry, err)
		}
	case format != commandsFormat:
		return dst, fmt.Errorf("%w: format %d", errEntry, format)
	}
	commands := dst
	count, b, ok := takeUvarint(body)
	for ; ok && count > 0; count-- {
		var n uint64
		if n, b, ok = takeUvarint(b); !ok || n > uint64(len(b)) {
			ok = false
			break
		}
		commands = append(commands, b[:n:n])
		b = b[n:]
	}
	if !ok || len(b) > 0 {
		return dst, fmt.Errorf("%w: lengths do not add up", errEntry)
	}
	return commands, nil
}
