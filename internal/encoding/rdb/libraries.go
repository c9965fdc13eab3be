package rdb

import "encoding/binary"

// A payload of FUNCTION DUMP has the records of libraries as in a file, and ends as a payload of DUMP does.

// LibrariesPayload returns the payload with the sources of some libraries.
func LibrariesPayload(sources [][]byte) []byte {
	var b []byte
	for _, source := range sources {
		b = appendText(append(b, codeLibrary), source)
	}
	b = binary.LittleEndian.AppendUint16(b, writtenVersion)
	return binary.LittleEndian.AppendUint64(b, checksumOf(b))
}

// OpenLibraries checks a payload of FUNCTION DUMP, and returns its sources. It fails with ErrExpansion if there are more
// than count of them, or they have more than limit bytes together.
func OpenLibraries(payload []byte, count int, limit uint64) (sources [][]byte, err error) {
	end := len(payload) - payloadEndBytes
	if end < 0 || binary.LittleEndian.Uint64(payload[end+2:]) != checksumOf(payload[:end+2]) {
		return nil, ErrChecksum
	}
	if version := binary.LittleEndian.Uint16(payload[end:]); version > newestRedis && version != valkeyVersion {
		return nil, ErrVersion
	}
	s := &source{window: payload[:end], expandable: limit}
	for s.err == nil && s.more() {
		if code := s.uint8(); code != codeLibrary {
			s.damagedf("record %d is not a library", code)
		}
		text, size := s.text(limit)
		if size > limit || len(sources) == count {
			s.fail(ErrExpansion)
		}
		sources, limit = append(sources, text), limit-min(size, limit)
	}
	return sources, s.err
}
