package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
)

// A payload of libraries reads back within its limits, and not beyond them.
func TestLibrariesPayload(t *testing.T) {
	sources := [][]byte{[]byte("one"), bytes.Repeat([]byte("two"), 100)}
	payload := LibrariesPayload(sources)
	if got, err := OpenLibraries(payload, 2, 303); err != nil || !slices.EqualFunc(got, sources, bytes.Equal) {
		t.Errorf("%q, %v", got, err)
	}
	for _, limits := range [][2]int{{1, 303}, {2, 302}} {
		if _, err := OpenLibraries(payload, limits[0], uint64(limits[1])); !errors.Is(err, ErrExpansion) {
			t.Errorf("within %v: %v", limits, err)
		}
	}
	if _, err := OpenLibraries(payload[1:], 2, 303); !errors.Is(err, ErrChecksum) {
		t.Errorf("without its first byte: %v", err)
	}
}

// No payload with a right checksum causes a panic, or yields more than the limits.
func FuzzOpenLibraries(f *testing.F) {
	f.Add([]byte("\xf5\x03one\xf5\xc3\x05\x09\x00a\xc0\x00"))
	f.Fuzz(func(t *testing.T, body []byte) {
		b := binary.LittleEndian.AppendUint16(bytes.Clone(body), writtenVersion)
		sources, err := OpenLibraries(binary.LittleEndian.AppendUint64(b, checksumOf(b)), 4, 1000)
		if err == nil && (len(sources) > 4 || len(bytes.Join(sources, nil)) > 1000) {
			t.Errorf("%q", sources)
		}
	})
}
