package resp

import (
	"errors"
	"math"
	"math/rand/v2"
	"strconv"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/msgp"
)

// Hash commands. A hash is an entry with fields. Values are stored as strings, or as binary if they
// are not valid UTF-8. Values of other types, written through other APIs, are returned as text.

func hashActions() map[string]commandAction {
	return map[string]commandAction{
		"hdel":         {stage: stageHDel},
		"hexists":      {stage: stageHExists},
		"hget":         {stage: stageHGet},
		"hgetall":      {stage: stageHGetAll},
		"hincrby":      {stage: stageHIncrBy},
		"hincrbyfloat": {stage: stageHIncrByFloat},
		"hkeys":        {stage: stageHKeys},
		"hlen":         {stage: stageHLen},
		"hmget":        {stage: stageHMGet},
		"hmset":        {stage: stageHSet},
		"hrandfield":   {stage: stageHRandField},
		"hscan":        {stage: stageHScan},
		"hset":         {stage: stageHSet},
		"hsetnx":       {stage: stageHSetNX},
		"hstrlen":      {stage: stageHStrLen},
		"hvals":        {stage: stageHVals},
	}
}

const (
	textHashInteger = "ERR hash value is not an integer"
	textHashFloat   = "ERR hash value is not a float"
)

// fieldValue encodes b as the value of a field.
func fieldValue(b []byte) []byte {
	dst := make([]byte, 0, len(b)+5)
	if utf8.Valid(b) {
		return msgp.AppendString(dst, b)
	}
	return msgp.AppendBytes(dst, b)
}

// checkField returns the error reply for an invalid field name, or "" for a valid one.
func checkField(name []byte) (refusal string) {
	if len(name) == 0 || len(name) > space.MaxKeyBytes {
		return "ERR the name of a field has 1 to " + strconv.Itoa(space.MaxKeyBytes) + " bytes"
	}
	return ""
}

// stageReadHash stages a read of a hash. reply is later called with the hash's canonical map, or
// with nil if the key is absent.
func (cs *connState) stageReadHash(c Command, key []byte, reply func(cs *connState, c Command, fields []byte)) {
	p := cs.addReply(c, cs.get(key), 1, nil)
	p.reply = func(cs *connState, p *pendingReply) {
		e, ok, err := cs.entry(p.at)
		switch {
		case err != nil:
			cs.fail(err)
		case ok && e.Kind != space.KindFields:
			cs.error(textWrongType)
		default:
			reply(cs, p.c, e.Value)
		}
	}
}

func stageHGet(cs *connState, c Command) { cs.addReply(c, cs.get(c.Args[1]), 1, answerHGet) }

func answerHGet(cs *connState, p *pendingReply) {
	e, ok, err := cs.entry(p.at)
	switch {
	case err != nil:
		cs.fail(err)
	case ok && e.Kind != space.KindFields:
		cs.error(textWrongType)
	default:
		cs.field(e.Value, p.c.Args[2])
	}
}

// field writes a field as text, or null.
func (cs *connState) field(fields, name []byte) {
	value, ok := msgp.Field(fields, string(name))
	if !ok {
		cs.out.Null()
		return
	}
	cs.text(value)
}

// text writes a field's value as text. Strings, the common case, are not copied.
func (cs *connState) text(value []byte) {
	if s, _, err := msgp.ReadString(value); err == nil {
		cs.out.Bulk(s)
		return
	}
	cs.out.Bulk(appendText(nil, value))
}

func stageHExists(cs *connState, c Command) {
	cs.stageReadHash(c, c.Args[1], func(cs *connState, c Command, fields []byte) {
		n := int64(0)
		if _, ok := msgp.Field(fields, string(c.Args[2])); ok {
			n = 1
		}
		cs.out.Int(n)
	})
}

func stageHStrLen(cs *connState, c Command) {
	cs.stageReadHash(c, c.Args[1], func(cs *connState, c Command, fields []byte) {
		n := 0
		if value, ok := msgp.Field(fields, string(c.Args[2])); ok {
			n = len(appendText(nil, value))
		}
		cs.out.Int(int64(n))
	})
}

// fieldCount returns the number of fields; a nil map has none.
func fieldCount(fields []byte) int {
	n, _, err := msgp.ReadMapHeader(fields)
	if err != nil {
		return 0
	}
	return n
}

func stageHLen(cs *connState, c Command) {
	cs.stageReadHash(c, c.Args[1], func(cs *connState, _ Command, fields []byte) { cs.out.Int(int64(fieldCount(fields))) })
}

func stageHGetAll(cs *connState, c Command) {
	cs.stageReadHash(c, c.Args[1], func(cs *connState, _ Command, fields []byte) {
		cs.out.Map(fieldCount(fields))
		for name, value := range msgp.EachField(fields) {
			cs.out.Bulk(name)
			cs.text(value)
		}
	})
}

func stageHKeys(cs *connState, c Command) {
	cs.stageReadHash(c, c.Args[1], func(cs *connState, _ Command, fields []byte) {
		cs.out.Array(fieldCount(fields))
		for name := range msgp.EachField(fields) {
			cs.out.Bulk(name)
		}
	})
}

func stageHVals(cs *connState, c Command) {
	cs.stageReadHash(c, c.Args[1], func(cs *connState, _ Command, fields []byte) {
		cs.out.Array(fieldCount(fields))
		for _, value := range msgp.EachField(fields) {
			cs.text(value)
		}
	})
}

func stageHMGet(cs *connState, c Command) {
	cs.stageReadHash(c, c.Args[1], func(cs *connState, c Command, fields []byte) {
		cs.out.Array(len(c.Args) - 2)
		for _, name := range c.Args[2:] {
			cs.field(fields, name)
		}
	})
}

// stageHScan returns the whole hash in one step, because a hash is never larger than one entry.
func stageHScan(cs *connState, c Command) {
	o, refusal := parseScan(c.Args[2:], false)
	if refusal != "" {
		cs.refuse(refusal)
		return
	}
	cs.stageReadHash(c, c.Args[1], func(cs *connState, _ Command, fields []byte) {
		n := 0
		for name := range msgp.EachField(fields) {
			if o.matches(name) {
				n++
			}
		}
		cs.out.Array(2)
		cs.out.BulkString("0")
		cs.out.Array(2 * n)
		for name, value := range msgp.EachField(fields) {
			if o.matches(name) {
				cs.out.Bulk(name)
				cs.text(value)
			}
		}
	})
}

// maxRandomFields bounds the fields that HRANDFIELD returns with repetition.
const maxRandomFields = 1 << 20

func stageHRandField(cs *connState, c Command) {
	count, withValues := int64(1), len(c.Args) == 4
	if len(c.Args) > 2 {
		var ok bool
		if count, ok = integer(c.Args[2]); !ok {
			cs.refuse(textNotInteger)
			return
		}
		if count < -maxRandomFields {
			cs.refuse("ERR value is out of range")
			return
		}
	}
	if len(c.Args) > 4 || withValues && !isWord(c.Args[3], "WITHVALUES") {
		cs.refuse(textSyntax)
		return
	}
	cs.stageReadHash(c, c.Args[1], func(cs *connState, c Command, fields []byte) {
		var pairs [][2][]byte
		for name, value := range msgp.EachField(fields) {
			pairs = append(pairs, [2][]byte{name, value})
		}
		switch {
		case len(c.Args) == 2 && len(pairs) == 0:
			cs.out.Null()
		case len(c.Args) == 2:
			cs.out.Bulk(pairs[rand.IntN(len(pairs))][0])
		default:
			cs.fields(choose(pairs, count), withValues)
		}
	})
}

// choose picks count distinct elements at random. If count is negative, it picks -count elements
// with repetition.
func choose(pairs [][2][]byte, count int64) [][2][]byte {
	if len(pairs) == 0 {
		return nil
	}
	if count >= 0 {
		rand.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
		return pairs[:min(count, int64(len(pairs)))]
	}
	chosen := make([][2][]byte, 0, -count)
	for range -count {
		chosen = append(chosen, pairs[rand.IntN(len(pairs))])
	}
	return chosen
}

// fields writes field names. With values, it writes pairs in RESP3 and a flat array in RESP2.
func (cs *connState) fields(pairs [][2][]byte, withValues bool) {
	pair := withValues && cs.out.Proto() == 3
	n := len(pairs)
	if withValues && !pair {
		n *= 2
	}
	cs.out.Array(n)
	for _, x := range pairs {
		if pair {
			cs.out.Array(2)
		}
		cs.out.Bulk(x[0])
		if withValues {
			cs.text(x[1])
		}
	}
}

// stageHSet serves HSET and HMSET.
func stageHSet(cs *connState, c Command) {
	plain := isWord(c.Args[0], "HMSET")
	if len(c.Args)%2 != 0 {
		name := "hset"
		if plain {
			name = "hmset"
		}
		cs.refuse("ERR wrong number of arguments for '" + name + "' command")
		return
	}
	mutations := make([]space.Mutation, 0, len(c.Args)/2-1)
	for i := 2; i < len(c.Args); i += 2 {
		if refusal := checkField(c.Args[i]); refusal != "" {
			cs.refuse(refusal)
			return
		}
		mutations = append(mutations, space.Mutation{Code: space.MutSet, Field: string(c.Args[i]), Arg: fieldValue(c.Args[i+1])})
	}
	reply := answerCount
	if plain {
		reply = (*connState).answerOK
	}
	cs.addReply(c, cs.do(changeHash(c.Args[1], space.FlagCreate, mutations)), 1, reply)
}

func changeHash(key []byte, flags space.OpFlags, mutations []space.Mutation) space.Op {
	return space.Op{Code: space.OpChange, Key: key, Kind: space.KindFields, Flags: flags, Mutations: mutations}
}

func answerCount(cs *connState, p *pendingReply) {
	r, err := cs.result(p.at)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Int(int64(r.Count))
}

func stageHSetNX(cs *connState, c Command) {
	if refusal := checkField(c.Args[2]); refusal != "" {
		cs.refuse(refusal)
		return
	}
	if err := cs.checkMode(aCondition); err != nil { // several members would each reply 1
		cs.addReply(c, cs.decline(err), 1, answerCount)
		return
	}
	m := space.Mutation{Code: space.MutDefault, Field: string(c.Args[2]), Arg: fieldValue(c.Args[3])}
	cs.addReply(c, cs.do(changeHash(c.Args[1], space.FlagCreate, []space.Mutation{m})), 1, answerCount)
}

func stageHDel(cs *connState, c Command) {
	mutations := make([]space.Mutation, 0, len(c.Args)-2)
	for _, name := range c.Args[2:] {
		if checkField(name) == "" { // an invalid name cannot be in the hash
			mutations = append(mutations, space.Mutation{Code: space.MutUnset, Field: string(name)})
		}
	}
	if len(mutations) == 0 {
		cs.stageReadHash(c, c.Args[1], func(cs *connState, _ Command, _ []byte) { cs.out.Int(0) })
		return
	}
	cs.addReply(c, cs.do(changeHash(c.Args[1], space.FlagReturn, mutations)), 1, answerHDel)
	cs.buf.reads.add(c.Args[1])
	cs.buf.returning++
}

// answerHDel replies to HDEL, and schedules the hash for removal if it has no fields left. In an
// eventual database the empty hash stays: removing it would discard fields that others set meanwhile.
func answerHDel(cs *connState, p *pendingReply) {
	r, err := cs.result(p.at)
	switch {
	case errors.Is(err, space.ErrNotFound):
		cs.out.Int(0)
		return
	case err != nil:
		cs.fail(err)
		return
	}
	if e := &r.Entries[0]; isEmptyHash(e) {
		if id, err := cs.spaceOf(cs.session.DB()); err == nil && !cs.inEventual() {
			cs.emptied = append(cs.emptied, emptiedHash{space: id, key: append([]byte(nil), e.Key...)})
		}
	}
	cs.out.Int(int64(r.Count))
}

func stageHIncrBy(cs *connState, c Command) {
	n, ok := integer(c.Args[3])
	if !ok {
		cs.refuse(textNotInteger)
		return
	}
	cs.stageAddField(c, space.Mutation{Code: space.MutAdd, Arg: msgp.AppendInt(nil, n)}, func(cs *connState, p *pendingReply) {
		value, ok := cs.incrementedField(p, textHashInteger, textOverflow)
		if !ok {
			return
		}
		n, err := strconv.ParseInt(string(appendText(nil, value)), 10, 64)
		if err != nil {
			panic("resp: a sum is no number: " + err.Error())
		}
		cs.out.Int(n)
	})
}

func stageHIncrByFloat(cs *connState, c Command) {
	f, ok := parseFloat(c.Args[3])
	switch {
	case !ok:
		cs.refuse(textNotFloat)
		return
	case math.IsInf(f, 0):
		cs.refuse("ERR value is NaN or Infinity")
		return
	}
	cs.stageAddField(c, space.Mutation{Code: space.MutAddFloat, Arg: msgp.AppendFloat(nil, f)}, func(cs *connState, p *pendingReply) {
		if value, ok := cs.incrementedField(p, textHashFloat, textNotFinite); ok {
			cs.text(value)
		}
	})
}

func (cs *connState) stageAddField(c Command, m space.Mutation, reply func(*connState, *pendingReply)) {
	if refusal := checkField(c.Args[2]); refusal != "" {
		cs.refuse(refusal)
		return
	}
	m.Field = string(c.Args[2])
	cs.buf.returning++
	cs.addReply(c, cs.do(changeHash(c.Args[1], space.FlagCreate|space.FlagReturn, []space.Mutation{m})), 1, reply)
}

// incrementedField returns the value of a field after an increment. The state machine uses one
// error code both for a key that is not a hash and for a field that is not a number, so the key is
// read again to tell them apart. It may have changed by then, which affects only the error text.
func (cs *connState) incrementedField(p *pendingReply, noNumber, outOfRange string) (value []byte, ok bool) {
	r, err := cs.result(p.at)
	switch {
	case err == nil:
		return msgp.Field(r.Entries[0].Value, string(p.c.Args[2]))
	case errors.Is(err, space.ErrRange):
		cs.error(outOfRange)
	case errors.Is(err, space.ErrWrongKind) && cs.isHash(p.c.Args[1]):
		cs.error(noNumber)
	default:
		cs.fail(err)
	}
	return nil, false
}

func (cs *connState) isHash(key []byte) bool {
	id, err := cs.spaceOf(cs.session.DB())
	if err != nil {
		return false
	}
	b := cs.auxBatch()
	at := b.Get(id, key)
	cs.run(b)
	e, err := b.Entry(at)
	return err == nil && e.Kind == space.KindFields
}
