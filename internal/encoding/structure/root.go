package structure

// Append appends the value of an entry of the kind that says r. It is the inverse of [ParseRoot].
func (r *Root) Append(dst []byte, kind Kind) []byte {
	c := codec{b: dst}
	r.fields(&c, kind)
	return c.b
}
