package resp

import (
	"bytes"
	"math"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Commands on the entries of a stream. An entry is stored as a msgpack array of its names and values.

func streamActions() map[string]commandAction {
	return map[string]commandAction{
		"xadd":       onStructure(parseXAdd),
		"xdel":       onStructure(parseXDel),
		"xlen":       lengthOf(structure.Stream),
		"xrange":     streamRange(false),
		"xread":      readStreams(false),
		"xreadgroup": readStreams(true),
		"xrevrange":  streamRange(true),
		"xsetid":     onStructure(parseXSetID),
		"xtrim":      onStructure(parseXTrim),
	}
}

const (
	textStreamID = "ERR Invalid stream ID specified as stream command argument"
	// trimLimit is the default LIMIT of an approximate trim, as in Redis.
	trimLimit = 10_000
)

var lastStreamID = structure.StreamID{Ms: math.MaxUint64, Seq: math.MaxUint64}

// parseStreamID parses ms-seq, or ms alone, which then has the given sequence number.
func parseStreamID(arg []byte, seq uint64) (id structure.StreamID, ok bool) {
	first, second, hasSeq := bytes.Cut(arg, []byte("-"))
	ms, err := strconv.ParseUint(string(first), 10, 64)
	if err == nil && hasSeq {
		seq, err = strconv.ParseUint(string(second), 10, 64)
	}
	return structure.StreamID{Ms: ms, Seq: seq}, err == nil
}

func (a *argReader) streamID(arg []byte, seq uint64) structure.StreamID {
	id, ok := parseStreamID(arg, seq)
	a.failIf(!ok, textStreamID)
	return id
}

// streamIDs consumes all remaining arguments.
func (a *argReader) streamIDs() (ids []structure.StreamID) {
	for a.more() {
		ids = append(ids, a.streamID(a.next(), 0))
	}
	return ids
}

// openID is streamID that also takes - and + for the lowest and the highest ID.
func (a *argReader) openID(arg []byte, seq uint64) structure.StreamID {
	switch string(arg) {
	case "-":
		return structure.StreamID{}
	case "+":
		return lastStreamID
	}
	return a.streamID(arg, seq)
}

// firstID parses the start of a range, and returns the first ID in it.
func (a *argReader) firstID(arg []byte) structure.StreamID {
	rest, exclusive := bytes.CutPrefix(arg, []byte("("))
	if !exclusive {
		return a.openID(arg, 0)
	}
	id := a.streamID(rest, 0)
	a.failIf(id == lastStreamID, "ERR invalid start ID for the interval")
	if id.Seq++; id.Seq == 0 {
		id.Ms++
	}
	return id
}

// lastID parses the end of a range, and returns the last ID in it.
func (a *argReader) lastID(arg []byte) structure.StreamID {
	rest, exclusive := bytes.CutPrefix(arg, []byte("("))
	if !exclusive {
		return a.openID(arg, math.MaxUint64)
	}
	id := a.streamID(rest, math.MaxUint64)
	a.failIf(id == structure.StreamID{}, "ERR invalid end ID for the interval")
	if id.Seq--; id.Seq == math.MaxUint64 {
		id.Ms--
	}
	return id
}

// trimOptions are the options that XADD and XTRIM share.
type trimOptions struct {
	structure.TrimStream
	hasLimit bool
}

// parse consumes one option, and reports whether there was one.
func (t *trimOptions) parse(a *argReader) bool {
	by := structure.KeepLast
	switch {
	case a.option("LIMIT", 1):
		limit := a.int()
		a.failIf(limit < 0, "ERR The LIMIT argument must be >= 0.")
		t.Limit, t.hasLimit = int(limit), true
		return true
	case a.option("MINID", 1):
		by = structure.KeepFrom
	case !a.option("MAXLEN", 1):
		return false
	}
	a.failIf(t.By != structure.KeepAll, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
	if t.By, t.Approximate = by, a.option("~", 1); !t.Approximate {
		a.option("=", 1)
	}
	if by == structure.KeepFrom {
		t.MinID = a.streamID(a.next(), 0)
	} else {
		t.MaxLen = int(a.int())
		a.failIf(t.MaxLen < 0, "ERR The MAXLEN argument must be >= 0.")
	}
	return true
}

func (t *trimOptions) finish(a *argReader, required bool) *structure.TrimStream {
	a.failIf(t.Limit != 0 && t.By == structure.KeepAll, "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	a.failIf(required && t.By == structure.KeepAll, "ERR syntax error, XTRIM must be called with a trimming strategy")
	a.failIf(t.hasLimit && !t.Approximate, "ERR syntax error, LIMIT cannot be used without the special ~ option")
	if t.Approximate && !t.hasLimit {
		t.Limit = trimLimit
	}
	return &t.TrimStream
}

func parseXTrim(a *argReader) elementCommand {
	var trim trimOptions
	for a.more() {
		a.failIf(!trim.parse(a), textSyntax)
	}
	return elementCommand{request: trim.finish(a, true), reply: replyCount}
}

var xaddRefusals = &refusalReplies{
	unmet:      "ERR The ID specified in XADD is equal or smaller than the target stream top item",
	outOfRange: "ERR The stream has exhausted the last possible ID, unable to add more items",
}

func parseXAdd(a *argReader) elementCommand {
	add, trim := &structure.Append{}, trimOptions{}
	for options := true; options && a.more(); {
		if a.word("NOMKSTREAM") {
			add.IfExists = true
		} else {
			options = trim.parse(a)
		}
	}
	if a.more() {
		arg := a.next()
		switch ms, autoSeq := bytes.CutSuffix(arg, []byte("-*")); {
		case string(arg) == "*":
			add.Mode, add.ID.Ms = structure.AutoID, uint64(a.now())
		case autoSeq && !bytes.Contains(ms, []byte("-")):
			add.Mode, add.ID = structure.AutoSeq, a.streamID(ms, 0)
		default:
			add.Mode, add.ID = structure.ExactID, a.streamID(arg, 0)
		}
	}
	add.Trim = *trim.finish(a, false)
	a.failIf(len(a.rest) == 0 || len(a.rest)%2 != 0, "ERR wrong number of arguments for 'xadd' command")
	a.failIf(add.Mode == structure.ExactID && add.ID == structure.StreamID{}, "ERR The ID specified in XADD must be greater than 0-0")
	const headerBytes = 5
	add.Value = msgp.AppendArrayHeader(make([]byte, 0, Command{Args: a.rest}.Size()+headerBytes*(len(a.rest)+1)), len(a.rest))
	for _, arg := range a.rest {
		add.Value = rdb.AppendField(add.Value, arg)
	}
	return elementCommand{request: add, refusals: xaddRefusals, reply: func(cs *connState, r *structure.Result) {
		if len(r.Elements) == 0 {
			cs.out.Null()
			return
		}
		cs.writeEntryID(r.Elements[0])
	}}
}

func parseXDel(a *argReader) elementCommand {
	a.keyFirst(probeOf(structure.Stream))
	return elementCommand{request: &structure.DeleteEntries{IDs: a.streamIDs()}, reply: replyCount}
}

var xsetidRefusals = &refusalReplies{
	notFound:   textNoSuchKey,
	unmet:      "ERR The ID specified in XSETID is smaller than the target stream top item",
	outOfRange: "ERR The entries_added specified in XSETID is smaller than the target stream length",
}

func parseXSetID(a *argReader) elementCommand {
	set := &structure.SetLast{Last: a.streamID(a.next(), 0), Added: -1}
	for a.more() {
		switch {
		case a.option("ENTRIESADDED", 1):
			set.Added = int(a.int())
			a.failIf(set.Added < 0, "ERR entries_added must be positive")
		case a.option("MAXDELETEDID", 1):
			set.MaxDeleted = a.streamID(a.next(), 0)
			a.failIf(set.Last.Compare(set.MaxDeleted) < 0, "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
		default:
			a.fail(textSyntax)
		}
	}
	return elementCommand{request: set, reply: replyOK, refusals: xsetidRefusals}
}

func entryBound(t structure.BoundType, id structure.StreamID) structure.Bound {
	return structure.Bound{Type: t, Value: id.Element()}
}

func streamRange(reverse bool) commandAction {
	return onStructure(func(a *argReader) elementCommand {
		first, last := a.next(), a.next()
		if reverse {
			first, last = last, first
		}
		read := &structure.Read{Kind: structure.Stream, Span: structure.Span{
			By: structure.ByID, Min: entryBound(structure.Inclusive, a.firstID(first)), Max: entryBound(structure.Inclusive, a.lastID(last)), Reverse: reverse,
		}}
		none := false
		for a.more() {
			a.failIf(!a.option("COUNT", 1), textSyntax)
			read.Span.Limit = int(a.int())
			none = read.Span.Limit <= 0
		}
		if none {
			read.Span = noElements
		}
		return elementCommand{request: read, reply: func(cs *connState, r *structure.Result) {
			if none && r.Existed {
				cs.out.NullArray()
				return
			}
			cs.writeStreamEntries(r.Elements)
		}}
	})
}

func (cs *connState) writeEntryID(x structure.Element) {
	id, _ := structure.EntryID(x.ID)
	cs.out.BulkString(id.String())
}

func (cs *connState) writeStreamEntries(entries []structure.Element) {
	cs.out.Array(len(entries))
	for _, x := range entries {
		cs.writeStreamEntry(x)
	}
}

// writeStreamEntry writes an ID and its fields. A pending entry that has been deleted has no value, and null for
// fields. Values that are not strings, which Go programs may write, are returned as text.
func (cs *connState) writeStreamEntry(x structure.Element) {
	cs.out.Array(2)
	cs.writeEntryID(x)
	n, rest, err := msgp.ReadArrayHeader(x.Value)
	switch {
	case len(x.Value) == 0:
		cs.out.NullArray()
	case err != nil || msgp.Check(x.Value) != nil: // not by the convention, but nothing is hidden
		cs.out.Array(2)
		cs.out.BulkString("value")
		cs.out.Bulk(x.Value)
	default:
		cs.out.Array(n)
		for range n {
			next, _ := msgp.Skip(rest)
			cs.text(rest[:len(rest)-len(next)])
			rest = next
		}
	}
}
