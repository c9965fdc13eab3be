package resp

import (
	"bytes"
	"cmp"
	"math"
	"math/bits"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/bitfield"
)

// Commands on the bits of a string. Writes are one mutation, so they never conflict. Reads get the whole string.

func bitActions() map[string]commandAction {
	return map[string]commandAction{
		"bitcount":    {stage: stageBitCount},
		"bitfield":    {stage: func(cs *connState, c Command) { cs.stageBitField(c, true) }, unbatched: limitBits},
		"bitfield_ro": {stage: func(cs *connState, c Command) { cs.stageBitField(c, false) }},
		"bitop":       transactional(combineBits),
		"bitpos":      {stage: stageBitPos},
		"getbit":      {stage: stageOneBit},
		"setbit":      {stage: stageOneBit, unbatched: limitBits},
	}
}

// bitOffset consumes an offset in bits. Unless width is 0, #n stands for n times width.
func (a *argReader) bitOffset(width uint8) uint32 {
	arg, unit := a.next(), int64(1)
	if rest, scaled := bytes.CutPrefix(arg, []byte("#")); scaled && width > 0 {
		arg, unit = rest, int64(width)
	}
	n, ok := integer(arg)
	a.failIf(!ok || n < 0 || n > math.MaxUint32/unit, "ERR bit offset is not an integer or out of range")
	return uint32(n * unit)
}

// stageOneBit serves GETBIT and SETBIT.
func stageOneBit(cs *connState, c Command) {
	const textBit = "ERR bit is not an integer or out of range"
	a := &argReader{rest: c.Args[2:]}
	op := bitfield.Op{Bits: 1, Offset: a.bitOffset(0)}
	if a.more() {
		op.Action, op.Value = bitfield.Set, a.atLeast(0, textBit)
		a.failIf(op.Value > 1, textBit)
	}
	cs.stageBits(c, a, []bitfield.Op{op}, false)
}

func (cs *connState) stageBitField(c Command, mayWrite bool) {
	a := &argReader{rest: c.Args[2:]}
	var ops []bitfield.Op
	for overflow := bitfield.Wrap; a.more(); {
		switch {
		case a.option("GET", 2):
			ops = append(ops, a.bitField(bitfield.Get, overflow))
		case a.option("SET", 3):
			ops = append(ops, a.bitField(bitfield.Set, overflow))
		case a.option("INCRBY", 3):
			ops = append(ops, a.bitField(bitfield.Add, overflow))
		case !a.option("OVERFLOW", 1):
			a.fail(textSyntax)
		case a.word("WRAP"):
			overflow = bitfield.Wrap
		case a.word("SAT"):
			overflow = bitfield.Saturate
		case a.word("FAIL"):
			overflow = bitfield.Fail
		default:
			a.fail("ERR Invalid OVERFLOW type specified")
		}
	}
	a.failIf(!mayWrite && bitfield.Size(ops) > 0, "ERR BITFIELD_RO only supports the GET subcommand")
	cs.stageBits(c, a, ops, true)
}

// bitField consumes the type and the offset of a field, and the value if the action takes one.
func (a *argReader) bitField(action bitfield.Action, overflow bitfield.Overflow) bitfield.Op {
	arg := a.next()
	op := bitfield.Op{Action: action, Overflow: overflow, Signed: bytes.HasPrefix(arg, []byte("i"))}
	width, ok := integer(arg[min(len(arg), 1):])
	a.failIf(!ok || width < 1 || width > 64 || !op.Signed && (arg[0] != 'u' || width == 64),
		"ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
	op.Bits = uint8(width)
	if op.Offset = a.bitOffset(op.Bits); action != bitfield.Get {
		op.Value = a.int()
	}
	return op
}

// stageBits stages operations on bit fields. several makes the reply an array.
func (cs *connState) stageBits(c Command, a *argReader, ops []bitfield.Op, several bool) {
	if a.refusal != "" {
		cs.refuse(a.refusal)
		return
	}
	if bitfield.Size(ops) == 0 {
		cs.stageString(c, func(value []byte, _ bool) { cs.writeBitFields(bitfield.Run(value, ops), several) })
		return
	}
	cs.buf.changesBits = true
	m := space.Mutation{Code: space.MutBits}
	for _, op := range ops {
		m.Arg = op.Append(m.Arg)
	}
	op := space.Op{Code: space.OpChange, Key: c.Args[1], Kind: space.KindBytes, Flags: space.FlagCreate, Mutations: []space.Mutation{m}}
	if err := cmp.Or(cs.checkMode(&op), cs.checkLevel()); err != nil {
		cs.addReply(c, cs.decline(err), 1, answerCount)
		return
	}
	cs.addReply(c, cs.do(op), 1, func(cs *connState, p *pendingReply) {
		if e, ok := cs.changedEntry(p.at, textWrongType, textTooLarge); ok {
			cs.writeBitFields(e.Value, several)
		}
	})
}

func (cs *connState) writeBitFields(results bitfield.Results, several bool) {
	if several {
		cs.out.Array(results.Len())
	}
	for i := range results.Len() {
		if n, ok := results.At(i); ok {
			cs.out.Int(n)
		} else {
			cs.out.Null()
		}
	}
}

// stageString stages a read of the string under the first key. reply is called unless that fails.
func (cs *connState) stageString(c Command, reply func(value []byte, exists bool)) {
	cs.addReply(c, cs.get(c.Args[1]), 1, func(cs *connState, p *pendingReply) {
		if value, exists, done := cs.str(p.at); !done {
			reply(value, exists)
		}
	})
}

// bitRange is the range of BITCOUNT or BITPOS. Its ends are inclusive, and negative ones count from the end.
type bitRange struct {
	start, end int64
	inBits     bool
}

// resolve returns the first and the last bit of the range in a string. It is empty if first is above last.
func (r bitRange) resolve(s []byte) (first, last int64) {
	unit := int64(8)
	if r.inBits {
		unit = 1
	}
	n := int64(len(s)) * 8 / unit
	if r.start < 0 {
		r.start = max(r.start+n, 0)
	}
	if r.end < 0 {
		r.end = max(r.end+n, 0)
	}
	return min(r.start, n) * unit, min(r.end, n-1)*unit + unit - 1
}

// bitMask selects those bits of the byte with an index that are between first and last.
func bitMask(index, first, last int64) byte {
	return byte(0xff) >> max(first-8*index, 0) & (byte(0xff) << max(8*index+7-last, 0))
}

func stageBitCount(cs *connState, c Command) {
	a, r := &argReader{rest: c.Args[2:]}, bitRange{end: -1}
	a.failIf(len(a.rest) == 1 || len(a.rest) > 3, textSyntax)
	if a.more() {
		r.start, r.end = a.int(), a.int()
	}
	// Redis answers 0 for such a range before it looks at the unit.
	empty := a.refusal == "" && r.end < r.start && r.start < 0
	r.inBits = a.more() && a.either("BYTE", "BIT")
	cs.stageString(c, func(value []byte, exists bool) {
		if exists && !empty && a.refusal != "" {
			cs.error(a.refusal)
			return
		}
		first, last := r.resolve(value)
		count := 0
		for i := first / 8; !empty && first <= last && i <= last/8; i++ {
			count += bits.OnesCount8(value[i] & bitMask(i, first, last))
		}
		cs.out.Int(int64(count))
	})
}

func stageBitPos(cs *connState, c Command) {
	a, r := &argReader{rest: c.Args[2:]}, bitRange{end: -1}
	bit := a.int()
	if a.failIf(bit != 0 && bit != 1, "ERR The bit argument must be 1 or 0."); a.refusal != "" {
		cs.refuse(a.refusal)
		return
	}
	a.failIf(len(a.rest) > 3, textSyntax)
	if a.more() {
		r.start = a.int()
	}
	hasEnd := a.more()
	if hasEnd {
		end, ok := integer(a.next())
		r.end, r.inBits = end, a.more() && a.either("BYTE", "BIT")
		a.failIf(!ok, textNotInteger)
	}
	cs.stageString(c, func(value []byte, exists bool) {
		switch first, last := r.resolve(value); {
		case !exists:
			cs.out.Int(-bit)
		case a.refusal != "":
			cs.error(a.refusal)
		case first > last:
			cs.out.Int(-1)
		default:
			cs.out.Int(findBit(value, bit == 1, first, last, hasEnd))
		}
	})
}

// findBit returns the position of the first bit with a value, or -1. Without an end, zeros follow the string.
func findBit(s []byte, set bool, first, last int64, hasEnd bool) int64 {
	for i := first / 8; i <= last/8; i++ {
		b := s[i]
		if !set {
			b = ^b
		}
		if b &= bitMask(i, first, last); b != 0 {
			return 8*i + int64(bits.LeadingZeros8(b))
		}
	}
	if set || hasEnd {
		return -1
	}
	return last + 1
}

// combineBits serves BITOP.
func combineBits(cs *connState, c Command) {
	var combine func(a, b byte) byte
	switch name := c.Args[1]; {
	case isWord(name, "AND"):
		combine = func(a, b byte) byte { return a & b }
	case isWord(name, "OR"):
		combine = func(a, b byte) byte { return a | b }
	case isWord(name, "XOR"):
		combine = func(a, b byte) byte { return a ^ b }
	case !isWord(name, "NOT"):
		cs.error(textSyntax)
		return
	case len(c.Args) != 4:
		cs.error("ERR BITOP NOT must be called with a single source key.")
		return
	}
	result, err := cs.readString(c.Args[3])
	result = bytes.Clone(result)
	for i := 0; combine == nil && i < len(result); i++ {
		result[i] = ^result[i]
	}
	for _, key := range c.Args[4:] {
		value, failed := cs.readString(key)
		result, err = append(result, make([]byte, max(len(value)-len(result), 0))...), cmp.Or(err, failed)
		for i := range result {
			var b byte
			if i < len(value) {
				b = value[i]
			}
			result[i] = combine(result[i], b)
		}
	}
	if err == nil && len(result) == 0 {
		err = cs.removeKey(c.Args[2])
	} else if err == nil {
		_, err = cs.runOne(setOp(c.Args[2], result))
	}
	cs.answerCounted(int64(len(result)), err)
}

// readString reads a string immediately. An absent key has none.
func (cs *connState) readString(key []byte) ([]byte, error) {
	e, ok, err := cs.lookup(key)
	if ok && e.Kind != space.KindBytes {
		return nil, space.ErrWrongKind
	}
	return e.Value, err
}

// maxOpsBeforeBits is how many operations on the largest values leave room for one more in the budget of a command.
const maxOpsBeforeBits = 16

// limitBits keeps a pipeline's batch short below space.LevelStrict, where a partition fails a change of bits by
// itself once the command has used up its budget. It never runs the command.
func limitBits(cs *connState, _ Command) bool {
	if cs.batch != nil && cs.batch.Len() >= maxOpsBeforeBits && engine.Router(cs.commands.grid).State().Level < space.LevelStrict {
		cs.flush()
	}
	return false
}
