package sqlrule

import (
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// The server compresses a long value before it puts it into an index, and the grid does not predict how well. So these are
// upper bounds for values that are not compressed, with their headers and alignment.
const (
	// MaxIndexBytes is what a B-tree with pages of 8 KiB holds for one row.
	MaxIndexBytes = 2704
	// EntryBytes is for the header of an entry and its map of nulls.
	EntryBytes = 16
	// TextBytes is what text takes beyond its characters.
	TextBytes = 8
	// ScalarBytes is for a value of a fixed size, or for the header of a container or a number.
	ScalarBytes = 24
	// literalGrowth bounds the bytes for each byte in the text of an array or a document, as in {1,2,3}.
	literalGrowth = 8
)

// entryBytes takes the bytes of the values whose size is known, and then the other values of an index entry.
func entryBytes(args []any) (any, error) {
	size, ok := args[0].(int64)
	if !ok {
		return nil, errOperand
	}
	for _, arg := range args[1:] {
		switch v := arg.(type) {
		case nil:
		case string:
			size += int64(TextBytes + len(v))
		case decimal.Number:
			size += int64(ScalarBytes + len(v.String()))
		case encoded:
			size += int64(containerBytes([]byte(v)))
		default:
			size += ScalarBytes
		}
	}
	return EntryBytes + size, nil
}

// textEntryBytes is entryBytes for the usual index, whose values of unknown size are columns of text. Every replica checks
// every write, and this allocates nothing. ok is false for any other expression, and for values that are not strings.
func textEntryBytes(n *node, r row) (size int64, ok bool) {
	if n.name != "entry" {
		return 0, false
	}
	if size, ok = n.args[0].constant.(int64); !ok {
		return 0, false
	}
	for _, arg := range n.args[1:] {
		if arg.name != "text" || arg.args[0].field == 0 {
			return 0, false
		}
		v, _ := msgp.Field(r.fields, r.names[arg.args[0].field-1])
		text, isText := stringOrBytes(v)
		if !isText || msgp.KindOf(v) != msgp.String {
			return 0, false
		}
		size += int64(TextBytes + len(text))
	}
	return EntryBytes + size, true
}

// containerBytes is for an array or a document.
func containerBytes(v []byte) (size int) {
	growth := 1
	for item := range itemsOf(v) {
		if _, isText := sqltype.DocumentText(item); isText || msgp.KindOf(v) == msgp.String {
			growth = literalGrowth
		}
		text, _ := stringOrBytes(item)
		size += ScalarBytes + growth*len(text)
		if kind := msgp.KindOf(item); kind == msgp.Bytes || kind == msgp.Ext { // a document has them as objects of text
			size += 2*ScalarBytes + len(text)
		}
	}
	return ScalarBytes + size
}

// longestElement is for an inverted index, which has an entry for each element of an array.
func longestElement(v []byte) (any, error) {
	a, err := arrayOf(v)
	var longest []byte
	for _, element := range a.elements {
		if text, _ := stringOrBytes(element); len(text) > len(longest) {
			longest = text
		}
	}
	return string(longest), err
}
