package resp

import (
	"bytes"
	"errors"
	"math"
	"strconv"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Commands on one sorted set.

func sortedSetActions() map[string]commandAction {
	return map[string]commandAction{
		"zadd":             addingElements(2, func(a *argReader) elementCommand { return parseZAdd(a, false) }),
		"zcard":            lengthOf(structure.SortedSet),
		"zcount":           countRange(structure.ByScore),
		"zincrby":          onStructure(func(a *argReader) elementCommand { return parseZAdd(a, true) }),
		"zlexcount":        countRange(structure.ByMember),
		"zmscore":          scoresOf(true),
		"zpopmax":          sortedPop(true),
		"zpopmin":          sortedPop(false),
		"zrandmember":      onStructure(parseZRandMember),
		"zrange":           readRange(rangeForm{open: true}),
		"zrangebylex":      readRange(rangeForm{by: structure.ByMember}),
		"zrangebyscore":    readRange(rangeForm{by: structure.ByScore}),
		"zrangestore":      transactional(storeRange),
		"zrank":            rankOf(false),
		"zrem":             removeMembers(structure.SortedSet),
		"zremrangebylex":   removeRange(structure.ByMember),
		"zremrangebyrank":  removeRange(structure.ByRank),
		"zremrangebyscore": removeRange(structure.ByScore),
		"zrevrange":        readRange(rangeForm{reverse: true}),
		"zrevrangebylex":   readRange(rangeForm{by: structure.ByMember, reverse: true}),
		"zrevrangebyscore": readRange(rangeForm{by: structure.ByScore, reverse: true}),
		"zrevrank":         rankOf(true),
		"zscan":            scanMembers(structure.SortedSet),
		"zscore":           scoresOf(false),
	}
}

// appendScore appends a number as Redis 7.0 writes it, with up to 17 digits.
func appendScore(dst []byte, f float64) []byte {
	switch {
	case math.IsInf(f, 0), math.IsNaN(f):
		return protocol.AppendDouble(dst, f)
	case f == math.Trunc(f) && math.Abs(f) <= 1<<53:
		return strconv.AppendInt(dst, int64(f), 10)
	}
	return strconv.AppendFloat(dst, f, 'g', 17, 64)
}

// writeScoreNumber is Writer.Double in the format of appendScore.
func writeScoreNumber(w *Writer, f float64) {
	var digits [32]byte
	protocol.WriteDoubleText(w, appendScore(digits[:0], f))
}

func (cs *connState) writeScore(value []byte) { writeScoreNumber(cs.out, structure.ScoreOf(value)) }

// writeScored writes members with their scores, as an array of pairs or as a flat one.
func (cs *connState) writeScored(elements []structure.Element, pairs bool) {
	if pairs {
		cs.out.Array(len(elements))
	} else {
		cs.out.Array(2 * len(elements))
	}
	for _, x := range elements {
		if pairs {
			cs.out.Array(2)
		}
		cs.out.Bulk(x.ID)
		cs.writeScore(x.Value)
	}
}

func replyScored(cs *connState, r *structure.Result) { cs.writeScored(r.Elements, cs.out.Proto() == 3) }

func replyRange(withScores bool) func(*connState, *structure.Result) {
	if withScores {
		return replyScored
	}
	return replyMembers
}

var zaddRefusals = &refusalReplies{outOfRange: "ERR resulting score is not a number (NaN)"}

// parseZAdd parses ZADD, and with add ZINCRBY.
func parseZAdd(a *argReader, add bool) elementCommand {
	put, countChanged := &structure.Put{Kind: structure.SortedSet, Add: add}, false
	for options := true; options; {
		switch {
		case a.word("NX"):
			put.IfAbsent = true
		case a.word("XX"):
			put.IfPresent = true
		case a.word("GT"):
			put.IfGreater = true
		case a.word("LT"):
			put.IfLess = true
		case a.word("CH"):
			countChanged = true
		case a.word("INCR"):
			put.Add = true
		default:
			options = false
		}
	}
	a.failIf(len(a.rest) == 0 || len(a.rest)%2 != 0, textSyntax)
	a.failIf(put.IfAbsent && put.IfPresent, "ERR XX and NX options at the same time are not compatible")
	a.failIf(put.IfAbsent && (put.IfGreater || put.IfLess) || put.IfGreater && put.IfLess, "ERR GT, LT, and/or NX options at the same time are not compatible")
	a.failIf(put.Add && len(a.rest) > 2, "ERR INCR option supports a single increment-element pair")
	for a.more() {
		put.Elements = append(put.Elements, structure.Element{Value: structure.Score(a.float(textNotFloat)), ID: a.next()})
	}
	x := elementCommand{request: put, reply: replyCount, refusals: zaddRefusals}
	switch {
	case put.Add:
		x.reply = func(cs *connState, r *structure.Result) {
			if len(r.Elements) == 0 {
				cs.out.Null()
				return
			}
			cs.writeScore(r.Elements[0].Value)
		}
	case countChanged:
		x.reply = func(cs *connState, r *structure.Result) { cs.out.Int(int64(r.Count) + r.Numbers[0]) }
	}
	return x
}

func scoresOf(several bool) commandAction {
	reply := func(cs *connState, r *structure.Result) {
		if several {
			cs.out.Array(len(r.Numbers))
		}
		for i, rank := range r.Numbers {
			if rank < 0 {
				cs.out.Null()
			} else {
				cs.writeScore(r.Elements[i].Value)
			}
		}
	}
	return onStructure(func(a *argReader) elementCommand {
		return elementCommand{request: &structure.Get{Kind: structure.SortedSet, IDs: a.rest}, reply: reply}
	})
}

func rankOf(reverse bool) commandAction {
	reply := func(cs *connState, r *structure.Result) {
		switch rank := r.Numbers[0]; {
		case rank < 0:
			cs.out.Null()
		case reverse:
			cs.out.Int(int64(r.Len) - 1 - rank)
		default:
			cs.out.Int(rank)
		}
	}
	return onStructure(func(a *argReader) elementCommand {
		return elementCommand{request: &structure.Get{Kind: structure.SortedSet, IDs: a.rest, Ranked: true}, reply: reply}
	})
}

func sortedPop(highest bool) commandAction {
	return onStructure(func(a *argReader) elementCommand {
		if !a.more() {
			return elementCommand{
				request: popRequest(structure.SortedSet, 1, highest),
				reply:   func(cs *connState, r *structure.Result) { cs.writeScored(r.Elements, false) },
			}
		}
		a.failIf(len(a.rest) > 1, textSyntax)
		return elementCommand{request: popRequest(structure.SortedSet, a.atLeast(0, textNegative), highest), reply: replyScored}
	})
}

func parseZRandMember(a *argReader) elementCommand {
	if !a.more() {
		return elementCommand{request: sampleRequest(structure.SortedSet, 1), reply: replyMember}
	}
	count, withScores := a.signedCount(), a.word("WITHSCORES")
	a.end()
	a.failIf(withScores && max(count, -count) > math.MaxInt64/2, textOutOfRange)
	return elementCommand{request: sampleRequest(structure.SortedSet, count), reply: replyRange(withScores)}
}

// span parses the two ends of a range.
func (a *argReader) span(by structure.By, low, high []byte) structure.Span {
	switch by {
	case structure.ByScore:
		return structure.Span{By: by, Min: a.scoreBound(low), Max: a.scoreBound(high)}
	case structure.ByMember:
		span := structure.Span{By: by, Min: a.memberBound(low), Max: a.memberBound(high)}
		if a.cs.checkLevelEviction() == nil {
			span.By = structure.ByRisingMember
		}
		if string(low) == "+" || string(high) == "-" {
			return noElements
		}
		return span
	}
	start, ok1 := integer(low)
	stop, ok2 := integer(high)
	a.failIf(!ok1 || !ok2, textNotInteger)
	return structure.Span{Start: start, Stop: stop}
}

func (a *argReader) scoreBound(arg []byte) structure.Bound {
	bound := structure.Bound{Type: structure.Inclusive}
	if rest, ok := bytes.CutPrefix(arg, []byte("(")); ok {
		arg, bound.Type = rest, structure.Exclusive
	}
	// Like strtod, this takes the empty string for 0, and a number that overflows for infinity.
	f, err := strconv.ParseFloat(string(arg), 64)
	a.failIf(err != nil && len(arg) > 0 && !errors.Is(err, strconv.ErrRange) || math.IsNaN(f), "ERR min or max is not a float")
	bound.Value = structure.Score(f)
	return bound
}

func (a *argReader) memberBound(arg []byte) structure.Bound {
	switch {
	case bytes.HasPrefix(arg, []byte("[")):
		return structure.Bound{Type: structure.Inclusive, Value: arg[1:]}
	case bytes.HasPrefix(arg, []byte("(")):
		return structure.Bound{Type: structure.Exclusive, Value: arg[1:]}
	}
	a.failIf(string(arg) != "-" && string(arg) != "+", "ERR min or max not valid string range item")
	return structure.Bound{}
}

func countRange(by structure.By) commandAction {
	return onStructure(func(a *argReader) elementCommand {
		return elementCommand{request: &structure.Count{Kind: structure.SortedSet, Span: a.span(by, a.next(), a.next())}, reply: replyCount}
	})
}

// rangeForm is what the name of a command of the ZRANGE family says about its arguments.
type rangeForm struct {
	by      structure.By
	reverse bool
	open    bool // options choose by and reverse
	stores  bool
}

func (f rangeForm) parse(a *argReader) (read *structure.Read, withScores bool) {
	low, high := a.next(), a.next()
	offset, limit := int64(0), int64(-1)
	for a.more() {
		switch {
		case !f.stores && a.word("WITHSCORES"):
			withScores = true
		case a.option("LIMIT", 2):
			offset, limit = a.int(), a.int()
		case f.open && !f.reverse && a.word("REV"):
			f.reverse = true
		case f.open && f.by == structure.ByRank && a.word("BYSCORE"):
			f.by = structure.ByScore
		case f.open && f.by == structure.ByRank && a.word("BYLEX"):
			f.by = structure.ByMember
		default:
			a.fail(textSyntax)
		}
	}
	a.failIf(limit != -1 && f.by == structure.ByRank, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	a.failIf(withScores && f.by == structure.ByMember, "ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	if f.reverse && f.by != structure.ByRank {
		low, high = high, low
	}
	span := a.span(f.by, low, high)
	switch span.Reverse = f.reverse; {
	case f.by == structure.ByRank:
	case offset < 0 || limit == 0:
		span = noElements
	default:
		span.Offset, span.Limit = int(offset), int(max(limit, 0))
	}
	return &structure.Read{Kind: structure.SortedSet, Span: span}, withScores
}

func readRange(form rangeForm) commandAction {
	return onStructure(func(a *argReader) elementCommand {
		read, withScores := form.parse(a)
		return elementCommand{request: read, reply: replyRange(withScores)}
	})
}

func storeRange(cs *connState, c Command) {
	a := &argReader{cs: cs, rest: c.Args[3:]}
	read, _ := rangeForm{open: true, stores: true}.parse(a)
	if a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	r, err := cs.request(c.Args[2], read)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.replyStored(c.Args[1], structure.SortedSet, r.Elements)
}

// removeRange returns the action of a ZREMRANGEBY command. Outside a transaction it removes any number of members, in
// steps. It is not batched there, because later commands of the pipeline must wait for its last step.
func removeRange(by structure.By) commandAction {
	parse := func(a *argReader) *structure.RemoveRange {
		return &structure.RemoveRange{Kind: structure.SortedSet, Span: a.span(by, a.next(), a.next())}
	}
	action := onStructure(func(a *argReader) elementCommand { return elementCommand{request: parse(a), reply: replyCount} })
	action.unbatched = func(cs *connState, c Command) bool {
		a := &argReader{cs: cs, rest: c.Args[2:]}
		remove := parse(a)
		if a.refusal != "" {
			return false
		}
		cs.flush()
		cs.answerCounted(cs.removeInSteps(c.Args[1], remove))
		return true
	}
	return action
}

func (cs *connState) removeInSteps(key []byte, remove *structure.RemoveRange) (removed int64, err error) {
	remove.Partial = true
	for span := &remove.Span; ; {
		r, err := cs.request(key, remove)
		if removed += int64(r.Count); err != nil || !r.More {
			return removed, partialError(removed > 0, err)
		}
		// The rest of a range of ranks has moved down.
		if span.Start < 0 {
			span.Start = max(span.Start+int64(r.Len+r.Count), 0)
		}
		if span.Stop >= 0 {
			span.Stop -= int64(r.Count)
		}
	}
}
