package rdb

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// The nodes of a list.
const (
	nodePlain  = 1
	nodePacked = 2
)

// The tags of the values that a module has stored.
const (
	moduleEnd = iota
	moduleSigned
	moduleUnsigned
	moduleFloat
	moduleDouble
	moduleString
)

// The tags of the elements of an array.
const (
	arrayString = iota
	arrayInteger
	arrayFloat
	arrayShortString
)

// Value is the value of a key, before it is decoded.
type Value struct {
	// Kind is String or the kind of a structure.
	Kind structure.Kind

	typ       valueType
	annotated bool // a module has attached metadata to the key
	d         *decoder
}

// Decode reads the value, once, and passes its elements to add, which may keep them. A string is one element without an
// ID, and the items of a list have none either. The result is the state of a stream.
//
// An error may come after some elements. If it is an *UnsupportedError, which add may return too, the rest of the value
// has been skipped.
func (v Value) Decode(add func(structure.Element) error) (structure.StreamState, error) {
	d := v.d
	d.add, d.unsupported, d.undecoded = add, nil, false
	if v.annotated {
		d.refusef("it has metadata of a module")
	}
	state := d.value(v.typ)
	if d.in == nil && d.more() {
		d.damagedf("more data follows the value")
	}
	d.add = nil
	return state, cmp.Or(d.err, d.unsupported)
}

// decoder reads values. Once a value has turned out to be unsupported, it only looks for its end.
type decoder struct {
	source
	items       unpacker
	add         func(structure.Element) error
	unsupported error
	undecoded   bool // a Value has been handed out
}

func (d *decoder) wanted() bool { return d.err == nil && d.unsupported == nil }

func (d *decoder) refusef(format string, args ...any) {
	if d.wanted() {
		d.unsupported = Unsupportedf(format, args...)
	}
}

func (d *decoder) emit(x structure.Element) {
	if d.fits(uint64(max(len(x.ID), len(x.Value)))); !d.wanted() {
		return
	}
	if err := d.add(x); IsUnsupported(err) {
		d.unsupported = err
	} else {
		d.fail(err)
	}
}

func (d *decoder) fits(size uint64) {
	if size > structure.MaxElementBytes {
		d.refusef("it has a value of %d bytes, and the limit is %d", size, structure.MaxElementBytes)
	}
}

// element reads a string that becomes an element, or a part of one.
func (d *decoder) element() []byte {
	if !d.wanted() {
		d.skipText()
		return nil
	}
	text, size := d.text(structure.MaxElementBytes)
	d.fits(size)
	return text
}

// node reads a string that holds several elements.
func (d *decoder) node() []byte {
	if !d.wanted() {
		d.skipText()
		return nil
	}
	node, size := d.text(MaxPackedBytes)
	if size > MaxPackedBytes {
		d.refusef("it has a packed node of %d bytes, and the limit is %d", size, MaxPackedBytes)
	}
	return node
}

// unpack reads a node, and yields while it has items left. Each round must take at least one.
func (d *decoder) unpack(p *packing) func(yield func() bool) {
	return func(yield func() bool) {
		if node := d.node(); d.wanted() {
			d.check(d.items.open(p, node))
		}
		for d.wanted() && d.items.more() {
			if !yield() {
				return
			}
		}
	}
}

func (d *decoder) item() []byte {
	if !d.wanted() {
		return nil
	}
	item, err := d.items.next()
	d.check(err)
	return item
}

func (d *decoder) check(err error) {
	if err != nil {
		d.damagedf("%v", err)
	}
}

func (d *decoder) value(t valueType) (state structure.StreamState) {
	switch t {
	case typeString:
		d.emit(structure.Element{Value: d.element()})
	case typeList:
		for range d.times {
			d.emit(structure.Element{Value: d.element()})
		}
	case typeListZiplist:
		d.packedList(ziplist)
	case typeListZiplists:
		for range d.times {
			d.packedList(ziplist)
		}
	case typeListListpacks:
		for range d.times {
			d.listNode()
		}
	case typeSet:
		for range d.times {
			d.emit(structure.Element{ID: d.element()})
		}
	case typeSetIntset:
		d.intset()
	case typeSetListpack:
		for range d.unpack(listpack) {
			d.emit(structure.Element{ID: d.item()})
		}
	case typeSortedSet:
		for range d.times {
			d.scored(d.element(), math.Float64frombits(d.littleEndian(8)))
		}
	case typeSortedSetText:
		for range d.times {
			d.scored(d.element(), d.textScore())
		}
	case typeSortedZiplist:
		d.packedScores(ziplist)
	case typeSortedListpack:
		d.packedScores(listpack)
	case typeStream1, typeStream2, typeStream3, typeStream4, typeStream5:
		return d.stream(t)
	case typeArray:
		d.refusef("it is an array, which has no equivalent here")
		d.skipArray()
	case typeModule:
		d.refusef("it has the type %s of a module", d.module())
	default:
		d.hash(t)
	}
	return state
}

func (d *decoder) listNode() {
	switch container := d.length(); container {
	case nodePlain:
		d.emit(structure.Element{Value: d.element()})
	case nodePacked:
		d.packedList(listpack)
	default:
		d.damagedf("a list has a node of type %d", container)
	}
}

func (d *decoder) packedList(p *packing) {
	for range d.unpack(p) {
		d.emit(structure.Element{Value: d.item()})
	}
}

// intset reads the size of a number, the count, and the numbers.
func (d *decoder) intset() {
	const header = 8
	node := d.node()
	if !d.wanted() {
		return
	}
	var size, count int64
	if len(node) >= header {
		size, count = int64(binary.LittleEndian.Uint32(node)), int64(binary.LittleEndian.Uint32(node[4:]))
	}
	if size != 2 && size != 4 && size != 8 || header+size*count != int64(len(node)) {
		d.check(errPacked)
		return
	}
	for rest := node[header:]; len(rest) > 0 && d.wanted(); rest = rest[size:] {
		var number [8]byte
		copy(number[:], rest[:size])
		d.emit(structure.Element{ID: strconv.AppendInt(nil, signed(binary.LittleEndian.Uint64(number[:]), int(size)), 10)})
	}
}

func (d *decoder) packedScores(p *packing) {
	for range d.unpack(p) {
		d.scored(d.item(), parseScore(d.item()))
	}
}

// textScore reads a score of the oldest form: its digits after their length, or one of three lengths that stand for themselves.
func (d *decoder) textScore() float64 {
	const notANumber = 253
	n := d.uint8()
	if n >= notANumber {
		return [...]float64{math.NaN(), math.Inf(1), math.Inf(-1)}[n-notANumber]
	}
	return parseScore(d.read(nil, uint64(n)))
}

func parseScore(text []byte) float64 {
	score, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return math.NaN()
	}
	return score
}

func (d *decoder) scored(member []byte, score float64) {
	if d.wanted() && math.IsNaN(score) {
		d.damagedf("a score is not a number")
	}
	d.emit(structure.Element{ID: member, Value: structure.Score(score)})
}

func (d *decoder) hash(t valueType) {
	switch t {
	case typeHash:
		for range d.times {
			d.field(d.element(), d.element(), false)
		}
	case typeHashZiplist:
		d.packedFields(ziplist)
	case typeHashListpack:
		d.packedFields(listpack)
	case typeValkeyExpiring:
		for range d.times {
			d.field(d.element(), d.element(), int64(d.littleEndian(8)) >= 0)
		}
	case typeHashExpiring:
		d.skip(8) // the earliest expiry
		for range d.times {
			expires := d.length() != 0
			d.field(d.element(), d.element(), expires)
		}
	case typeListpackExpires:
		d.skip(8) // likewise
		for range d.unpack(listpack) {
			d.field(d.item(), d.item(), string(d.item()) != "0")
		}
	case typeHashZipmap:
		d.refusef("it is a hash in the encoding of Redis 2.4; load the dump into a later Redis and save it again")
		d.skipText()
	default:
		panic("rdb: a known type has no decoder")
	}
}

func (d *decoder) packedFields(p *packing) {
	for range d.unpack(p) {
		d.field(d.item(), d.item(), false)
	}
}

func (d *decoder) field(name, value []byte, expires bool) {
	if expires {
		d.refusef("its field %.64q has an expiry of its own", name)
	}
	d.emit(structure.Element{ID: name, Value: AppendField(make([]byte, 0, len(value)+5), value)})
}

// module skips what a module has stored, and returns the name of its type.
func (d *decoder) module() string {
	// The ID has nine letters of 6 bits, and then a version of 10 bits.
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	var name []byte
	for id := d.length(); len(name) < 9; id <<= 6 {
		name = append(name, letters[id>>58])
	}
	d.skipModuleValues()
	return string(name)
}

func (d *decoder) skipModuleValues() {
	for {
		switch tag := d.length(); tag {
		case moduleEnd: // or a failure
			return
		case moduleSigned, moduleUnsigned:
			d.length()
		case moduleFloat:
			d.skip(4)
		case moduleDouble:
			d.skip(8)
		case moduleString:
			d.skipText()
		default:
			d.damagedf("a module's value has the tag %d", tag)
		}
	}
}

// skipArray skips the count of an array's elements, its optional cursor, and the index, tag and value of each element.
func (d *decoder) skipArray() {
	n := d.length()
	if d.length() != 0 {
		d.length()
	}
	for ; n > 0 && d.err == nil; n-- {
		d.length()
		switch tag := d.length(); tag {
		case arrayString, arrayShortString:
			d.skipText()
		case arrayInteger, arrayFloat:
			d.skip(8)
		default:
			d.damagedf("an array's element has the tag %d", tag)
		}
	}
}
