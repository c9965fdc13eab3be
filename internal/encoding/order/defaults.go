package order

import "encoding/binary"

// defaultsField is the numbered field of a change whose new entry got constant defaults of its table. Its value is the
// names of those fields, each after its length.
const defaultsField = 39

// AppendDefaulted appends to the numbered fields of a change which fields of its entry the client has left out, so that they
// have their defaults. A sink must not overwrite an existing row with them.
func AppendDefaulted(extra []byte, names []string) []byte {
	var value []byte
	for _, name := range names {
		value = append(binary.AppendUvarint(value, uint64(len(name))), name...)
	}
	return append(binary.AppendUvarint(append(extra, defaultsField), uint64(len(value))), value...)
}

// Defaulted returns the names that AppendDefaulted was given, or nil.
func Defaulted(extra []byte) (names []string) {
	for fields := (reader{b: extra}); len(fields.b) > 0; {
		if number, value := fields.uvarint(), fields.prefixed(); number == defaultsField {
			for list := (reader{b: value}); len(list.b) > 0; {
				if name := list.prefixed(); !list.failed {
					names = append(names, string(name))
				}
			}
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
