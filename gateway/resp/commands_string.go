package resp

import (
	"errors"
	"math"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Commands on strings, which are entries of opaque bytes.

func stringActions() map[string]commandAction {
	return map[string]commandAction{
		"append":      {stage: stageAppend},
		"decr":        {stage: stageAddOf(-1)},
		"decrby":      {stage: func(cs *connState, c Command) { cs.stageAddArg(c, true) }},
		"get":         {stage: stageGet},
		"getdel":      {standalone: getDel, onOverlay: getDel},
		"getex":       {stage: stageGet, standalone: getEx, onOverlay: getEx, stepwise: func(c Command) bool { return len(c.Args) > 2 }},
		"getrange":    {stage: stageGetRange},
		"getset":      {standalone: getSet, onOverlay: getSet},
		"incr":        {stage: stageAddOf(1)},
		"incrby":      {stage: func(cs *connState, c Command) { cs.stageAddArg(c, false) }},
		"incrbyfloat": {stage: stageIncrByFloat},
		"mget":        {stage: stageMGet, unbatched: bulkMGet},
		"mset":        {stage: stageMSet, unbatched: unbatchedMSet},
		"msetnx":      {standalone: msetnx, onOverlay: msetnxWithin},
		"psetex":      {stage: stageSetEx},
		"set":         {stage: stageSet, standalone: setGet, onOverlay: setGet, stepwise: setHasGet},
		"setex":       {stage: stageSetEx},
		"setnx":       {stage: stageSetNX},
		"setrange":    {stage: stageSetRange},
		"strlen":      {stage: stageStrLen},
	}
}

// str returns the string that a read found. If the read failed or found another type, str writes
// the error reply and done is true.
func (cs *connState) str(at int) (value []byte, ok, done bool) {
	switch e, err := cs.batch.Entry(at); {
	case err == nil && e.Kind == space.KindBytes:
		cs.lookups.note(at, true)
		return e.Value, true, false
	case err == nil && isEmptyHash(&e), isNotFound(err):
		cs.lookups.note(at, false)
		return nil, false, false
	case err != nil:
		cs.fail(err)
	default:
		cs.lookups.note(at, true)
		cs.error(textWrongType)
	}
	return nil, false, true
}

func stageGet(cs *connState, c Command) { cs.addReply(c, cs.get(c.Args[1]), 1, answerGet) }

func answerGet(cs *connState, p *pendingReply) {
	value, ok, done := cs.str(p.at)
	switch {
	case done:
	case ok:
		cs.out.Bulk(value)
	default:
		cs.out.Null()
	}
}

func stageStrLen(cs *connState, c Command) {
	cs.addReply(c, cs.get(c.Args[1]), 1, func(cs *connState, p *pendingReply) {
		if value, _, done := cs.str(p.at); !done {
			cs.out.Int(int64(len(value)))
		}
	})
}

func stageGetRange(cs *connState, c Command) {
	_, ok1 := integer(c.Args[2])
	_, ok2 := integer(c.Args[3])
	if !ok1 || !ok2 {
		cs.refuse(textNotInteger)
		return
	}
	cs.addReply(c, cs.get(c.Args[1]), 1, func(cs *connState, p *pendingReply) {
		value, _, done := cs.str(p.at)
		if done {
			return
		}
		start, _ := integer(p.c.Args[2])
		end, _ := integer(p.c.Args[3])
		cs.out.Bulk(subrange(value, start, end))
	})
}

// subrange returns the bytes from start to end, both included; negative ones
// count from the end.
func subrange(b []byte, start, end int64) []byte {
	n := int64(len(b))
	if start < 0 && end < 0 && start > end {
		return nil
	}
	if start < 0 {
		start = max(start+n, 0)
	}
	if end < 0 {
		end = max(end+n, 0)
	}
	end = min(end, n-1)
	if start > end || n == 0 {
		return nil
	}
	return b[start : end+1]
}

func stageMGet(cs *connState, c Command) {
	cs.addReply(c, cs.getAll(c.Args[1:]), len(c.Args)-1, func(cs *connState, p *pendingReply) {
		for i := range p.n {
			if _, _, err := cs.entry(p.at + i); err != nil {
				cs.fail(err)
				return
			}
		}
		cs.out.Array(p.n)
		for i := range p.n {
			if e, ok, _ := cs.entry(p.at + i); ok && e.Kind == space.KindBytes {
				cs.out.Bulk(e.Value)
			} else {
				cs.out.Null()
			}
		}
	})
}

// setOp returns the operation that sets a key.
func setOp(key, value []byte) space.Op {
	if value == nil {
		value = []byte{}
	}
	return space.Op{Code: space.OpWrite, Key: key, Value: value, Kind: space.KindBytes}
}

func stageMSet(cs *connState, c Command) {
	if refusal := cs.checkPairs("mset", c); refusal != "" {
		cs.refuse(refusal)
		return
	}
	at := cs.setAll(c.Args[1:])
	cs.join(c, at)
	cs.addReply(c, at, len(c.Args)/2, (*connState).answerOK)
}

// checkPairs validates the keys and values of MSET or MSETNX before any of them is written. It
// returns the error reply, or "" if all are valid.
func (cs *connState) checkPairs(name string, c Command) (refusal string) {
	if len(c.Args)%2 == 0 {
		return "ERR wrong number of arguments for '" + name + "' command"
	}
	for i := 1; i < len(c.Args); i += 2 {
		if err := checkKey(c.Args[i]); err != nil {
			return errorText(err)
		}
		if len(c.Args[i+1]) > space.MaxValueBytes {
			return textTooLarge
		}
	}
	if err := cs.checkValues(c); err != nil {
		return errorText(err)
	}
	return ""
}

// setAll stages a write for each key-value pair, and returns the index of the first operation.
func (cs *connState) setAll(pairs [][]byte) int {
	at := cs.current().Len()
	for i := 0; i < len(pairs); i += 2 {
		cs.set(pairs[i], pairs[i+1])
	}
	return at
}

// msetnxKeys returns the keys of MSETNX. If the command is invalid, it writes the error reply and
// ok is false.
func (cs *connState) msetnxKeys(c Command) (keys [][]byte, ok bool) {
	if refusal := cs.checkPairs("msetnx", c); refusal != "" {
		cs.error(refusal)
		return nil, false
	}
	for i := 1; i < len(c.Args); i += 2 {
		keys = append(keys, c.Args[i])
	}
	return keys, true
}

func msetnxWithin(cs *connState, c Command) {
	keys, ok := cs.msetnxKeys(c)
	if !ok {
		return
	}
	for _, key := range keys {
		if _, taken, err := cs.lookup(key); taken || err != nil {
			cs.replyBool(false, err)
			return
		}
	}
	for i, key := range keys {
		if _, err := cs.runOne(setOp(key, c.Args[2*i+2])); err != nil {
			cs.replyBool(false, err)
			return
		}
	}
	cs.out.Int(1)
}

// msetnx sets keys of one partition by a single command, which fails as a whole.
func msetnx(cs *connState, c Command) {
	keys, ok := cs.msetnxKeys(c)
	if !ok {
		return
	}
	if !cs.samePartition(keys) {
		cs.execOneOnOverlay(c)
		return
	}
	id, err := cs.spaceOf(cs.session.DB())
	if errors.Is(err, space.ErrNotFound) {
		id, err = cs.createSpace(cs.session.DB())
	}
	if err != nil {
		cs.fail(err)
		return
	}
	b := cs.commands.grid.NewAtomicBatch()
	last := map[string]int{} // the last value of a repeated key wins
	for i := 1; i < len(c.Args); i += 2 {
		last[string(c.Args[i])] = i
	}
	for i := 1; i < len(c.Args); i += 2 {
		if last[string(c.Args[i])] == i {
			op := setOp(c.Args[i], c.Args[i+1])
			op.Space, op.Mode = id, space.ModeInsert
			b.Do(op)
		}
	}
	if err := cs.commands.grid.Run(cs.ctx, b); err != nil {
		cs.fail(err)
		return
	}
	for at := range b.Len() {
		switch r, err := b.Result(at); {
		case err == nil || r.Code == space.CodeAborted:
		case r.Code == space.CodeExists:
			cs.out.Int(0)
			return
		default:
			cs.fail(err)
			return
		}
	}
	cs.out.Int(1)
}

func stageAppend(cs *connState, c Command) {
	cs.buf.returning++
	cs.stageWhole(c, space.Mutation{Code: space.MutAppend, Arg: c.Args[2]}, answerLength)
}

func stageSetRange(cs *connState, c Command) {
	offset, ok := integer(c.Args[2])
	switch {
	case !ok:
		cs.refuse(textNotInteger)
	case offset < 0:
		cs.refuse("ERR offset is out of range")
	case len(c.Args[3]) == 0:
		stageStrLen(cs, c)
	case offset+int64(len(c.Args[3])) > space.MaxValueBytes:
		cs.refuse(textTooLarge)
	default:
		cs.buf.returning++
		cs.stageWhole(c, space.Mutation{Code: space.MutSetRange, Offset: uint32(offset), Arg: c.Args[3]}, answerLength)
	}
}

// stageWhole stages a mutation of the string at a key, and creates the key if it is absent.
func (cs *connState) stageWhole(c Command, m space.Mutation, reply func(*connState, *pendingReply)) {
	cs.addReply(c, cs.do(changeOp(c.Args[1], []space.Mutation{m})), 1, reply)
}

// changeOp returns the operation that changes or creates a string, and returns it.
func changeOp(key []byte, ms []space.Mutation) space.Op {
	return space.Op{Code: space.OpChange, Key: key, Kind: space.KindBytes, Flags: space.FlagCreate | space.FlagReturn, Mutations: ms}
}

// stageAddOf is stageAdd for a constant. All commands share its mutation, which saves two allocations.
func stageAddOf(n int64) func(*connState, Command) {
	add := []space.Mutation{{Code: space.MutAdd, Arg: msgp.AppendInt(nil, n)}}
	return func(cs *connState, c Command) { cs.addReply(c, cs.do(changeOp(c.Args[1], add)), 1, answerAdd) }
}

// changedEntry returns the entry that a mutation of a whole string produced. If the mutation
// failed, it writes the error reply and ok is false. The state machine reports "invalid" if the key
// holds a hash, and "wrong kind" if the string is not a number.
func (cs *connState) changedEntry(at int, noNumber, outOfRange string) (e space.Entry, ok bool) {
	r, err := cs.result(at)
	var refused *space.Error
	switch {
	case err == nil:
		return r.Entries[0], true
	case errors.As(err, &refused) && refused.Code == space.CodeInvalid && refused.Detail == "":
		cs.error(textWrongType)
	case errors.Is(err, space.ErrWrongKind):
		cs.error(noNumber)
	case errors.Is(err, space.ErrRange):
		cs.error(outOfRange)
	default:
		cs.fail(err)
	}
	return e, false
}

func answerLength(cs *connState, p *pendingReply) {
	if e, ok := cs.changedEntry(p.at, textWrongType, textTooLarge); ok {
		cs.out.Int(int64(len(e.Value)))
	}
}

func (cs *connState) stageAddArg(c Command, negative bool) {
	n, ok := integer(c.Args[2])
	switch {
	case !ok:
		cs.refuse(textNotInteger)
	case negative && n == math.MinInt64:
		cs.refuse("ERR decrement would overflow")
	case negative:
		cs.stageAdd(c, -n)
	default:
		cs.stageAdd(c, n)
	}
}

func (cs *connState) stageAdd(c Command, n int64) {
	cs.stageWhole(c, space.Mutation{Code: space.MutAdd, Arg: msgp.AppendInt(nil, n)}, answerAdd)
}

func answerAdd(cs *connState, p *pendingReply) {
	e, ok := cs.changedEntry(p.at, textNotInteger, textOverflow)
	if !ok {
		return
	}
	n, err := strconv.ParseInt(string(e.Value), 10, 64)
	if err != nil {
		panic("resp: a sum is no number: " + err.Error())
	}
	cs.out.Int(n)
}

func stageIncrByFloat(cs *connState, c Command) {
	f, ok := parseFloat(c.Args[2])
	if !ok {
		cs.addReply(c, cs.get(c.Args[1]), 1, func(cs *connState, p *pendingReply) {
			if _, _, done := cs.str(p.at); !done {
				cs.error(textNotFloat)
			}
		})
		return
	}
	cs.stageWhole(c, cs.floatAddition(f, c.Args[2], nil), func(cs *connState, p *pendingReply) {
		if e, ok := cs.changedEntry(p.at, textNotFloat, textNotFinite); ok {
			cs.out.Bulk(e.Value)
		}
	})
}
