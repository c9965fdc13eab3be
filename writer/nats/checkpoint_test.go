package nats

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Any bytes either fail to parse as a checkpoint, or give one whose mark encodes and parses again.
func FuzzCheckpoint(f *testing.F) {
	f.Add((&checkpoint{mark{"sink", 7, link{3, 4}, records{"a": {1}, "b": nil}}, "today", 9}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := parseCheckpoint(b); err == nil {
			if m, err := parseMark(wire.NewParser(c.appendTo(nil))); err != nil || fmt.Sprint(m) != fmt.Sprint(c.mark) {
				t.Fatalf("%v became %v: %v", c.mark, m, err)
			}
		}
	})
}
