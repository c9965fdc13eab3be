package msgp

import (
	"bytes"
	"slices"
	"time"
)

var zeros = [][]byte{
	AppendNil(nil), AppendBool(nil, false), AppendInt(nil, 0), AppendFloat(nil, 0), AppendString(nil, ""), AppendBytes(nil, nil),
	AppendArrayHeader(nil, 0), AppendMapHeader(nil, 0), AppendTime(nil, time.Time{}),
}

// IsZero reports whether a canonical value is that of a Go field which nobody has set.
func IsZero(b []byte) bool {
	return slices.ContainsFunc(zeros, func(zero []byte) bool { return bytes.Equal(b, zero) })
}
