package codec

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// ErrTruncated is the error of a message that ends within a part.
var ErrTruncated = errors.New("it ends too early")

// Encoder appends the parts of a message. Numbers are varints, text carries its
// length in front.
type Encoder struct{ B []byte }

// Byte appends one byte.
func (e *Encoder) Byte(v byte) { e.B = append(e.B, v) }

// Int appends a signed number.
func (e *Encoder) Int(v int64) { e.B = binary.AppendVarint(e.B, v) }

// Uint appends a number.
func (e *Encoder) Uint(v uint64) { e.B = binary.AppendUvarint(e.B, v) }

// String appends text behind its length.
func (e *Encoder) String(s string) { e.Uint(uint64(len(s))); e.B = append(e.B, s...) }

// Bool appends 1 or 0.
func (e *Encoder) Bool(v bool) {
	if v {
		e.Byte(1)
	} else {
		e.Byte(0)
	}
}

// Decoder reads what an Encoder wrote. After the first error it returns zero
// values, so that callers check once, in Done. It allocates what it has read,
// never what a length promises.
type Decoder struct {
	B   []byte
	Err error
}

// Fail ends the reading. The first error is kept.
func (d *Decoder) Fail(err error) {
	if d.Err == nil {
		d.Err = err
	}
	d.B = nil
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if len(d.B) == 0 {
		d.Fail(ErrTruncated)
		return 0
	}
	v := d.B[0]
	d.B = d.B[1:]
	return v
}

// Bool reads 1 or 0, and fails at anything else.
func (d *Decoder) Bool() bool {
	v := d.Byte()
	if v > 1 {
		d.Fail(fmt.Errorf("%d is no truth value", v))
	}
	return v == 1
}

// Uint reads a number of at most limit.
func (d *Decoder) Uint(limit uint64) uint64 {
	v, n := binary.Uvarint(d.B)
	if n <= 0 {
		d.Fail(ErrTruncated)
		return 0
	}
	if v > limit {
		d.Fail(fmt.Errorf("%d is over the limit of %d", v, limit))
		return 0
	}
	d.B = d.B[n:]
	return v
}

// Int reads a signed number.
func (d *Decoder) Int() int64 {
	v, n := binary.Varint(d.B)
	if n <= 0 {
		d.Fail(ErrTruncated)
		return 0
	}
	d.B = d.B[n:]
	return v
}

// String reads text of at most limit bytes.
func (d *Decoder) String(limit int) string {
	n := int(d.Uint(uint64(limit)))
	if n > len(d.B) {
		d.Fail(ErrTruncated)
		return ""
	}
	s := string(d.B[:n])
	d.B = d.B[n:]
	return s
}

// Fixed fills dst.
func (d *Decoder) Fixed(dst []byte) {
	if len(d.B) < len(dst) {
		d.Fail(ErrTruncated)
		return
	}
	d.B = d.B[copy(dst, d.B):]
}

// Field appends a numbered field, which has its length in front.
func (e *Encoder) Field(number uint64, put func(*Encoder)) {
	e.Uint(number)
	value := &Encoder{}
	put(value)
	e.String(string(value.B))
}

// Field reads what Encoder.Field wrote. The value is to be read by itself.
func (d *Decoder) Field() (number uint64, value *Decoder) {
	number = d.Uint(NoLimit)
	n := d.Uint(NoLimit)
	if n > uint64(len(d.B)) {
		d.Fail(ErrTruncated)
	}
	if d.Err != nil {
		return 0, &Decoder{}
	}
	value = &Decoder{B: d.B[:n]}
	d.B = d.B[n:]
	return number, value
}

// More tells whether something is left to read.
func (d *Decoder) More() bool { return d.Err == nil && len(d.B) > 0 }

// Done reports the first error, and bytes left over as one.
func (d *Decoder) Done() error {
	if d.Err == nil && len(d.B) > 0 {
		d.Err = fmt.Errorf("%d bytes too many", len(d.B))
	}
	return d.Err
}

// List reads up to limit elements with one. Memory grows with the elements that
// are really there, each of which takes at least a byte.
func List[T any](d *Decoder, limit int, one func(*Decoder) T) []T {
	n := d.Uint(uint64(limit))
	var out []T
	for range n {
		v := one(d)
		if d.Err != nil {
			return nil
		}
		out = append(out, v)
	}
	return out
}

// PutList appends the number of elements, and each with one.
func PutList[T any](e *Encoder, in []T, one func(*Encoder, *T)) {
	e.Uint(uint64(len(in)))
	for i := range in {
		one(e, &in[i])
	}
}

// NoLimit lets Decoder.Uint read any number.
const NoLimit = ^uint64(0)

// Level reads a level, also one that this program does not know.
func Level(d *Decoder) space.Level { return space.Level(d.Uint(uint64(^space.Level(0)))) }

// Text is String in the form that PutList and PutOptional take.
func (e *Encoder) Text(s *string) { e.String(*s) }

// PutOptional writes what v points to, or that there is nothing.
func PutOptional[T any](e *Encoder, v *T, put func(*Encoder, *T)) {
	e.Bool(v != nil)
	if v != nil {
		put(e, v)
	}
}

// Optional reads what PutOptional wrote.
func Optional[T any](d *Decoder, read func(*Decoder) T) *T {
	if !d.Bool() {
		return nil
	}
	v := read(d)
	return &v
}
