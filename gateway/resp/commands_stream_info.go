package resp

import (
	"cmp"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// XINFO.

// entriesPerNode is the size of a node of a stream in Redis. The figures of the radix tree are derived from it.
const entriesPerNode = 100

var xinfoRefusals = &refusalReplies{notFound: textNoSuchKey}

func (cs *connState) namedInt(name string, n int) {
	cs.out.BulkString(name)
	cs.out.Int(int64(n))
}

// namedCount writes a number that is unknown if it is negative.
func (cs *connState) namedCount(name string, n int) {
	if cs.out.BulkString(name); n < 0 {
		cs.out.Null()
	} else {
		cs.out.Int(int64(n))
	}
}

func (cs *connState) namedText(name, text string) {
	cs.out.BulkString(name)
	cs.out.BulkString(text)
}

func parseConsumersInfo(a *argReader) elementCommand {
	group, now := a.next(), a.now()
	refusals := &refusalReplies{notFound: textNoSuchKey, unmet: textNoGroup(a.key, group)}
	return elementCommand{request: &structure.Consumers{Group: group}, refusals: refusals, reply: func(cs *connState, r *structure.Result) {
		cs.out.Array(len(r.Elements))
		for _, u := range consumersOf(r) {
			cs.out.Map(3)
			cs.namedText("name", string(u.Name))
			cs.namedInt("pending", u.Pending)
			cs.namedInt("idle", int(max(now-u.Seen, 0)))
		}
	}}
}

// groupReport is a group with its counts. XINFO STREAM FULL adds its details.
type groupReport struct {
	structure.GroupInfo
	consumerCount, pendingCount, lag int

	pending   []structure.Element
	consumers []structure.ConsumerInfo
	owned     [][]structure.Element // the pending entries of each consumer
}

func groupsOf(r *structure.Result) []groupReport {
	groups := make([]groupReport, len(r.Elements))
	for i, x := range r.Elements {
		g, counts := &groups[i], r.Numbers[3*i:]
		g.GroupInfo, _ = structure.ParseGroup(x)
		g.consumerCount, g.pendingCount, g.lag = int(counts[0]), int(counts[1]), int(counts[2])
	}
	return groups
}

func (g *groupReport) writePosition(cs *connState) {
	cs.namedText("last-delivered-id", g.Last.String())
	cs.namedCount("entries-read", g.Read)
	cs.namedCount("lag", g.lag)
}

func parseGroupsInfo(*argReader) elementCommand {
	return elementCommand{request: groupsRequest, refusals: xinfoRefusals, reply: func(cs *connState, r *structure.Result) {
		cs.out.Array(len(r.Elements))
		for _, g := range groupsOf(r) {
			cs.out.Map(6)
			cs.namedText("name", string(g.Name))
			cs.namedInt("consumers", g.consumerCount)
			cs.namedInt("pending", g.pendingCount)
			g.writePosition(cs)
		}
	}}
}

// streamReport is the content of XINFO STREAM. Outside a transaction its parts are read one after the other.
type streamReport struct {
	full  bool
	limit int // of each list in the full form; 0 is none

	root          structure.Root
	entries, last []structure.Element
	groups        []groupReport
}

func streamInfo(cs *connState, c Command) {
	const defaultCount = 10
	a, s := &argReader{rest: c.Args[3:]}, &streamReport{limit: 1}
	if s.full = a.word("FULL"); s.full {
		s.limit = defaultCount
		if len(a.rest) == 2 && a.word("COUNT") {
			if n := a.int(); n >= 0 {
				s.limit = int(n)
			}
		}
	}
	a.failIf(a.more(), textSubcommandSyntax(c))
	switch err := s.load(cs, c.Args[2]); {
	case err != nil:
		cs.failRequest(err, xinfoRefusals)
	case a.refusal != "":
		cs.error(a.refusal)
	default:
		s.write(cs)
	}
}

func (s *streamReport) load(cs *connState, key []byte) error {
	found, err := cs.summaries(key)
	if err == nil && !found[0].exists {
		err = space.ErrNotFound
	}
	read := func(req structure.Request) *structure.Result {
		var r structure.Result
		if err == nil {
			r, err = cs.request(key, req)
		}
		return &r
	}
	s.root, s.groups = found[0].Root, groupsOf(read(groupsRequest))
	s.entries = read(&structure.Read{Kind: structure.Stream, Span: structure.Span{Stop: -1, Limit: s.limit}}).Elements
	if !s.full {
		s.last = read(newestEntryRequest).Elements
		return err
	}
	for i := range s.groups {
		g := &s.groups[i]
		pending := structure.Pending{Group: g.Name, Last: lastStreamID, Limit: s.limit}
		g.pending, g.consumers = read(&pending).Elements, consumersOf(read(&structure.Consumers{Group: g.Name}))
		g.owned = make([][]structure.Element, len(g.consumers))
		for j, u := range g.consumers {
			if pending.OfConsumer, pending.Consumer = true, u.Name; u.Pending > 0 {
				pending.Limit = min(cmp.Or(s.limit, u.Pending), u.Pending)
				g.owned[j] = read(&pending).Elements
			}
		}
	}
	return err
}

func (s *streamReport) write(cs *connState) {
	var first structure.StreamID
	if len(s.entries) > 0 {
		first, _ = structure.EntryID(s.entries[0].ID)
	}
	if s.full {
		cs.out.Map(9)
	} else {
		cs.out.Map(10)
	}
	nodes := (s.root.Len + entriesPerNode - 1) / entriesPerNode
	cs.namedInt("length", s.root.Len)
	cs.namedInt("radix-tree-keys", nodes)
	cs.namedInt("radix-tree-nodes", nodes+1)
	cs.namedText("last-generated-id", s.root.Last.String())
	cs.namedText("max-deleted-entry-id", s.root.MaxDeleted.String())
	cs.namedInt("entries-added", s.root.Added)
	cs.namedText("recorded-first-entry-id", first.String())
	if !s.full {
		cs.namedInt("groups", len(s.groups))
		cs.namedEntry("first-entry", s.entries)
		cs.namedEntry("last-entry", s.last)
		return
	}
	cs.out.BulkString("entries")
	cs.writeStreamEntries(s.entries)
	cs.out.BulkString("groups")
	cs.out.Array(len(s.groups))
	for i := range s.groups {
		s.groups[i].writeFull(cs)
	}
}

func (cs *connState) namedEntry(name string, entries []structure.Element) {
	if cs.out.BulkString(name); len(entries) == 0 {
		cs.out.Null()
	} else {
		cs.writeStreamEntry(entries[0])
	}
}

func (g *groupReport) writeFull(cs *connState) {
	cs.out.Map(7)
	cs.namedText("name", string(g.Name))
	g.writePosition(cs)
	cs.writePending(g.pendingCount, g.pending, true)
	cs.out.BulkString("consumers")
	cs.out.Array(len(g.consumers))
	for i, u := range g.consumers {
		cs.out.Map(4)
		cs.namedText("name", string(u.Name))
		cs.namedInt("seen-time", int(u.Seen))
		cs.writePending(u.Pending, g.owned[i], false)
	}
}

func (cs *connState) writePending(count int, pending []structure.Element, withOwner bool) {
	cs.namedInt("pel-count", count)
	cs.out.BulkString("pending")
	cs.out.Array(len(pending))
	for _, x := range pending {
		p, _ := structure.ParsePending(x)
		if withOwner {
			cs.out.Array(4)
			cs.namedText(p.ID.String(), string(p.Consumer))
		} else {
			cs.out.Array(3)
			cs.out.BulkString(p.ID.String())
		}
		cs.out.Int(p.Delivered)
		cs.out.Int(int64(p.Deliveries))
	}
}
