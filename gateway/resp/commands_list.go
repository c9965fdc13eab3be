package resp

import "github.com/spacegrid/spacegrid/internal/encoding/structure"

// Commands on one list. Those that choose between keys, or move an element, are in commands_pop.go.

func listActions() map[string]commandAction {
	return map[string]commandAction{
		"lindex":  onStructure(parseLIndex),
		"linsert": onStructure(parseLInsert),
		"llen":    lengthOf(structure.List),
		"lpop":    listPop("lpop", false),
		"lpos":    onStructure(parseLPos),
		"lpush":   listPush(structure.Push{Front: true}),
		"lpushx":  listPush(structure.Push{Front: true, IfExists: true}),
		"lrange":  onStructure(parseLRange),
		"lrem":    onStructure(parseLRem),
		"lset":    onStructure(parseLSet),
		"ltrim":   onStructure(parseLTrim),
		"rpop":    listPop("rpop", true),
		"rpush":   listPush(structure.Push{}),
		"rpushx":  listPush(structure.Push{IfExists: true}),
	}
}

func listPush(form structure.Push) commandAction {
	return addingElements(1, func(a *argReader) elementCommand {
		push := form
		push.Values = a.rest
		return elementCommand{request: &push, reply: replyLen}
	})
}

// popRequest removes count elements from one end of a list or sorted set.
func popRequest(kind structure.Kind, count int64, fromEnd bool) *structure.Pop {
	if count <= 0 {
		return &structure.Pop{Kind: kind, Span: noElements}
	}
	return &structure.Pop{Kind: kind, Span: structure.Span{Stop: count - 1, Reverse: fromEnd}}
}

func listPop(name string, fromEnd bool) commandAction {
	return onStructure(func(a *argReader) elementCommand {
		if !a.more() {
			return elementCommand{request: popRequest(structure.List, 1, fromEnd), reply: replyValue}
		}
		a.failIf(len(a.rest) > 1, textArity(name))
		return elementCommand{request: popRequest(structure.List, a.atLeast(0, textNegative), fromEnd), reply: func(cs *connState, r *structure.Result) {
			if !r.Existed {
				cs.out.NullArray()
				return
			}
			replyValues(cs, r)
		}}
	})
}

func parseLIndex(a *argReader) elementCommand {
	a.keyFirst(probeOf(structure.List))
	index := a.int()
	return elementCommand{request: &structure.Read{Kind: structure.List, Span: structure.Span{Start: index, Stop: index}}, reply: replyValue}
}

func parseLRange(a *argReader) elementCommand {
	return elementCommand{request: &structure.Read{Kind: structure.List, Span: structure.Span{Start: a.int(), Stop: a.int()}}, reply: replyValues}
}

func parseLTrim(a *argReader) elementCommand {
	return elementCommand{request: &structure.TrimList{Start: a.int(), Stop: a.int()}, reply: replyOK}
}

var lsetRefusals = &refusalReplies{notFound: textNoSuchKey, outOfRange: "ERR index out of range"}

func parseLSet(a *argReader) elementCommand {
	a.keyFirst(probeOf(structure.List))
	return elementCommand{request: &structure.SetAt{Index: a.int(), Value: a.next()}, reply: replyOK, refusals: lsetRefusals}
}

func parseLInsert(a *argReader) elementCommand {
	insert := &structure.Insert{Before: a.either("AFTER", "BEFORE"), Pivot: a.next(), Value: a.next()}
	return elementCommand{request: insert, reply: func(cs *connState, r *structure.Result) {
		if r.Existed && !r.Changed {
			cs.out.Int(-1)
			return
		}
		replyLen(cs, r)
	}}
}

func parseLRem(a *argReader) elementCommand {
	n := a.int()
	return elementCommand{request: &structure.RemoveValue{Value: a.next(), Reverse: n < 0, Limit: int(max(n, -n, 0))}, reply: replyCount}
}

func parseLPos(a *argReader) elementCommand {
	find, several := &structure.Find{Value: a.next(), Limit: 1}, false
	for a.more() {
		switch {
		case a.option("RANK", 1):
			rank := a.signedCount()
			a.failIf(rank == 0, "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list")
			find.Reverse, find.Skip = rank < 0, int(max(rank, -rank)-1)
		case a.option("COUNT", 1):
			find.Limit, several = int(a.atLeast(0, "ERR COUNT can't be negative")), true
		case a.option("MAXLEN", 1):
			find.Within = int(a.atLeast(0, "ERR MAXLEN can't be negative"))
		default:
			a.fail(textSyntax)
		}
	}
	return elementCommand{request: find, reply: func(cs *connState, r *structure.Result) {
		if several {
			cs.out.Array(len(r.Numbers))
		} else if len(r.Numbers) == 0 {
			cs.out.Null()
		}
		for _, index := range r.Numbers {
			cs.out.Int(index)
		}
	}}
}
