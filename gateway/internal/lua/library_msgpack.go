package lua

import "math"

const (
	// packDepth is the depth at which cmsgpack packs a table as nil, which also ends cycles.
	packDepth = 16
	// maxUnpackDepth limits the nesting of the input.
	maxUnpackDepth = 1000
)

// msgpackLibrary is lua-cmsgpack. Like it, it knows neither the binary nor the extension types.
func msgpackLibrary() *Table {
	return NewLibrary(map[string]Native{
		"pack": msgpackPack,
		"unpack": func(s *State, args []Value) []Value {
			return s.unpackFrom(s.stringArg(args, 0), 0, math.MaxInt)[1:]
		},
		"unpack_one": func(s *State, args []Value) []Value {
			return s.unpackFrom(s.stringArg(args, 0), s.optionalIntArg(args, 1, 0), 1)
		},
		"unpack_limit": func(s *State, args []Value) []Value {
			return s.unpackFrom(s.stringArg(args, 0), s.optionalIntArg(args, 2, 0), s.intArg(args, 1))
		},
	})
}

func msgpackPack(s *State, args []Value) []Value {
	if len(args) == 0 {
		s.argError(-1, "MessagePack pack needs input.")
	}
	b := builder{s: s}
	for _, v := range args {
		b.addPacked(v, 0)
	}
	return b.result()
}

// addInteger adds the low bytes of n. Beyond eight it adds zeros.
func (b *builder) addInteger(n uint64, size int, bigEndian bool) {
	for i := range size {
		if bigEndian {
			i = size - 1 - i
		}
		b.addByte(byte(n >> (8 * i)))
	}
}

func (b *builder) addTagged(tag byte, n uint64, size int) {
	b.addByte(tag)
	b.addInteger(n, size, true)
}

// addLength adds the header of a string, an array or a map. tag16 is the tag of a 16-bit length.
func (b *builder) addLength(n, fixedLimit int, fixedTag, tag16 byte) {
	switch {
	case n < fixedLimit:
		b.addByte(fixedTag | byte(n))
	case n <= math.MaxUint16:
		b.addTagged(tag16, uint64(n), 2)
	default:
		b.addTagged(tag16+1, uint64(n), 4)
	}
}

func (b *builder) addPacked(v Value, depth int) {
	b.s.Step(2)
	switch v := v.(type) {
	case Bool:
		if v {
			b.addByte(0xc3)
		} else {
			b.addByte(0xc2)
		}
	case Number:
		b.addPackedNumber(v)
	case String:
		if len(v) >= 32 && len(v) <= math.MaxUint8 {
			b.addTagged(0xd9, uint64(len(v)), 1)
		} else {
			b.addLength(len(v), 32, 0xa0, 0xda)
		}
		b.add(string(v))
	case *Table:
		b.addPackedTable(v, depth)
	default:
		b.addByte(0xc0)
	}
}

func (b *builder) addPackedNumber(v Number) {
	switch n := v.Int(); {
	case Number(n) != v && Number(float32(v)) == v:
		b.addTagged(0xca, uint64(math.Float32bits(float32(v))), 4)
	case Number(n) != v:
		b.addTagged(0xcb, math.Float64bits(float64(v)), 8)
	case n >= -32 && n <= math.MaxInt8:
		b.addByte(byte(n))
	default:
		tag, size := byte(0xcc), 1
		if n < 0 {
			tag = 0xd0
		}
		for size < 8 && (n >= 1<<(8*size) || n < -1<<(8*size-1)) {
			tag, size = tag+1, 2*size
		}
		b.addTagged(tag, uint64(n), size)
	}
}

func (b *builder) addPackedTable(t *Table, depth int) {
	if depth == packDepth {
		b.addByte(0xc0)
		return
	}
	length, count, ok := b.s.listShape(t)
	if ok && length == count {
		b.addLength(count, 16, 0x90, 0xdc)
		for i := range count {
			b.addPacked(t.At(i+1), depth+1)
		}
		return
	}
	b.addLength(count, 16, 0x80, 0xde)
	for key, v := range b.s.Pairs(t) {
		b.addPacked(key, depth+1)
		b.addPacked(v, depth+1)
	}
}

// unpackFrom returns the offset of what is left, or -1 if nothing is, followed by up to limit values.
func (s *State) unpackFrom(input string, offset, limit int) []Value {
	switch {
	case offset < 0 || limit < 0:
		s.Errorf("Invalid request to unpack with offset of %d and limit of %d.", offset, len(input))
	case offset > len(input):
		s.Errorf("Start offset %d greater than input length %d.", offset, len(input))
	}
	u, results := unpacker{s, input[offset:]}, s.Return(Number(-1))
	for u.rest != "" && len(results) <= limit {
		if len(results) >= maxResults {
			s.Errorf("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
		}
		results = append(results, u.value(0))
	}
	if u.rest != "" {
		results[0] = Number(len(input) - len(u.rest))
	}
	return results
}

// unpacker decodes MessagePack. Strings share the bytes of the input.
type unpacker struct {
	s    *State
	rest string
}

func (u *unpacker) take(n uint64) (taken string) {
	if n > uint64(len(u.rest)) {
		u.s.Errorf("Missing bytes in input.")
	}
	taken, u.rest = u.rest[:n], u.rest[n:]
	return taken
}

func (u *unpacker) integer(size uint64) uint64 { return integerOf(u.take(size), true) }

// integerOf returns the low 64 bits of an unsigned integer of any size.
func integerOf(bytes string, bigEndian bool) (n uint64) {
	for i := range len(bytes) {
		if !bigEndian {
			i = len(bytes) - 1 - i
		}
		n = n<<8 | uint64(bytes[i])
	}
	return n
}

// signExtend interprets the low bytes of n as a signed integer.
func signExtend(n uint64, size int) int64 {
	unused := 64 - 8*min(size, 8)
	return int64(n<<unused) >> unused
}

func (u *unpacker) value(depth int) Value {
	if u.s.Step(4); depth > maxUnpackDepth {
		u.s.Errorf("stack overflow (the input is nested too deeply)")
	}
	switch tag := u.integer(1); {
	case tag < 0x80, tag >= 0xe0:
		return Integer(int(int8(tag)))
	case tag < 0x90:
		return u.table(tag&0x0f, true, depth)
	case tag < 0xa0:
		return u.table(tag&0x0f, false, depth)
	case tag < 0xc0:
		return String(u.take(tag & 0x1f))
	case tag == 0xc0:
		return nil
	case tag == 0xc2, tag == 0xc3:
		return Bool(tag == 0xc3)
	case tag == 0xca:
		return Number(math.Float32frombits(uint32(u.integer(4))))
	case tag == 0xcb:
		return Number(math.Float64frombits(u.integer(8)))
	case tag >= 0xcc && tag <= 0xcf:
		return Number(int64(u.integer(1 << (tag - 0xcc))))
	case tag >= 0xd0 && tag <= 0xd3:
		return Number(signExtend(u.integer(1<<(tag-0xd0)), 1<<(tag-0xd0)))
	case tag >= 0xd9 && tag <= 0xdb:
		return String(u.take(u.integer(1 << (tag - 0xd9))))
	case tag >= 0xdc:
		return u.table(u.integer(2<<(tag&1)), tag >= 0xde, depth)
	}
	u.s.Errorf("Bad data format in input.")
	return nil
}

// table grows with the input that it has decoded, and not with the announced length n.
func (u *unpacker) table(n uint64, isMap bool, depth int) *Table {
	t := u.s.NewTable()
	for i := range n {
		key := Integer(int64(i + 1))
		if isMap {
			key = u.value(depth + 1)
		}
		u.s.Set(t, key, u.value(depth+1))
	}
	return t
}
