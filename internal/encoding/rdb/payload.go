package rdb

import (
	"encoding/binary"
	"fmt"

	"github.com/hdt3213/rdb/crc64jones"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A payload is a type and a value as in a file, then the version of the format and the checksum of all that.

// OpenPayload checks the version and the checksum of a payload of DUMP, and returns its value, which aliases it.
// Decoding that fails with ErrExpansion if compressed strings expand to more than expandable bytes together.
func OpenPayload(payload []byte, expandable uint64) (Value, error) {
	end := len(payload) - payloadEndBytes
	if end < 0 {
		return Value{}, fmt.Errorf("%w: a payload has more than %d bytes", ErrChecksum, len(payload))
	}
	version := int(binary.LittleEndian.Uint16(payload[end:]))
	if version > newestRedis && version != valkeyVersion {
		return Value{}, fmt.Errorf("%w: %d", ErrVersion, version)
	}
	if binary.LittleEndian.Uint64(payload[end+2:]) != checksumOf(payload[:end+2]) {
		return Value{}, ErrChecksum
	}
	d := &decoder{source: source{window: payload[:end], expandable: expandable}}
	v := d.open(valueType(d.uint8()), version)
	return v, d.err
}

// HoldsString reports whether a payload is that of a string, if it is valid.
func HoldsString(payload []byte) bool { return len(payload) > 0 && valueType(payload[0]) == typeString }

func checksumOf(b []byte) uint64 {
	sum := crc64jones.New()
	_, _ = sum.Write(b) // a hash does not fail
	return sum.Sum64()
}

// PayloadWriter makes one payload.
type PayloadWriter struct {
	e         encoder
	discarded int
}

// NewPayloadWriter begins the payload of a value. root is that of a structure, or has the number of a hash's fields in Len.
func NewPayloadWriter(kind structure.Kind, root structure.Root) *PayloadWriter {
	w := &PayloadWriter{}
	w.e.b = append(w.e.b, byte(writtenTypes[kind]))
	w.e.begin(kind, root)
	return w
}

// Add adds elements in the order of structure.Dump. A string is one element without an ID.
func (w *PayloadWriter) Add(elements ...structure.Element) {
	for _, x := range elements {
		w.e.add(x)
	}
}

// Len returns the bytes so far, including those of elements that are held back.
func (w *PayloadWriter) Len() int { return w.discarded + len(w.e.b) + w.e.stream.held }

// Discard forgets the bytes so far, which Len goes on counting. The writer then only measures, and must not be finished.
func (w *PayloadWriter) Discard() { w.discarded, w.e.b = w.discarded+len(w.e.b), w.e.b[:0] }

// Finish returns the payload. It fails with structure.ErrDamaged if the elements were not those of the root.
func (w *PayloadWriter) Finish() ([]byte, error) {
	if err := w.e.end(); err != nil {
		return nil, err
	}
	b := binary.LittleEndian.AppendUint16(w.e.b, writtenVersion)
	return binary.LittleEndian.AppendUint64(b, checksumOf(b)), nil
}
