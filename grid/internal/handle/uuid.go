package handle

import (
	"crypto/rand"
	"encoding/hex"
)

// NewUUID is DrawUUID as a string.
func NewUUID() string {
	text := DrawUUID()
	return string(text[:])
}

// DrawUUID returns the text of a UUID of version 4 (RFC 9562).
func DrawUUID() (text [36]byte) {
	var b [16]byte
	rand.Read(b[:])
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	out := hex.AppendEncode(text[:0], b[:4])
	for _, part := range [...][]byte{b[4:6], b[6:8], b[8:10], b[10:]} {
		out = hex.AppendEncode(append(out, '-'), part)
	}
	return text
}
