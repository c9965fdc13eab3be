package structure

import "encoding/binary"

// codec encodes or decodes fields in order. One method of a type serves both directions, so they cannot
// disagree. Decoded slices alias the input. After the first damaged field, all others decode as zero.
type codec struct {
	b       []byte
	reading bool
	failed  bool
	// room, unless it is nil, backs the first short slice that is decoded.
	room *sliceRoom
}

// sliceRoom has space for the arguments of most requests.
type sliceRoom struct {
	strings  [2][]byte
	elements [2]Element
}

func (c *codec) fail() { c.b, c.failed = nil, true }

// done reports whether all input was read, and none was damaged.
func (c *codec) done() bool { return !c.failed && len(c.b) == 0 }

func (c *codec) uint64(v *uint64) {
	if !c.reading {
		c.b = binary.AppendUvarint(c.b, *v)
	} else if u, n := binary.Uvarint(c.b); n > 0 {
		*v, c.b = u, c.b[n:]
	} else {
		c.fail()
	}
}

func (c *codec) int64(v *int64) {
	u := uint64(*v<<1 ^ *v>>63)
	if c.uint64(&u); c.reading {
		*v = int64(u>>1) ^ -int64(u&1)
	}
}

func (c *codec) int(v *int) {
	wide := int64(*v)
	if c.int64(&wide); c.reading {
		*v = int(wide)
	}
}

func enum[T ~uint8](c *codec, v *T) {
	switch {
	case !c.reading:
		c.b = append(c.b, byte(*v))
	case len(c.b) == 0:
		c.fail()
	default:
		*v, c.b = T(c.b[0]), c.b[1:]
	}
}

// flags codes up to eight booleans as one byte.
func (c *codec) flags(flags ...*bool) {
	var set uint8
	for i, f := range flags {
		if *f {
			set |= 1 << i
		}
	}
	if enum(c, &set); c.reading {
		for i, f := range flags {
			*f = set&(1<<i) != 0
		}
	}
}

// length codes a number of things that each take at least one byte, so that it is safe to allocate by it.
func (c *codec) length(n int) int {
	u := uint64(n)
	if c.uint64(&u); c.reading && (c.failed || u > uint64(len(c.b))) {
		c.fail()
		return 0
	}
	return int(u)
}

func (c *codec) bytes(v *[]byte) {
	if n := c.length(len(*v)); c.reading {
		*v, c.b = c.b[:n:n], c.b[n:]
	} else {
		c.b = append(c.b, *v...)
	}
}

func (c *codec) streamID(id *StreamID) {
	c.uint64(&id.Ms)
	c.uint64(&id.Seq)
}

// sized codes the length of a slice, and returns the slice. When reading it takes it from room if it fits, and
// otherwise allocates it.
func sized[T any](c *codec, s *[]T, room []T) []T {
	switch n := c.length(len(*s)); {
	case !c.reading || n == 0:
	case n <= len(room):
		*s, c.room = room[:n:n], nil
	default:
		*s = make([]T, n)
	}
	return *s
}

func (c *codec) strings(s *[][]byte) {
	var room [][]byte
	if c.room != nil {
		room = c.room.strings[:]
	}
	for i := range sized(c, s, room) {
		c.bytes(&(*s)[i])
	}
}

func (c *codec) streamIDs(s *[]StreamID) {
	for i := range sized(c, s, nil) {
		c.streamID(&(*s)[i])
	}
}

func (c *codec) elements(s *[]Element) {
	var room []Element
	if c.room != nil {
		room = c.room.elements[:]
	}
	for i := range sized(c, s, room) {
		c.bytes(&(*s)[i].ID)
		c.bytes(&(*s)[i].Value)
	}
}
