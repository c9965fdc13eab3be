package rejected

import (
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

// TraceText returns a key or an id as the trace of rejections has it: a text as it is, and other bytes as PostgreSQL prints a bytea.
func TraceText(s string) string {
	if utf8.ValidString(s) && !strings.ContainsRune(s, 0) {
		return s
	}
	return `\x` + hex.EncodeToString([]byte(s))
}
