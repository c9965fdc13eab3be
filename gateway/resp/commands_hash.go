package resp

import (
	"errors"
	"math"
	"math/rand/v2"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// Hash commands. A hash is an entry with fields, or a map once it has outgrown that. The same
// operations work on both: see structop.Fields and space.Op.Limit. Values are stored as strings, or as binary if they
// are not valid UTF-8. Values of other types, written through other APIs, are returned as text.

func hashActions() map[string]commandAction {
	return map[string]commandAction{
		"hdel":         hashAction(1, stageHDel, hdelInSteps),
		"hexists":      {stage: stageHExists},
		"hget":         {stage: stageHGet, unbatched: readOfSmallHash(answerHGet)},
		"hgetall":      {stage: stageHGetAll, unbatched: readOfSmallHash(answerHGetAll)},
		"hincrby":      {stage: stageHIncrBy},
		"hincrbyfloat": {stage: stageHIncrByFloat},
		"hkeys":        {stage: stageHKeys},
		"hlen":         {stage: stageHLen},
		"hmget":        {stage: stageHMGet},
		"hmset":        hashAction(2, stageHSet, hsetInSteps),
		"hrandfield":   {stage: stageHRandField},
		"hscan":        {stage: stageHScan},
		"hset":         hashAction(2, stageHSet, hsetInSteps),
		"hsetnx":       hashAction(2, stageHSetNX, hsetInSteps),
		"hstrlen":      {stage: stageHStrLen},
		"hvals":        {stage: stageHVals},
	}
}

const (
	textHashInteger = "ERR hash value is not an integer"
	textHashFloat   = "ERR hash value is not a float"
)

// fieldValue encodes b as the value of a field.
func fieldValue(b []byte) []byte { return rdb.AppendField(make([]byte, 0, len(b)+5), b) }

// checkField returns the error reply for an invalid field name, or "" for a valid one.
func checkField(name []byte) (refusal string) {
	if len(name) == 0 || len(name) > space.MaxKeyBytes {
		return "ERR the name of a field has 1 to " + strconv.Itoa(space.MaxKeyBytes) + " bytes"
	}
	return ""
}

// stageReadHash stages a read of the hash under the first key. small is later called with its canonical map if it is
// an entry of fields, or with nil if the key is absent. Otherwise large is called with the result of the request.
func (cs *connState) stageReadHash(c Command, req structure.Request, small func(fields []byte), large func(r *structure.Result)) {
	cs.addReply(c, cs.doRequest(c.Args[1], req), 1, func(cs *connState, p *pendingReply) {
		found, err := cs.result(p.at)
		if fields, ok := structop.Fields(&found); ok && err == nil || isNotFound(err) {
			cs.lookups.note(p.at, err == nil)
			small(fields)
			return
		}
		r, err := cs.requestResult(p.at, req)
		switch {
		case err != nil:
			cs.failRequest(err, nil)
		case r.Existed:
			large(&r)
		default:
			small(nil)
		}
	})
}

// stageReadFields stages a read of the fields that follow the key. each is later called with the value of each, or nil.
func (cs *connState) stageReadFields(c Command, several bool, each func(cs *connState, value []byte)) {
	names := c.Args[2:]
	cs.stageReadHash(c, &structure.Get{Kind: structure.Map, IDs: names}, func(fields []byte) {
		if several {
			cs.out.Array(len(names))
		}
		for _, name := range names {
			value, _ := msgp.Field(fields, string(name))
			each(cs, value)
		}
	}, func(r *structure.Result) {
		if several {
			cs.out.Array(len(names))
		}
		for _, x := range r.Elements {
			each(cs, x.Value)
		}
	})
}

// stageWholeHash stages a read of all fields. reply is later called with their canonical map, which may be nil.
func (cs *connState) stageWholeHash(c Command, reply func(fields []byte)) {
	cs.stageReadHash(c, readAll(structure.Map), reply, func(r *structure.Result) { reply(structure.AppendFields(nil, r.Elements)) })
}

func stageHGet(cs *connState, c Command)  { cs.stageReadFields(c, false, (*connState).field) }
func stageHMGet(cs *connState, c Command) { cs.stageReadFields(c, true, (*connState).field) }

// field writes the value of a field as text, or null if it is empty, which no encoded value is.
func (cs *connState) field(value []byte) {
	if len(value) == 0 {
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
	cs.out.Bulk(rdb.AppendFieldText(nil, value))
}

func stageHExists(cs *connState, c Command) {
	cs.stageReadFields(c, false, func(cs *connState, value []byte) { cs.replyBool(len(value) > 0, nil) })
}

func stageHStrLen(cs *connState, c Command) {
	cs.stageReadFields(c, false, func(cs *connState, value []byte) { cs.out.Int(int64(len(rdb.AppendFieldText(nil, value)))) })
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
	cs.addReply(c, cs.get(c.Args[1]), 1, func(cs *connState, p *pendingReply) {
		switch e, ok, err := cs.entry(p.at); {
		case e.Kind == space.KindMap:
			root, _ := structop.Root(e.Kind, e.Value)
			cs.out.Int(int64(root.Len))
		case ok && e.Kind != space.KindFields:
			cs.error(textWrongType)
		default:
			cs.answerCounted(int64(fieldCount(e.Value)), err)
		}
	})
}

func stageHGetAll(cs *connState, c Command) { cs.stageWholeHash(c, cs.allFields) }

func (cs *connState) allFields(fields []byte) {
	cs.out.Map(fieldCount(fields))
	for name, value := range msgp.EachField(fields) {
		cs.out.Bulk(name)
		cs.text(value)
	}
}

func stageHKeys(cs *connState, c Command) {
	cs.stageWholeHash(c, func(fields []byte) {
		cs.out.Array(fieldCount(fields))
		for name := range msgp.EachField(fields) {
			cs.out.Bulk(name)
		}
	})
}

func stageHVals(cs *connState, c Command) {
	cs.stageWholeHash(c, func(fields []byte) {
		cs.out.Array(fieldCount(fields))
		for _, value := range msgp.EachField(fields) {
			cs.text(value)
		}
	})
}

// stageHScan returns an entry of fields in one step, and a map in several.
func stageHScan(cs *connState, c Command) {
	o, refusal := parseScan(c.Args[2:], false)
	if refusal != "" {
		cs.refuse(refusal)
		return
	}
	cs.stageReadHash(c, &structure.Scan{Kind: structure.Map, Cursor: o.cursor, Count: o.count}, func(fields []byte) {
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
	}, func(r *structure.Result) { cs.writeScan(structure.Map, &o, r) })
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
	reply := func(chosen []structure.Element) {
		if len(c.Args) == 2 {
			replyMember(cs, &structure.Result{Elements: chosen})
			return
		}
		cs.fields(chosen, withValues)
	}
	cs.stageReadHash(c, sampleRequest(structure.Map, count),
		func(fields []byte) { reply(choose(structure.FieldElements(fields), count)) },
		func(r *structure.Result) { reply(r.Elements) })
}

// choose picks count distinct elements at random. If count is negative, it picks -count elements
// with repetition.
func choose(pairs []structure.Element, count int64) []structure.Element {
	if len(pairs) == 0 {
		return nil
	}
	if count >= 0 {
		rand.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
		return pairs[:min(count, int64(len(pairs)))]
	}
	chosen := make([]structure.Element, 0, -count)
	for range -count {
		chosen = append(chosen, pairs[rand.IntN(len(pairs))])
	}
	return chosen
}

// fields writes field names. With values, it writes pairs in RESP3 and a flat array in RESP2.
func (cs *connState) fields(pairs []structure.Element, withValues bool) {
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
		cs.out.Bulk(x.ID)
		if withValues {
			cs.text(x.Value)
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
	if needsMap(c.Args[2:], 2) {
		cs.refuse(checkField(nil))
		return
	}
	reply := answerCount
	if plain {
		reply = (*connState).answerOK
	}
	cs.addReply(c, cs.do(changeHash(c.Args[1], space.FlagCreate, setMutations(c.Args[2:]))), 1, reply)
}

// setMutations returns the mutations that set each field to the value that follows it.
func setMutations(pairs [][]byte) []space.Mutation {
	mutations := make([]space.Mutation, 0, len(pairs)/2)
	for i := 0; i < len(pairs); i += 2 {
		mutations = append(mutations, space.Mutation{Code: space.MutSet, Field: string(pairs[i]), Arg: fieldValue(pairs[i+1])})
	}
	return mutations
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

// unsetMutations returns the mutations that remove fields from an entry of fields.
func unsetMutations(names [][]byte) []space.Mutation {
	mutations := make([]space.Mutation, 0, len(names))
	for _, name := range names {
		if checkField(name) == "" { // an invalid name cannot be in the entry
			mutations = append(mutations, space.Mutation{Code: space.MutUnset, Field: string(name)})
		}
	}
	return mutations
}

func stageHDel(cs *connState, c Command) {
	mutations := unsetMutations(c.Args[2:])
	if len(mutations) == 0 {
		cs.stageReadHash(c, probeOf(structure.Map), func([]byte) { cs.out.Int(0) }, func(*structure.Result) { cs.out.Int(0) })
		return
	}
	if _, err := cs.spaceOf(cs.session.DB()); err != nil {
		cs.addReply(c, cs.decline(err), 1, answerHDel)
		return
	}
	if cs.spaces.hashLimits[cs.session.DB()] > 0 || !cs.inEventual() && engine.Router(cs.commands.grid).State().Level >= space.LevelStrict {
		op := changeHash(c.Args[1], 0, mutations)
		op.Limit = structure.WhenTooLarge // with a limit, the partition removes an emptied hash
		cs.addReply(c, cs.do(op), 1, answerHDel)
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
	if len(r.Entries) > 0 && isEmptyHash(&r.Entries[0]) && cs.spaces.hashLimits[cs.session.DB()] == 0 {
		if id, err := cs.spaceOf(cs.session.DB()); err == nil && !cs.inEventual() {
			cs.emptied = append(cs.emptied, emptiedHash{space: id, key: append([]byte(nil), p.c.Args[1]...)})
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
	if f, ok := cs.decimalField(c.Args[2]); ok && (f.Precision == 0 || f.Scale > 0) {
		cs.refuse(textHashInteger + ": the field is declared as " + f.TypeName() + ", to which HINCRBYFLOAT adds exactly")
		return
	}
	cs.stageAddField(c, space.Mutation{Code: space.MutAdd, Arg: msgp.AppendInt(nil, n)}, func(cs *connState, p *pendingReply) {
		value, ok := cs.incrementedField(p, textHashInteger, textOverflow)
		if !ok {
			return
		}
		if n, err := strconv.ParseInt(string(rdb.AppendFieldText(nil, value)), 10, 64); err == nil {
			cs.out.Int(n)
		} else {
			cs.text(value) // a decimal beyond 64 bits
		}
	})
}

func stageHIncrByFloat(cs *connState, c Command) {
	f, ok := parseFloat(c.Args[3])
	m := cs.floatAddition(f, c.Args[3], c.Args[2])
	switch _, decimal := cs.decimalField(c.Args[2]); {
	case decimal:
		m = space.Mutation{Code: space.MutAddDecimal, Arg: msgp.AppendString(nil, c.Args[3])}
	case !ok:
		cs.refuse(textNotFloat)
		return
	case math.IsInf(f, 0):
		cs.refuse("ERR value is NaN or Infinity")
		return
	}
	cs.stageAddField(c, m, func(cs *connState, p *pendingReply) {
		if value, ok := cs.incrementedField(p, textHashFloat, textNotFinite); ok {
			cs.text(value)
		}
	})
}

// decimalField returns the declaration of a hash's field in the selected database, if it is a decimal.
func (cs *connState) decimalField(name []byte) (space.Field, bool) {
	id, err := cs.spaceOf(cs.session.DB())
	def, ok := engine.Router(cs.commands.grid).State().SpaceByID(id)
	if err != nil || !ok {
		return space.Field{}, false
	}
	return declared.Decimal(def, []string{string(name)})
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
	if err == nil {
		return msgp.Field(r.Entries[0].Value, string(p.c.Args[2]))
	}
	switch _, decimal := cs.decimalField(p.c.Args[2]); {
	case decimal:
		cs.failOfDecimals(err, true)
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
	return err == nil && (e.Kind == space.KindFields || e.Kind == space.KindMap)
}
