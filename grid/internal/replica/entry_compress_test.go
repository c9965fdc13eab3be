package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// alike returns commands that differ only in a number, with about the given total size.
func alike(size int) (commands [][]byte) {
	for i := range size / 200 {
		commands = append(commands, fmt.Appendf(nil, "%0200d", i))
	}
	return commands
}

// Similar commands are compressed within the size limits and round-trip unchanged, although the
// encoding buffer is reused.
func TestPackedEntriesHaveTheirCommands(t *testing.T) {
	var p entryCompressor
	var u entryDecompressor
	var entries [][]byte
	sizes := []int{minCompressBytes / 2, maxEntryBytes, minCompressBytes / 4, 2 * minCompressBytes, maxCompressBytes + 1000, maxEntryBytes}
	for _, size := range sizes {
		var commands []queuedCommand
		for _, c := range alike(size) {
			commands = append(commands, queuedCommand{command: c})
		}
		entries = append(entries, p.entry(commands))
	}
	for i, size := range sizes {
		commands, err := u.decodeEntry(nil, entries[i])
		if err != nil || !slices.EqualFunc(commands, alike(size), bytes.Equal) {
			t.Errorf("%d bytes: %d commands, %v", size, len(commands), err)
		}
		if packed, want := len(entries[i]) < size/4, size >= minCompressBytes && size <= maxCompressBytes; packed != want {
			t.Errorf("%d bytes have become %d", size, len(entries[i]))
		}
	}
}

// What logs on disk hold stays readable, whichever way the library comes to compress.
func TestPackedEntryEncodingIsFixed(t *testing.T) {
	// 14 bytes: the count, the length and "ab" as they are, and 10 copied from 2 before.
	entry := sealEntry([]byte{2, 0, 0, 0, 0, 14, 3 << 2, 1, 12, 'a', 'b', (10-4)<<2 | 1, 2})
	if got, err := new(entryDecompressor).decodeEntry(nil, entry); err != nil || len(got) != 1 || string(got[0]) != "abababababab" {
		t.Errorf("%q, %v", got, err)
	}
}

// Random data stays uncompressed, and compression is retried after a backoff.
func TestNoiseIsNotPacked(t *testing.T) {
	noise := make([]byte, 2*minCompressBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	var p entryCompressor
	if entry := entryOf(noise); !bytes.Equal(p.compress(entry), entry) {
		t.Error("noise was packed")
	}
	entry := entryOf(alike(2 * minCompressBytes)...)
	for i := range compressBackoff + 1 {
		if packed := p.compress(entry)[0] == compressedFormat; packed != (i == compressBackoff) {
			t.Fatalf("entry %d after the noise is packed: %t", i, packed)
		}
	}
}

// A compressed entry that declares a length above the limit causes no allocation.
func TestPackedEntriesAreBounded(t *testing.T) {
	entry := sealEntry(binary.AppendUvarint([]byte{compressedFormat, 0, 0, 0, 0}, maxCompressBytes+1))
	if _, err := new(entryDecompressor).decodeEntry(nil, entry); !errors.Is(err, errDecompressedLength) {
		t.Error(err)
	}
}

// mute is a state machine that does nothing with its commands.
type mute struct{ StateMachine }

func (mute) Apply(_ uint64, commands [][]byte) [][]byte { return make([][]byte, len(commands)) }

// Snapshots are triggered by replay cost, however small the entries are in the log.
func TestPackedEntriesCountByTheirWork(t *testing.T) {
	const plain = 256 << 10
	for _, c := range []struct{ command, least, most int }{
		{command: 128, least: plain, most: 2 * plain},
		{command: 512, least: plain / 3, most: plain / 2},
		{command: 64 << 10, least: plain / 4, most: plain / 3},
	} {
		entry := new(entryCompressor).compress(entryOf(slices.Repeat([][]byte{make([]byte, c.command)}, plain/c.command)...))
		for every, due := range map[int]int{c.least: 1, c.most: 0} {
			m := newRaftFSM(&GroupConfig{StateMachine: mute{}, SnapshotLogBytes: int64(every)}, nil, nil)
			m.ApplyBatch([]*raft.Log{{Index: 1, Type: raft.LogCommand, Data: entry}})
			if len(m.snapshotDue) != due {
				t.Errorf("commands of %d bytes, packed into %d: %d snapshots are due after %d", c.command, len(entry), len(m.snapshotDue), every)
			}
		}
	}
}

// Batches are larger only while they compress, because the log retains a fixed number of entries.
func TestEntriesAreLongerWhilePackingPays(t *testing.T) {
	var p entryCompressor
	q := newProposalQueue()
	next := func(command []byte) (entry []byte) {
		for q.len() < 4*maxEntryCommands {
			if err := q.put(queuedCommand{command: command}); err != nil {
				t.Fatal(err)
			}
		}
		commands, bytes := p.limits()
		return p.compress(encodeEntry(q.take(nil, commands, bytes)))
	}
	for i, least := range []int{maxEntryBytes * 9 / 10, maxCompressBytes * 9 / 10, maxCompressBytes * 9 / 10} {
		entry := next(make([]byte, 1000))
		if n := uncompressedLen(entry); n < least || n > least*10/8 || len(entry) > maxEntryBytes {
			t.Errorf("entry %d has %d bytes, and %d packed", i, n, len(entry))
		}
	}
	noise := make([]byte, minCompressBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	p.compress(entryOf(noise))
	if n := uncompressedLen(next(nil)); n > maxEntryBytes {
		t.Errorf("after an entry that was not worth packing the next has %d bytes", n)
	}
}
