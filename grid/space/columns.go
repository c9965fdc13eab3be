package space

import (
	"encoding/binary"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// fieldColumns is the numbered field of a definition that has Source.columns.
const fieldColumns = 48

// columnsChecksum is never 0.
func (s *Source) columnsChecksum() Seq { return Seq(s.columns.Checksum()) + 1 }

// appendColumns appends the numbered field for columns, unless they are zero.
func appendColumns(dst []byte, t columnrule.Table) []byte {
	if t.Encoded() == "" {
		return dst
	}
	return appendString(binary.AppendUvarint(dst, fieldColumns), t.Encoded())
}

// readColumns reads the value of that field.
func readColumns(from *decoder) columnrule.Table {
	t, ok := columnrule.Decode(from.b)
	if !ok {
		from.fail()
	}
	from.b = nil
	return t
}
