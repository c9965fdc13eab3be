package resp

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// XREAD and XREADGROUP. Outside a transaction each stream is read by itself.

// streamRead is a parsed XREAD or XREADGROUP.
type streamRead struct {
	grouped         bool
	group, consumer []byte
	noAck           bool
	count           int
	timeout         time.Duration
	keys, ids       [][]byte

	cursors []streamCursor // parallel to keys; nil until the streams have been looked at
	served  []servedStream
}

// streamCursor says where the read of one stream starts.
type streamCursor struct {
	after   structure.StreamID
	history bool // XREADGROUP with an ID
}

type servedStream struct {
	key     []byte
	entries []structure.Element
}

func readStreams(grouped bool) commandAction {
	run := func(cs *connState, c Command) {
		a, x := &argReader{rest: c.Args[1:]}, &streamRead{grouped: grouped, timeout: noWait}
		if x.parse(a); a.refusal != "" {
			cs.error(a.refusal)
			return
		}
		if cs.await(c, x.keys, x.timeout, x) {
			x.reply(cs)
		}
	}
	return commandAction{standalone: run, onOverlay: run}
}

func (x *streamRead) parse(a *argReader) {
	hasGroup := false
	for a.refusal == "" && !a.option("STREAMS", 1) {
		switch {
		case a.option("BLOCK", 1):
			ms, ok := integer(a.next())
			a.failIf(!ok, "ERR timeout is not an integer or out of range")
			a.failIf(ms < 0, textTimeoutNegative)
			x.timeout = milliseconds(max(ms, 0))
		case a.option("COUNT", 1):
			x.count = int(max(a.int(), 0))
		case a.option("GROUP", 2):
			a.failIf(!x.grouped, "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
			x.group, x.consumer, hasGroup = a.next(), a.next(), true
		case a.word("NOACK"):
			a.failIf(!x.grouped, "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
			x.noAck = true
		default:
			a.fail(textSyntax)
		}
	}
	a.failIf(len(a.rest)%2 != 0, "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
	a.failIf(x.grouped && !hasGroup, "ERR Missing GROUP option for XREADGROUP")
	x.keys, x.ids = a.rest[:len(a.rest)/2], a.rest[len(a.rest)/2:]
}

// cursor parses the ID for a stream whose highest ID is last.
func (x *streamRead) cursor(arg []byte, last structure.StreamID) (streamCursor, error) {
	switch id, ok := parseStreamID(arg, 0); {
	case ok:
		return streamCursor{after: id, history: x.grouped && id != lastStreamID}, nil
	case string(arg) == "$" && x.grouped:
		return streamCursor{}, replyError("ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this " +
			"consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.")
	case string(arg) == ">" && !x.grouped:
		return streamCursor{}, replyError("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
	case string(arg) == "$", string(arg) == ">":
		return streamCursor{after: last}, nil
	}
	return streamCursor{}, replyError(textStreamID)
}

func (x *streamRead) demand() structop.Demand {
	return structop.Demand{Kind: structure.Stream, Grouped: x.grouped, Group: string(x.group)}
}

func (x *streamRead) try(cs *connState, blocked bool, turn *waitTurn) (done bool, err error) {
	ready, err := x.look(cs, blocked)
	if x.grouped && turn != nil {
		ready = slices.DeleteFunc(ready, func(i int) bool { return !bytes.Equal(x.keys[i], turn.key) })
	}
	if err != nil || len(ready) == 0 {
		return false, err
	}
	first, requests := cs.current().Len(), make([]structure.Request, len(ready))
	for j, i := range ready {
		requests[j] = x.request(cs, x.cursors[i])
		cs.doRequest(x.keys[i], requests[j])
	}
	defer cs.runNow()()
	for j, i := range ready {
		switch r, failed := cs.requestResult(first+j, requests[j]); {
		case failed != nil:
			err = worseError(err, x.explain(failed, x.keys[i], blocked))
		case len(r.Elements) > 0 || x.cursors[i].history:
			x.served = append(x.served, servedStream{x.keys[i], r.Elements})
		}
	}
	if len(x.served) > 0 { // what has been delivered must reach the client; the next call meets the error again
		return true, nil
	}
	return false, err
}

// look reads the state of all streams, and returns the indexes of those that have something to deliver. So a consumer
// that finds nothing writes nothing to the log. The first look fixes the meaning of $.
func (x *streamRead) look(cs *connState, blocked bool) (ready []int, err error) {
	places := make([]int, len(x.keys))
	for i, key := range x.keys {
		if x.grouped {
			places[i] = cs.doRequest(key, groupsRequest)
			cs.doRequest(key, newestEntryRequest)
		} else {
			places[i] = cs.get(key)
		}
	}
	defer cs.runNow()()
	cursors := make([]streamCursor, len(x.keys))
	for i, key := range x.keys {
		newest, delivered, err := x.position(cs, places[i], blocked)
		if err == nil {
			cursors[i], err = x.cursor(x.ids[i], newest)
		}
		if err != nil {
			return nil, x.explain(err, key, blocked)
		}
		if x.cursors != nil {
			cursors[i] = x.cursors[i]
		}
		if !x.grouped {
			delivered = cursors[i].after
		}
		if cursors[i].history || newest.Compare(delivered) > 0 {
			ready = append(ready, i)
		}
	}
	x.cursors = cursors
	return ready, nil
}

var (
	groupsRequest      = &structure.Groups{}
	newestEntryRequest = &structure.Read{Kind: structure.Stream, Span: structure.Span{Start: -1, Stop: -1}}
)

// position returns what look has found out about one stream. For a group, newest is the last entry and delivered the
// last one that the group has read. Otherwise newest is the highest ID that was ever added.
func (x *streamRead) position(cs *connState, at int, blocked bool) (newest, delivered structure.StreamID, err error) {
	if !x.grouped {
		s, err := cs.summary(at)
		if !blocked {
			err = cmp.Or(err, s.check(structure.Stream))
		}
		return s.Last, delivered, err
	}
	g, err := x.findGroup(cs.requestResult(at, groupsRequest))
	r, failed := cs.requestResult(at+1, newestEntryRequest)
	if len(r.Elements) > 0 {
		newest, _ = structure.EntryID(r.Elements[0].ID)
	}
	return newest, g.Last, cmp.Or(err, failed)
}

// findGroup picks the command's group from the outcome of a Groups request.
func (x *streamRead) findGroup(r structure.Result, err error) (structure.GroupInfo, error) {
	for _, element := range r.Elements {
		if g, _ := structure.ParseGroup(element); bytes.Equal(g.Name, x.group) {
			return g, nil
		}
	}
	return structure.GroupInfo{}, cmp.Or[error](err, space.ErrUnmet)
}

// explain returns the reply for a missing stream or group as an error, and any other error as it is.
func (x *streamRead) explain(err error, key []byte, blocked bool) error {
	switch noGroup := errors.Is(err, space.ErrUnmet); {
	case blocked && noGroup:
		return replyError("NOGROUP the consumer group this client was blocked on no longer exists")
	case blocked && x.grouped && (isNotFound(err) || errors.Is(err, space.ErrWrongKind)):
		return replyError("UNBLOCKED the stream key no longer exists")
	case noGroup, isNotFound(err):
		return replyError(textNoKeyOrGroup(key, x.group) + " in XREADGROUP with GROUP option")
	}
	return err
}

func (x *streamRead) request(cs *connState, from streamCursor) structure.Request {
	if !x.grouped {
		return &structure.Read{Kind: structure.Stream, Span: structure.Span{
			By: structure.ByID, Min: entryBound(structure.Exclusive, from.after), Limit: x.count,
		}}
	}
	return &structure.ReadGroup{
		Group: x.group, Consumer: x.consumer, Limit: x.count, NoAck: x.noAck, History: from.history, After: from.after, Now: cs.now().UnixMilli(),
	}
}

// undo leaves delivered entries pending, for another consumer to claim.
func (*streamRead) undo(*connState) error { return nil }

func (x *streamRead) reply(cs *connState) {
	if cs.out.Proto() == 3 {
		cs.out.Map(len(x.served))
	} else {
		cs.out.Array(len(x.served))
	}
	for _, s := range x.served {
		if cs.out.Proto() == 2 {
			cs.out.Array(2)
		}
		cs.out.Bulk(s.key)
		cs.writeStreamEntries(s.entries)
	}
}
