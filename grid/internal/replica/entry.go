package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A log entry carries a batch of commands:
//
//	format(1) | CRC-32C of the rest (4, big endian) | count | count × (length, bytes)
//
// Counts and lengths are varints. Later formats must keep the first two fields. The proposer
// computes the checksum and every replica verifies it before applying the entry, so it protects the
// entry end to end, through memory, network and disk.
//
// In a compressed entry, the part after the checksum is that of commandsFormat, compressed as one
// s2 block: see entryCompressor.
const (
	commandsFormat   = 1
	compressedFormat = 2
	entryHeader      = 1 + crc32.Size
)

const (
	// maxEntryCommands and maxEntryBytes limit the batch in one log entry (but see
	// entryCompressor.limits). Larger batches would add latency without adding throughput.
	maxEntryCommands = 512
	maxEntryBytes    = 256 << 10

	// MaxCommandBytes is the maximum size of one command. An entry with a single command of this
	// size fits into one frame, including all headers.
	MaxCommandBytes = 8 << 20
)

var (
	// errEntry is wrapped by every error from decoding an entry.
	errEntry = errors.New("replica: log entry does not verify")
	// errNewerEntry means that a later release wrote the entry.
	errNewerEntry = fmt.Errorf("%w: its format is of a later release", errEntry)
)

// entrySize returns an upper bound on the bytes that a command adds to an entry.
func entrySize(command []byte) int { return binary.MaxVarintLen32 + len(command) }

// encodeEntry encodes commands as a log entry. It allocates a new buffer, because raft retains it.
func encodeEntry(commands []queuedCommand) []byte { return encodeEntryIn(nil, commands) }

// encodeEntryIn is like encodeEntry, but reuses b if it is large enough.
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

// decodeEntry appends the commands of entry b to dst. They alias b, or u's buffer if the entry is
// compressed. On error, dst is unchanged. Allocation is bounded by len(b) or maxCompressBytes.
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
