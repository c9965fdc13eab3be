package resp

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// What the commands on lists, sets, sorted sets and streams have in common.
//
// A command on one structure is one request of package structure, which is staged like any other operation. A command
// over several keys runs its requests one by one on an overlay, so it is a transaction of its own.

const (
	// maxRequestBytes bounds an encoded request, so that it fits into a command together with its key.
	maxRequestBytes = space.MaxCommandBytes - 4*space.MaxKeyBytes
	// chunkElements bounds each request of a command that works through a whole structure.
	chunkElements = 16384
)

var (
	errRequestSize = &space.Error{
		Code: space.CodeTooLarge, Hint: "nothing was changed; split it",
		Detail: fmt.Sprintf("a command changes at most %d elements, of at most 1 MiB each and 8 MiB together", structure.MaxEdits),
	}
	errOldLevel = &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("this command needs a grid at level %d", space.LevelStructures),
		Hint: "nothing was changed; run spacegrid upgrade finish once all members have this version",
	}
)

const textRequestLimit = "ERR the command exceeds a limit on the elements that it changes, examines or returns (nothing was changed; split it)"

func structureActions() map[string]commandAction {
	all := map[string]commandAction{}
	for _, actions := range []map[string]commandAction{
		listActions(), memberActions(), sortedSetActions(), algebraActions(), popActions(), streamActions(), groupActions(), bitActions(),
		{
			"client|unblock": {local: clientUnblock},
			"lcs":            {stage: stageLCS},
			"move":           transactional(moveKey),
			"sort":           transactional(func(cs *connState, c Command) { cs.sort(c, true) }),
			"sort_ro":        transactional(func(cs *connState, c Command) { cs.sort(c, false) }),
		},
	} {
		maps.Copy(all, actions)
	}
	return all
}

// elementCommand is a parsed command on one structure.
type elementCommand struct {
	request  structure.Request
	reply    func(cs *connState, r *structure.Result)
	refusals *refusalReplies // may be nil
}

// elementScratch saves allocations while one elementCommand is parsed or answered.
type elementScratch struct {
	args   argReader
	coder  structure.Coder
	result structure.Result
}

// refusalReplies are the error replies of a command for the refusals of its request.
type refusalReplies struct{ notFound, exists, unmet, outOfRange string }

// onStructure returns the action of a command whose first argument is its key. parse gets the other arguments,
// and must not keep their reader.
func onStructure(parse func(a *argReader) elementCommand) commandAction {
	return onStructureAt(1, parse)
}

func onStructureAt(key int, parse func(a *argReader) elementCommand) commandAction {
	return commandAction{stage: func(cs *connState, c Command) {
		a := &cs.buf.elements.args
		*a = argReader{cs: cs, command: c, key: c.Args[key], rest: c.Args[key+1:]}
		switch x := parse(a); {
		case a.refusal == "":
			cs.addReply(c, cs.doRequest(a.key, x.request), 1, func(cs *connState, p *pendingReply) {
				r, err := cs.requestResult(p.at, x.request)
				cs.buf.elements.result = r
				x.answer(cs, &cs.buf.elements.result, err)
			})
		case a.probe != nil:
			cs.stageProbe(c, new(*a), x)
		default:
			cs.refuse(a.refusal)
		}
	}}
}

// stageProbe serves a command with a wrong argument that Redis reports only if the key has a structure.
func (cs *connState) stageProbe(c Command, a *argReader, x elementCommand) {
	cs.addReply(c, cs.doRequest(a.key, a.probe), 1, func(cs *connState, p *pendingReply) {
		r, err := cs.requestResult(p.at, a.probe)
		if err == nil && !r.Existed {
			r, err = onNothing(x.request)
		}
		if err == nil && (r.Existed || r.Changed) {
			cs.error(a.refusal)
			return
		}
		x.answer(cs, &r, err)
	})
}

// probeOf returns a request that only finds out whether a key has a structure of a kind.
func probeOf(kind structure.Kind) structure.Request { return &structure.Count{Kind: kind} }

// noElements is a span that selects nothing.
var noElements = structure.Span{Start: 1}

func (x elementCommand) answer(cs *connState, r *structure.Result, err error) {
	if err != nil {
		cs.failRequest(err, x.refusals)
		return
	}
	x.reply(cs, r)
}

// failRequest is fail for the error of a request. replies may be nil.
func (cs *connState) failRequest(err error, replies *refusalReplies) {
	text, _ := errors.AsType[replyError](err)
	switch e, refused := errors.AsType[*space.Error](err); {
	case !refused:
	case e.Code == space.CodeTooLarge && e.Detail == "":
		text = textRequestLimit
	case replies != nil:
		text = replyError(map[space.Code]string{
			space.CodeNotFound: replies.notFound, space.CodeExists: replies.exists, space.CodeUnmet: replies.unmet, space.CodeRange: replies.outOfRange,
		}[e.Code])
	}
	if text == "" {
		cs.fail(err)
		return
	}
	cs.error(string(text))
}

// replyError is an error that is its own reply.
type replyError string

func (e replyError) Error() string { return string(e) }

// doRequest stages a request for the structure under a key, and returns its index in the batch.
func (cs *connState) doRequest(key []byte, req structure.Request) int {
	op := structop.OpWith(&cs.buf.elements.coder, key, req)
	if len(op.Value) > maxRequestBytes || structure.Validate(req) != nil {
		return cs.decline(errRequestSize)
	}
	if !structure.Writes(req) {
		cs.buf.reads.add(key)
	} else if endsWaits(req) {
		cs.noteWrite(key)
	}
	return cs.do(op)
}

// requestResult returns the outcome of the request at an index of the batch.
func (cs *connState) requestResult(at int, req structure.Request) (structure.Result, error) {
	r, err := cs.result(at)
	switch {
	case err == nil:
		result, err := structop.Result(req, &r)
		cs.lookups.note(at, result.Existed)
		return result, err
	case isNotFound(err) && !structure.Writes(req): // the database may not exist
		cs.lookups.note(at, false)
		return onNothing(req)
	case errors.Is(err, space.ErrWrongKind):
		cs.lookups.note(at, true)
	}
	return structure.Result{}, err
}

// onNothing returns the outcome of a request for an absent key.
func onNothing(req structure.Request) (structure.Result, error) {
	r, refusal := new(structure.Editor).Do(req)
	return r, space.Code(refusal).Err()
}

// request runs one request immediately, in a batch of its own.
func (cs *connState) request(key []byte, req structure.Request) (structure.Result, error) {
	at := cs.doRequest(key, req)
	defer cs.runNow()()
	return cs.requestResult(at, req)
}

// runNow runs the batch of a multi-step command. The results are available until reset is called.
func (cs *connState) runNow() (reset func()) {
	cs.run(cs.current())
	return func() {
		cs.batch.Reset()
		cs.buf.endBatch()
	}
}

// keySummary is what the entry under a key says about its structure.
type keySummary struct {
	structure.Root
	exists bool
	kind   space.Kind
}

// check returns ErrWrongKind unless the key is absent or has a structure of the kind.
func (s *keySummary) check(kind structure.Kind) error {
	if s.exists && s.kind != space.Kind(kind) {
		return space.ErrWrongKind
	}
	return nil
}

// summary returns what the read at an index of the batch has found.
func (cs *connState) summary(at int) (keySummary, error) {
	e, ok, err := cs.entry(at)
	s := keySummary{exists: ok, kind: e.Kind}
	if e.Kind.IsStructure() {
		s.Root, _ = structop.Root(e.Kind, e.Value)
	}
	return s, err
}

// summaries reads some keys immediately, in one batch.
func (cs *connState) summaries(keys ...[]byte) (found []keySummary, err error) {
	first := cs.current().Len()
	for _, key := range keys {
		cs.get(key)
	}
	defer cs.runNow()()
	found = make([]keySummary, len(keys))
	for i := 0; i < len(keys) && err == nil; i++ {
		found[i], err = cs.summary(first + i)
	}
	return found, err
}

// lengthOf returns the action of LLEN and its siblings, which need only the structure's entry.
func lengthOf(kind structure.Kind) commandAction {
	answer := func(cs *connState, p *pendingReply) {
		s, err := cs.summary(p.at)
		cs.answerCounted(int64(s.Len), cmp.Or(err, s.check(kind)))
	}
	return commandAction{stage: func(cs *connState, c Command) { cs.addReply(c, cs.get(c.Args[1]), 1, answer) }}
}

// transactional returns the action of a multi-step command that must be atomic.
func transactional(run func(cs *connState, c Command)) commandAction {
	return commandAction{standalone: (*connState).execOneOnOverlay, onOverlay: run}
}

// allOrNothing fails the whole transaction if a command has failed after it may have written.
func (cs *connState) allOrNothing(err error) error {
	cs.overlay.failed = cmp.Or(cs.overlay.failed, err)
	return err
}

// removeKey removes a key immediately, if it exists.
func (cs *connState) removeKey(key []byte) error {
	if _, err := cs.runOne(space.Op{Code: space.OpTake, Key: key}); !isNotFound(err) {
		return err
	}
	return nil
}

// replyStored replaces the entry under a key with a list, set or sorted set, on an overlay. It replies with the
// number of elements.
func (cs *connState) replyStored(key []byte, kind structure.Kind, elements []structure.Element) {
	if err := cs.removeKey(key); err != nil {
		cs.fail(err)
		return
	}
	for chunk := range chunksOf(elements, elementBytes) {
		var req structure.Request = &structure.Put{Kind: kind, Elements: chunk}
		if kind == structure.List {
			req = &structure.Push{Values: valuesOf(chunk)}
		}
		if _, err := cs.request(key, req); err != nil {
			cs.fail(cs.allOrNothing(err))
			return
		}
	}
	cs.out.Int(int64(len(elements)))
}

// chunksOf splits items into parts that each fit into a request.
func chunksOf[T any](items []T, size func(T) int) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		for len(items) > 0 {
			n := 0
			for bytes := 0; n < min(len(items), chunkElements) && bytes < structure.PageBytes; n++ {
				bytes += size(items[n])
			}
			if !yield(items[:n]) {
				return
			}
			items = items[n:]
		}
	}
}

func elementBytes(x structure.Element) int { return len(x.ID) + len(x.Value) }

func valuesOf(elements []structure.Element) [][]byte {
	values := make([][]byte, len(elements))
	for i, x := range elements {
		values[i] = x.Value
	}
	return values
}

// checkLevel returns an error until the grid is at the level of structures.
func (cs *connState) checkLevel() error {
	if engine.Router(cs.commands.grid).State().Level < space.LevelStructures {
		return errOldLevel
	}
	return nil
}

// Replies that several commands share.

func replyLen(cs *connState, r *structure.Result)     { cs.out.Int(int64(r.Len)) }
func replyCount(cs *connState, r *structure.Result)   { cs.out.Int(int64(r.Count)) }
func replyChanged(cs *connState, r *structure.Result) { cs.replyBool(r.Changed, nil) }
func replyOK(cs *connState, _ *structure.Result)      { cs.out.OK() }

func replyValues(cs *connState, r *structure.Result) {
	cs.out.Array(len(r.Elements))
	for _, x := range r.Elements {
		cs.out.Bulk(x.Value)
	}
}

func replyValue(cs *connState, r *structure.Result) {
	if len(r.Elements) == 0 {
		cs.out.Null()
		return
	}
	cs.out.Bulk(r.Elements[0].Value)
}

func replyMembers(cs *connState, r *structure.Result) {
	cs.out.Array(len(r.Elements))
	cs.writeIDs(r.Elements)
}

func replyMemberSet(cs *connState, r *structure.Result) {
	cs.out.Set(len(r.Elements))
	cs.writeIDs(r.Elements)
}

func replyMember(cs *connState, r *structure.Result) {
	if len(r.Elements) == 0 {
		cs.out.Null()
		return
	}
	cs.out.Bulk(r.Elements[0].ID)
}

func (cs *connState) writeIDs(elements []structure.Element) {
	for _, x := range elements {
		cs.out.Bulk(x.ID)
	}
}
