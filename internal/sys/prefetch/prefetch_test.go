package prefetch_test

import (
	"bytes"
	"testing"

	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

// Callers ask for more than is theirs, and for what is not there at all.
func TestAnyAddressIsHarmless(t *testing.T) {
	b := bytes.Repeat([]byte{7}, 3*prefetch.LineBytes)
	for _, n := range []int{0, 1, prefetch.LineBytes, 1 << 20} {
		for _, p := range []*byte{nil, &b[0], &b[len(b)-1]} {
			prefetch.Read(p, n)
			prefetch.Write(p, n)
		}
	}
	if bytes.Count(b, []byte{7}) != len(b) {
		t.Errorf("the bytes have become %v", b)
	}
}
