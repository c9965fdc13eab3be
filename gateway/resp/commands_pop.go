package resp

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// Commands that pop from the first of several keys that has elements, or move an element between lists. Each has a
// form that blocks. They read their keys before they pop, so that polling empty ones writes nothing to the log.

func popActions() map[string]commandAction {
	return map[string]commandAction{
		"blpop":      popFirst(structure.List, parseBlockingPop(false)),
		"brpop":      popFirst(structure.List, parseBlockingPop(true)),
		"bzpopmin":   popFirst(structure.SortedSet, parseBlockingPop(false)),
		"bzpopmax":   popFirst(structure.SortedSet, parseBlockingPop(true)),
		"lmpop":      popFirst(structure.List, parseMPop("LEFT", "RIGHT", false)),
		"blmpop":     popFirst(structure.List, parseMPop("LEFT", "RIGHT", true)),
		"zmpop":      popFirst(structure.SortedSet, parseMPop("MIN", "MAX", false)),
		"bzmpop":     popFirst(structure.SortedSet, parseMPop("MIN", "MAX", true)),
		"lmove":      moveForm{sides: true}.action(),
		"blmove":     moveForm{sides: true, blocks: true}.action(),
		"rpoplpush":  moveForm{}.action(),
		"brpoplpush": moveForm{blocks: true}.action(),
	}
}

// multiPop is a pop from the first of several keys that has elements.
type multiPop struct {
	kind    structure.Kind
	keys    [][]byte
	fromEnd bool
	count   int64
	nested  bool // the reply has an array of elements
	timeout time.Duration

	key    []byte // that it has popped from
	popped structure.Result
}

func parseBlockingPop(fromEnd bool) func(*argReader, *multiPop) {
	return func(a *argReader, p *multiPop) {
		p.keys, p.fromEnd = a.several(int64(len(a.rest)-1), textSyntax), fromEnd
		p.timeout = a.timeoutSeconds(a.next())
	}
}

func parseMPop(front, end string, blocks bool) func(*argReader, *multiPop) {
	return func(a *argReader, p *multiPop) {
		var timeout []byte
		if blocks {
			timeout = a.next()
		}
		p.keys, p.fromEnd, p.nested = a.several(a.atLeast(1, textNumKeys), textSyntax), a.either(front, end), true
		if a.option("COUNT", 1) {
			p.count = a.atLeast(1, "ERR count should be greater than 0")
		}
		if a.end(); blocks {
			p.timeout = a.timeoutSeconds(timeout)
		}
	}
}

func popFirst(kind structure.Kind, parse func(*argReader, *multiPop)) commandAction {
	run := func(cs *connState, c Command) {
		a, p := &argReader{rest: c.Args[1:]}, &multiPop{kind: kind, count: 1, timeout: noWait}
		if parse(a, p); a.refusal != "" {
			cs.error(a.refusal)
			return
		}
		if cs.await(c, p.keys, p.timeout, p) {
			p.reply(cs)
		}
	}
	return commandAction{standalone: run, onOverlay: run}
}

func (p *multiPop) demand() structop.Demand { return structop.Demand{Kind: p.kind, FromEnd: p.fromEnd} }

func (p *multiPop) try(cs *connState, blocked bool, turn *waitTurn) (done bool, err error) {
	// A worker with a backlog saves the read.
	if cs.popBacklog && !blocked {
		if done, err = p.popFrom(cs, p.keys[0]); done || err != nil {
			return done, err
		}
	}
	keys := p.keys
	if turn != nil { // the keys before it have priority, and their own wake-ups may come later
		keys = keys[:1+slices.IndexFunc(keys, func(key []byte) bool { return bytes.Equal(key, turn.key) })]
	}
	found, err := cs.summaries(keys...)
	for i := 0; i < len(found) && !done && err == nil; i++ {
		switch wrong := found[i].check(p.kind); {
		case wrong != nil && !blocked:
			err = wrong
		case wrong != nil || !found[i].exists:
		case turn != nil && i < len(keys)-1:
			done, err = turn.waiter.TryAt(keys[i], func() (bool, error) { return p.popFrom(cs, keys[i]) })
		default:
			done, err = p.popFrom(cs, keys[i])
		}
	}
	return done, err
}

func (p *multiPop) popFrom(cs *connState, key []byte) (done bool, err error) {
	p.key = key
	p.popped, err = cs.request(p.key, popRequest(p.kind, p.count, p.fromEnd))
	cs.popBacklog = bytes.Equal(key, p.keys[0]) && p.popped.Len > 0
	return len(p.popped.Elements) > 0, err
}

func (p *multiPop) undo(cs *connState) error {
	var back structure.Request = &structure.Put{Kind: p.kind, Elements: p.popped.Elements, IfAbsent: true}
	if p.kind == structure.List {
		values := valuesOf(p.popped.Elements)
		slices.Reverse(values)
		back = &structure.Push{Values: values, Front: !p.fromEnd}
	}
	_, err := cs.request(p.key, back)
	return err
}

func (p *multiPop) reply(cs *connState) {
	if x := p.popped.Elements[0]; p.kind == structure.SortedSet && !p.nested {
		cs.out.Array(3)
		cs.out.Bulk(p.key)
		cs.out.Bulk(x.ID)
		cs.writeScore(x.Value)
		return
	}
	cs.out.Array(2)
	switch cs.out.Bulk(p.key); {
	case p.kind == structure.SortedSet:
		cs.writeScored(p.popped.Elements, true)
	case p.nested:
		replyValues(cs, &p.popped)
	default:
		replyValue(cs, &p.popped)
	}
}

// moveForm says which arguments follow the two keys of LMOVE or one of its siblings.
type moveForm struct{ sides, blocks bool }

func (f moveForm) action() commandAction {
	return commandAction{standalone: f.standalone, onOverlay: f.onOverlay}
}

func (f moveForm) parse(c Command) (fromEnd, toEnd bool, timeout time.Duration, refusal string) {
	a := &argReader{rest: c.Args[3:]}
	if fromEnd, timeout = true, noWait; f.sides {
		fromEnd, toEnd = a.either("LEFT", "RIGHT"), a.either("LEFT", "RIGHT")
	}
	if f.blocks {
		timeout = a.timeoutSeconds(a.next())
	}
	return fromEnd, toEnd, timeout, a.refusal
}

func (f moveForm) onOverlay(cs *connState, c Command) {
	fromEnd, toEnd, _, refusal := f.parse(c)
	if refusal != "" {
		cs.error(refusal)
		return
	}
	from, to := c.Args[1], c.Args[2]
	found, err := cs.summaries(from, to)
	if err == nil && !found[0].exists {
		cs.out.Null()
		return
	}
	var r structure.Result
	if err = cmp.Or(err, found[0].check(structure.List), found[1].check(structure.List)); err == nil {
		pop := popRequest(structure.List, 1, fromEnd)
		if bytes.Equal(from, to) && found[0].Len == 1 { // popping it would remove the key, and its expiry
			r, err = cs.request(from, (*structure.Read)(pop))
		} else if r, err = cs.request(from, pop); err == nil {
			_, err = cs.request(to, &structure.Push{Values: valuesOf(r.Elements), Front: !toEnd})
			err = cs.allOrNothing(err)
		}
	}
	elementCommand{reply: replyValue}.answer(cs, &r, err)
}

func (f moveForm) standalone(cs *connState, c Command) {
	fromEnd, _, timeout, refusal := f.parse(c)
	m := &listMove{c: c, fromEnd: fromEnd}
	switch {
	case refusal != "":
		cs.error(refusal)
	case f.blocks:
		if cs.await(c, c.Args[1:2], timeout, m) {
			protocol.WriteEncoded(cs.out, m.reply)
		}
	default:
		cs.execOneOnOverlay(c)
	}
}

// listMove is a blocking move. Each try is a transaction.
type listMove struct {
	c       Command
	fromEnd bool
	reply   []byte
}

func (m *listMove) demand() structop.Demand {
	return structop.Demand{Kind: structure.List, FromEnd: m.fromEnd}
}

func (m *listMove) try(cs *connState, blocked bool, _ *waitTurn) (done bool, err error) {
	found, err := cs.summaries(m.c.Args[1])
	if err != nil || !found[0].exists || blocked && found[0].check(structure.List) != nil {
		return false, err
	}
	x, err := cs.commit([]Command{m.c}, nil)
	if err != nil {
		return false, err
	}
	m.reply = x.encoded
	return string(m.reply) != "$-1\r\n" && string(m.reply) != "_\r\n", nil
}

// undo leaves the element in the destination, which is there to keep it if its consumer dies.
func (*listMove) undo(*connState) error { return nil }
