package bitfield

import (
	"bytes"
	"testing"
)

// Operations that decode also encode to the same bytes, and run within the size that they ask for. A field that an
// addition has written reads back as its result. The Redis port's tests compare the arithmetic with Redis.
func FuzzDecode(f *testing.F) {
	f.Add(Op{Action: Add, Overflow: Saturate, Signed: true, Bits: 64, Offset: 3, Value: -1}.Append(Op{Action: Set, Bits: 1}.Append(nil)))
	f.Add(Op{Bits: 64}.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		ops, ok := Decode(b)
		if !ok || Size(ops) > 1<<16 {
			return
		}
		s, again := make([]byte, Size(ops)), []byte(nil)
		for _, o := range ops {
			again = o.Append(again)
			if n, ok := Run(s, []Op{o}).At(0); ok && o.Action == Add && n != o.load(s) {
				t.Errorf("%+v returns %d, and has stored %d", o, n, o.load(s))
			}
		}
		if !bytes.Equal(again, b) {
			t.Errorf("%x encodes as %x", b, again)
		}
	})
}
