package order

import "encoding/binary"

// cascadeField is the numbered field of a reader's removal of an entry whose row a cascade has deleted.
//
// The reader's sink does not get that removal, since the row is gone. But its resync does: a restored dump may have the
// row again, and a resync does not repeat the delete of a parent that was written again.
const cascadeField = 37

// AppendCascaded appends that field. Its value is asDelete, the numbered fields that a client's delete would have.
func AppendCascaded(extra, asDelete []byte) []byte {
	return append(binary.AppendUvarint(append(extra, cascadeField), uint64(len(asDelete))), asDelete...)
}

// Cascaded returns the value of that field among the numbered fields of a change. It is a part of extra.
func Cascaded(extra []byte) (asDelete []byte, ok bool) { return fieldOf(extra, cascadeField) }
