package order

// insertField is the numbered field of a change whose entry was created by a write that requires the key to be absent.
// It has no value.
const insertField = 35

// AppendInsert appends to the numbered fields of a change that it is an insert-if-absent. The grid can only check its
// entries, so a sink repeats the check against its rows.
func AppendInsert(extra []byte) []byte { return append(extra, insertField, 0) }

// IsInsert reports whether the numbered fields of a change say that it is an insert-if-absent.
func IsInsert(extra []byte) bool {
	_, ok := fieldOf(extra, insertField)
	return ok
}

func fieldOf(extra []byte, wanted uint64) (value []byte, ok bool) {
	for fields := (reader{b: extra}); len(fields.b) > 0; {
		number, length := fields.uvarint(), fields.uvarint()
		if fields.failed || length > uint64(len(fields.b)) {
			break
		}
		if number == wanted {
			return fields.b[:length], true
		}
		fields.b = fields.b[length:]
	}
	return nil, false
}
