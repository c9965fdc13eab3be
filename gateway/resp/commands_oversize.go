package resp

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Commands whose arguments do not fit one operation. Those that add very many elements, or name a field that only a map can
// have, run in steps on an overlay, so they are still atomic. Reads of a key that cannot exist find nothing.

// checkKeyOf is checkKey for a key of the running command. If that only reads, an impossible key is merely absent.
func (cs *connState) checkKeyOf(key []byte) error {
	err := checkKey(key)
	if err != nil && cs.inRead {
		return space.ErrNotFound
	}
	return err
}

// readAroundImpossible runs a read of several keys as a transaction if one of them cannot exist, and reports whether it has.
// The joined reads of a batch must be adjacent, so there the others would not be of one moment.
func (cs *connState) readAroundImpossible(c Command) bool {
	if keys := c.Args[1:]; len(keys) < 2 || checkKeys(keys) == nil || cs.checkMode(aTransaction) != nil {
		return false
	}
	cs.flush()
	cs.execOneOnOverlay(c)
	return true
}

// addingElements is onStructure for a command whose request is a Put or a Push of any number of elements. Each takes stride
// arguments.
func addingElements(stride int, parse func(a *argReader) elementCommand) commandAction {
	action := onStructure(parse)
	action.stepwise = func(c Command) bool { return (len(c.Args)-2)/stride > structure.MaxEdits }
	action.standalone = (*connState).execOneOnOverlay
	action.onOverlay = func(cs *connState, c Command) {
		a := &argReader{cs: cs, command: c, key: c.Args[1], rest: c.Args[2:]}
		x := parse(a)
		if a.refusal != "" {
			cs.error(a.refusal)
			return
		}
		sum, err := cs.requestInParts(a.key, x.request)
		x.answer(cs, &sum, err)
	}
	return action
}

// requestInParts runs a Put or a Push in several requests, and adds up their results.
func (cs *connState) requestInParts(key []byte, req structure.Request) (sum structure.Result, err error) {
	sum.Numbers = []int64{0}
	for i, part := range partsOfRequest(req) {
		r, err := cs.request(key, part)
		if err != nil {
			return sum, cs.failPart(i, err)
		}
		if sum.Count, sum.Len = sum.Count+r.Count, r.Len; len(r.Numbers) > 0 {
			sum.Numbers[0] += r.Numbers[0]
		}
	}
	return sum, nil
}

// failPart returns the error of a command's i-th step. After the first, it fails the whole transaction.
func (cs *connState) failPart(i int, err error) error {
	if i == 0 {
		return err
	}
	return cs.allOrNothing(err)
}

func partsOfRequest(req structure.Request) (parts []structure.Request) {
	switch whole := req.(type) {
	case *structure.Put:
		for chunk := range chunksOf(whole.Elements, elementBytes) {
			part := *whole
			part.Elements = chunk
			parts = append(parts, &part)
		}
	case *structure.Push:
		for chunk := range chunksOf(whole.Values, func(v []byte) int { return len(v) }) {
			part := *whole
			part.Values = chunk
			parts = append(parts, &part)
		}
	default:
		panic("resp: a request that cannot be split")
	}
	return parts
}

// hashAction returns the action of a command that writes fields, each of which takes stride arguments. inSteps serves it if
// one mutation cannot name a field, or one operation cannot hold them all.
func hashAction(stride int, stage, inSteps func(cs *connState, c Command)) commandAction {
	return commandAction{
		stage: stage, onOverlay: inSteps,
		standalone: func(cs *connState, c Command) {
			if cs.checkMode(aTransaction) == nil {
				cs.execOneOnOverlay(c)
				return
			}
			stage(cs, c) // an eventual database has neither transactions nor maps
			cs.flush()
		},
		stepwise: func(c Command) bool {
			fields := c.Args[2:]
			return len(fields)%stride == 0 && (len(fields)/stride > space.MaxOps || needsMap(fields, stride))
		},
	}
}

// needsMap reports whether any of the fields has a name that an entry of fields cannot have.
func needsMap(fields [][]byte, stride int) bool {
	for i := 0; i < len(fields); i += stride {
		if checkField(fields[i]) != "" {
			return true
		}
	}
	return false
}

// hsetInSteps serves HSET, HMSET and HSETNX.
func hsetInSteps(cs *connState, c Command) {
	added, err := cs.setFields(c.Args[1], c.Args[2:], isWord(c.Args[0], "HSETNX"))
	switch {
	case err != nil:
		cs.failRequest(err, nil)
	case isWord(c.Args[0], "HMSET"):
		cs.out.OK()
	default:
		cs.out.Int(int64(added))
	}
}

func (cs *connState) setFields(key []byte, pairs [][]byte, ifAbsent bool) (added int, err error) {
	if needsMap(pairs, 2) {
		return cs.putFields(key, pairs, ifAbsent)
	}
	for i, part := range slices.Collect(slices.Chunk(pairs, 2*space.MaxOps)) {
		r, err := cs.runOne(changeHash(key, space.FlagCreate, setMutations(part)))
		if err != nil {
			return 0, cs.failPart(i, err)
		}
		added += r.Count
	}
	return added, nil
}

// putFields makes a hash a map. Queries do not see the fields of that, so the database must allow it for any large hash.
func (cs *connState) putFields(key []byte, pairs [][]byte, ifAbsent bool) (added int, err error) {
	if _, err := cs.makeSpace(space.Op{Code: space.OpWrite}); err != nil {
		return 0, err
	}
	if cs.spaces.hashLimits[cs.session.DB()] != structure.SmallHash {
		return 0, replyError(checkField(nil))
	}
	put := &structure.Put{Kind: structure.Map, IfAbsent: ifAbsent}
	for pair := range slices.Chunk(pairs, 2) {
		put.Elements = append(put.Elements, structure.Element{ID: pair[0], Value: fieldValue(pair[1])})
	}
	r, err := cs.requestInParts(key, put)
	return r.Count, err
}

// hdelInSteps serves HDEL.
func hdelInSteps(cs *connState, c Command) {
	key, names := c.Args[1], c.Args[2:]
	e, found, err := cs.lookup(key)
	switch {
	case err != nil || !found:
		cs.answerCounted(0, err)
	case e.Kind == space.KindMap:
		r, err := cs.request(key, &structure.Remove{Kind: structure.Map, IDs: names})
		elementCommand{reply: replyCount}.answer(cs, &r, err)
	case e.Kind == space.KindFields:
		cs.answerCounted(cs.unsetFields(key, names))
	default:
		cs.error(textWrongType)
	}
}

func (cs *connState) unsetFields(key []byte, names [][]byte) (removed int64, err error) {
	for i, part := range slices.Collect(slices.Chunk(unsetMutations(names), space.MaxOps)) {
		op := changeHash(key, 0, part)
		op.Limit = structure.WhenTooLarge // with a limit, an emptied hash is removed
		r, err := cs.runOne(op)
		if err != nil && !isNotFound(err) {
			return 0, cs.failPart(i, err)
		}
		removed += int64(r.Count)
	}
	return removed, nil
}
