package lua

import (
	"iter"
	"math"
	"strings"
)

const (
	maxIntegerSize = 32
	nativeAlign    = 8
)

// structLibrary packs values as C structs. The native layout is that of amd64.
func structLibrary() *Table {
	return NewLibrary(map[string]Native{"pack": structPack, "unpack": structUnpack, "size": structSize})
}

// structItem is an item of a format that occupies bytes.
type structItem struct {
	code      byte
	size      int // 0 for s and c0
	align     int // a power of two
	bigEndian bool
}

// padding returns the number of bytes that precede the item at an offset.
func (item structItem) padding(offset int) int {
	if item.size == 0 || item.code == 'c' {
		return 0
	}
	align := min(item.size, item.align)
	return (align - offset&(align-1)) & (align - 1)
}

var structSizes = map[byte]int{'b': 1, 'B': 1, 'x': 1, 'c': 1, 's': 0, 'h': 2, 'H': 2, 'i': 4, 'I': 4, 'f': 4, 'l': 8, 'L': 8, 'T': 8, 'd': 8}

// structItems parses a format.
func (s *State) structItems(format string) iter.Seq[structItem] {
	number := func(otherwise int) (n int) {
		if !isDigit(byteAt(format, 0)) {
			return otherwise
		}
		for ; isDigit(byteAt(format, 0)); format = format[1:] {
			if n = 10*n + int(format[0]-'0'); n > math.MaxInt32 {
				s.Errorf("integral size overflow")
			}
		}
		return n
	}
	return func(yield func(structItem) bool) {
		s.Step(formatSteps * len(format))
		for item := (structItem{align: 1}); format != ""; {
			var occupies bool
			item.code, format = format[0], format[1:]
			switch item.size, occupies = structSizes[item.code]; item.code {
			case ' ':
			case '>', '<':
				item.bigEndian = item.code == '>'
			case '!':
				if item.align = number(nativeAlign); item.align == 0 || item.align&(item.align-1) != 0 {
					s.Errorf("alignment %d is not a power of 2", item.align)
				}
			case 'c':
				item.size = number(item.size)
			case 'i', 'I':
				if item.size = number(item.size); item.size > maxIntegerSize {
					s.Errorf("integral size %d is larger than limit of %d", item.size, maxIntegerSize)
				}
			default:
				if !occupies {
					s.argError(0, "invalid format option '"+string([]byte{item.code})+"'")
				}
			}
			if occupies && !yield(item) {
				return
			}
		}
	}
}

func structPack(s *State, args []Value) []Value {
	b, i := builder{s: s}, 0
	format := s.stringArg(args, 0)
	args = append(args[:len(args):len(args)], nil) // a missing value is reported as nil
	for item := range s.structItems(format) {
		if b.addInteger(0, item.padding(len(b.bytes)), false); item.code == 'x' {
			b.addByte(0)
			continue
		}
		switch i++; item.code {
		case 'f':
			b.addInteger(uint64(math.Float32bits(float32(s.numberArg(args, i)))), item.size, item.bigEndian)
		case 'd':
			b.addInteger(math.Float64bits(s.numberArg(args, i)), item.size, item.bigEndian)
		case 's':
			b.add(s.stringArg(args, i))
			b.addByte(0)
		case 'c':
			text := s.stringArg(args, i)
			if len(text) < item.size {
				s.argError(i+1, "string too short")
			}
			if item.size > 0 {
				text = text[:item.size]
			}
			b.add(text)
		default:
			f := s.numberArg(args, i)
			n := uint64(Number(f).Int())
			if f >= 1<<63 && f < 1<<64 {
				n = uint64(f)
			}
			b.addInteger(n, item.size, item.bigEndian)
		}
	}
	return b.result()
}

func structUnpack(s *State, args []Value) (results []Value) {
	format, data, offset := s.stringArg(args, 0), s.stringArg(args, 1), s.optionalIntArg(args, 2, 1)-1
	if offset < 0 {
		s.argError(2, "offset must be 1 or greater")
	}
	take := func(size int) string {
		if size < 0 || offset+size > len(data) {
			s.argError(1, "data string too short")
		}
		offset += size
		return data[offset-size : offset]
	}
	for item := range s.structItems(format) {
		if len(results) >= maxResults {
			s.Errorf("stack overflow (too many results)")
		}
		offset += item.padding(offset)
		switch bytes := take(item.size); {
		case item.code == 'x':
		case item.code == 's':
			size := strings.IndexByte(data[offset:], 0)
			if s.Step((len(data) - offset) / bytesPerStep); size < 0 {
				s.Errorf("unfinished string in data")
			}
			results = append(results, String(take(size + 1)[:size]))
		case item.code == 'c' && item.size == 0:
			last := max(len(results)-1, 0)
			size, ok := s.toNumber(at(results, last))
			if !ok {
				s.Errorf("format 'c0' needs a previous size")
			}
			results[last] = String(take(int(min(size.Int(), math.MaxInt32))))
		default:
			results = append(results, item.decode(bytes))
		}
	}
	return append(results, Number(offset+1))
}

func (item structItem) decode(bytes string) Value {
	if item.code == 'c' {
		return String(bytes)
	}
	switch n := integerOf(bytes, item.bigEndian); {
	case item.code == 'f':
		return Number(math.Float32frombits(uint32(n)))
	case item.code == 'd':
		return Number(math.Float64frombits(n))
	case isLower(item.code):
		return Number(signExtend(n, item.size))
	default:
		return Number(n)
	}
}

func structSize(s *State, args []Value) []Value {
	size := 0
	for item := range s.structItems(s.stringArg(args, 0)) {
		switch {
		case item.code == 's':
			s.argError(0, "option 's' has no fixed size")
		case item.code == 'c' && item.size == 0:
			s.argError(0, "option 'c0' has no fixed size")
		}
		size += item.padding(size) + item.size
	}
	return s.Return(Number(size))
}
