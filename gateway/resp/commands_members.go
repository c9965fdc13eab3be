package resp

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Commands on the members of a set, and what sorted sets share with them.

func memberActions() map[string]commandAction {
	return map[string]commandAction{
		"sadd":        addingElements(1, parseSAdd),
		"scard":       lengthOf(structure.Set),
		"sismember":   isMember(false),
		"smembers":    onStructure(parseSMembers),
		"smismember":  isMember(true),
		"smove":       transactional(moveMember),
		"spop":        onStructure(parseSPop),
		"srandmember": onStructure(parseSRandMember),
		"srem":        removeMembers(structure.Set),
		"sscan":       scanMembers(structure.Set),
	}
}

func parseSAdd(a *argReader) elementCommand {
	put := &structure.Put{Kind: structure.Set, Elements: make([]structure.Element, len(a.rest))}
	for i, member := range a.rest {
		put.Elements[i].ID = member
	}
	return elementCommand{request: put, reply: replyCount}
}

func removeMembers(kind structure.Kind) commandAction {
	return onStructure(func(a *argReader) elementCommand {
		return elementCommand{request: &structure.Remove{Kind: kind, IDs: a.rest}, reply: replyCount}
	})
}

func isMember(several bool) commandAction {
	reply := func(cs *connState, r *structure.Result) {
		if several {
			cs.out.Array(len(r.Numbers))
		}
		for _, rank := range r.Numbers {
			cs.replyBool(rank >= 0, nil)
		}
	}
	return onStructure(func(a *argReader) elementCommand {
		return elementCommand{request: &structure.Get{Kind: structure.Set, IDs: a.rest}, reply: reply}
	})
}

func readAll(kind structure.Kind) *structure.Read {
	return &structure.Read{Kind: kind, Span: structure.Everything()}
}

func parseSMembers(*argReader) elementCommand {
	return elementCommand{request: readAll(structure.Set), reply: replyMemberSet}
}

func parseSPop(a *argReader) elementCommand {
	pop := &structure.PopRandom{Count: 1, Seed: rand.Uint64()}
	if !a.more() {
		return elementCommand{request: pop, reply: replyMember}
	}
	a.failIf(len(a.rest) > 1, textSyntax)
	pop.Count = int(a.atLeast(0, textNegative))
	return elementCommand{request: pop, reply: replyMemberSet}
}

// sampleRequest picks count distinct elements at random, or -count elements with repetition.
func sampleRequest(kind structure.Kind, count int64) *structure.Sample {
	return &structure.Sample{Kind: kind, Count: int(max(count, -count)), Repeat: count < 0, Seed: rand.Uint64()}
}

func parseSRandMember(a *argReader) elementCommand {
	if !a.more() {
		return elementCommand{request: sampleRequest(structure.Set, 1), reply: replyMember}
	}
	a.failIf(len(a.rest) > 1, textSyntax)
	return elementCommand{request: sampleRequest(structure.Set, a.signedCount()), reply: replyMembers}
}

func scanMembers(kind structure.Kind) commandAction {
	return onStructure(func(a *argReader) elementCommand {
		if _, refusal := parseScan(a.rest[:1], false); refusal == "" {
			a.keyFirst(probeOf(kind))
		}
		o, refusal := parseScan(a.rest, false)
		a.fail(refusal)
		return elementCommand{
			request: &structure.Scan{Kind: kind, Cursor: o.cursor, Count: o.count},
			reply:   func(cs *connState, r *structure.Result) { cs.writeScan(kind, &o, r) },
		}
	})
}

// writeScan writes one step of a scan of a set, sorted set or map.
func (cs *connState) writeScan(kind structure.Kind, o *scanOptions, r *structure.Result) {
	matching := slices.DeleteFunc(r.Elements, func(x structure.Element) bool { return !o.matches(x.ID) })
	cs.out.Array(2)
	cs.out.BulkString(strconv.FormatInt(r.Numbers[0], 10))
	if kind == structure.Set {
		replyMembers(cs, &structure.Result{Elements: matching})
		return
	}
	cs.out.Array(2 * len(matching))
	for _, x := range matching {
		if cs.out.Bulk(x.ID); kind == structure.Map {
			cs.text(x.Value)
		} else {
			cs.out.Bulk(appendScore(nil, structure.ScoreOf(x.Value)))
		}
	}
}

// moveMember serves SMOVE.
func moveMember(cs *connState, c Command) {
	from, to, member := c.Args[1], c.Args[2], c.Args[3:]
	found, err := cs.summaries(from, to)
	if err != nil || !found[0].exists {
		cs.replyBool(false, err)
		return
	}
	r, err := cs.request(from, &structure.Get{Kind: structure.Set, IDs: member})
	if err = cmp.Or(err, found[1].check(structure.Set)); err != nil || r.Numbers[0] < 0 {
		cs.replyBool(false, err)
		return
	}
	if !bytes.Equal(from, to) {
		_, removing := cs.request(from, &structure.Remove{Kind: structure.Set, IDs: member})
		_, adding := cs.request(to, &structure.Put{Kind: structure.Set, Elements: []structure.Element{{ID: member[0]}}})
		err = cs.allOrNothing(cmp.Or(removing, adding))
	}
	cs.replyBool(true, err)
}
