package space

// MaxExtraBytes bounds the numbered fields of a change, and below level 25 those of a definition.
const MaxExtraBytes = 4 << 10

// extraOK reports whether b is numbered fields: each a number, a length, and so many bytes.
// Whatever a later level adds to a definition or a change is such a field, so that a writer or
// a client that does not know it reads the rest, and passes it on.
func extraOK(b []byte) bool {
	d := decoder{b: b}
	for len(d.b) > 0 {
		d.uvarint()
		d.bytes()
	}
	return !d.failed && len(b) > 0 && len(b) <= MaxExtraBytes
}

func (d *decoder) extra() []byte {
	b := d.bytes()
	if d.failed || !extraOK(b) {
		d.fail()
		return nil
	}
	return b
}
