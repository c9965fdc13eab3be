package order

import (
	"encoding/binary"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// defaultsField is the numbered field of a change whose new entry got constant defaults of its table. Its value is the
// names of those fields, each after its length.
const defaultsField = 39

// positionsField replaces defaultsField for many fields. For each, it has how many of the entry's fields lie between it and the one before.
const positionsField = 63

// AppendDefaulted appends to the numbered fields of a change which fields of its entry the client has left out, so that they
// have their defaults. A sink must not overwrite an existing row with them.
func AppendDefaulted(extra []byte, names []string) []byte {
	var value []byte
	for _, name := range names {
		value = append(binary.AppendUvarint(value, uint64(len(name))), name...)
	}
	return append(binary.AppendUvarint(append(extra, defaultsField), uint64(len(value))), value...)
}

// AppendDefaultedPositions is AppendDefaulted with about one byte for each name. entry is the value of the change.
func AppendDefaultedPositions(extra []byte, names []string, entry []byte) []byte {
	defaulted := make(map[string]bool, len(names))
	for _, name := range names {
		defaulted[name] = true
	}
	var value []byte
	var gap uint64
	for name := range msgp.EachField(entry) {
		if defaulted[string(name)] {
			value, gap = binary.AppendUvarint(value, gap), 0
		} else {
			gap++
		}
	}
	return append(binary.AppendUvarint(append(extra, positionsField), uint64(len(value))), value...)
}

// DefaultedField returns the whole numbered field that one of those two functions has appended, or nil. It aliases extra.
func DefaultedField(extra []byte) []byte {
	for fields := (reader{b: extra}); len(fields.b) > 0; {
		start := fields.b
		if number, _ := fields.uvarint(), fields.prefixed(); !fields.failed && (number == defaultsField || number == positionsField) {
			return start[:len(start)-len(fields.b)]
		}
	}
	return nil
}

// Defaulted returns the names of the fields that have got their defaults, or nil. entry is the value of the change.
func Defaulted(extra, entry []byte) (names []string) {
	field := reader{b: DefaultedField(extra)}
	number, list := field.uvarint(), reader{b: field.prefixed()}
	if number == positionsField {
		return namesAt(&list, entry)
	}
	for len(list.b) > 0 {
		if name := list.prefixed(); !list.failed {
			names = append(names, string(name))
		}
	}
	return names
}

func namesAt(gaps *reader, entry []byte) (names []string) {
	gap := gaps.uvarint()
	for name := range msgp.EachField(entry) {
		switch {
		case gaps.failed:
			return names
		case gap > 0:
			gap--
		default:
			names, gap = append(names, string(name)), gaps.uvarint()
		}
	}
	return names
}

// prefixed reads bytes that follow their length.
func (r *reader) prefixed() (b []byte) {
	length := r.uvarint()
	if length > uint64(len(r.b)) {
		r.b, r.failed = nil, true
		return nil
	}
	b, r.b = r.b[:length], r.b[length:]
	return b
}
