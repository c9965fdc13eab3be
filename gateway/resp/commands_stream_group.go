package resp

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Commands on the consumer groups of a stream.

func groupActions() map[string]commandAction {
	return map[string]commandAction{
		"xack":                  onStructure(parseXAck),
		"xautoclaim":            onStructure(parseXAutoClaim),
		"xclaim":                onStructure(parseXClaim),
		"xgroup|create":         groupPosition(false),
		"xgroup|createconsumer": setConsumer(false, replyChanged),
		"xgroup|delconsumer":    deleteConsumer(),
		"xgroup|destroy":        onStructureAt(2, parseDestroyGroup),
		"xgroup|help":           {local: help},
		"xgroup|setid":          groupPosition(true),
		"xinfo|consumers":       onStructureAt(2, parseConsumersInfo),
		"xinfo|groups":          onStructureAt(2, parseGroupsInfo),
		"xinfo|help":            {local: help},
		"xinfo|stream":          {standalone: streamInfo, onOverlay: streamInfo},
		"xpending":              onStructure(parseXPending),
	}
}

func textSubcommandSyntax(c Command) string {
	return "ERR unknown subcommand or wrong number of arguments for '" + quotable(c.Args[1], refusalQuote) + "'. Try " + strings.ToUpper(string(c.Name())) + " HELP."
}

func textNoKeyOrGroup(key, group []byte) string {
	return "NOGROUP No such key '" + string(key) + "' or consumer group '" + string(group) + "'"
}

func textNoGroup(key, group []byte) string {
	return "NOGROUP No such consumer group '" + string(group) + "' for key name '" + string(key) + "'"
}

// deliveryRefusals are those of the commands on pending entries.
func deliveryRefusals(key, group []byte) *refusalReplies {
	text := textNoKeyOrGroup(key, group)
	return &refusalReplies{notFound: text, unmet: text}
}

func xgroupRefusals(key, group []byte) *refusalReplies {
	return &refusalReplies{
		notFound: "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
		exists:   "BUSYGROUP Consumer Group name already exists",
		unmet:    textNoGroup(key, group),
	}
}

// probeGroup returns a request that is refused unless there is such a group.
func probeGroup(group []byte) structure.Request { return &structure.Pending{Group: group, Limit: 1} }

// groupPosition returns the action of XGROUP CREATE, or with update of XGROUP SETID.
func groupPosition(update bool) commandAction {
	return onStructureAt(2, func(a *argReader) elementCommand {
		set := &structure.SetGroup{Group: a.next(), Read: -1, Update: update}
		id := a.next()
		for a.more() {
			switch {
			case !update && a.word("MKSTREAM"):
				set.MakeStream = true
			case a.option("ENTRIESREAD", 1):
				set.Read = int(a.int())
				a.failIf(set.Read < -1, "ERR value for ENTRIESREAD must be positive or -1")
			default:
				a.fail(textSubcommandSyntax(a.command))
			}
		}
		if update {
			a.keyFirst(probeGroup(set.Group))
		} else {
			a.keyFirst(probeOf(structure.Stream))
		}
		switch {
		case string(id) == "$":
			set.AtEnd = true
		case update:
			set.Last = a.openID(id, 0)
		default:
			set.Last = a.streamID(id, 0)
		}
		return elementCommand{request: set, reply: replyOK, refusals: xgroupRefusals(a.key, set.Group)}
	})
}

func parseDestroyGroup(a *argReader) elementCommand {
	group := a.next()
	return elementCommand{request: &structure.DropGroup{Group: group}, reply: replyChanged, refusals: xgroupRefusals(a.key, group)}
}

func setConsumer(remove bool, reply func(*connState, *structure.Result)) commandAction {
	return onStructureAt(2, func(a *argReader) elementCommand {
		set := &structure.SetConsumer{Group: a.next(), Consumer: a.next(), Remove: remove, Now: a.now()}
		return elementCommand{request: set, reply: reply, refusals: xgroupRefusals(a.key, set.Group)}
	})
}

func parseXAck(a *argReader) elementCommand {
	a.keyFirst(probeOf(structure.Stream))
	return elementCommand{request: &structure.Ack{Group: a.next(), IDs: a.streamIDs()}, reply: replyCount}
}

func parseXPending(a *argReader) elementCommand {
	group, now := a.next(), a.now()
	if !a.more() {
		return elementCommand{request: &structure.Consumers{Group: group}, reply: replyPendingSummary, refusals: deliveryRefusals(a.key, group)}
	}
	a.failIf(len(a.rest) < 3 || len(a.rest) > 6, textSyntax)
	q := &structure.Pending{Group: group}
	if a.word("IDLE") {
		if idle := a.int(); idle > 0 {
			q.DeliveredBy = max(now-idle, 1)
		}
	}
	first, last := a.next(), a.next()
	count := a.int()
	q.First, q.Last, q.Limit = a.firstID(first), a.lastID(last), int(max(count, 1))
	if a.more() {
		q.OfConsumer, q.Consumer = true, a.next()
	}
	return elementCommand{request: q, refusals: deliveryRefusals(a.key, group), reply: func(cs *connState, r *structure.Result) {
		if count <= 0 {
			r.Elements = nil
		}
		cs.out.Array(len(r.Elements))
		for _, x := range r.Elements {
			p, _ := structure.ParsePending(x)
			cs.out.Array(4)
			cs.out.BulkString(p.ID.String())
			cs.out.Bulk(p.Consumer)
			cs.out.Int(max(now-p.Delivered, 0))
			cs.out.Int(int64(p.Deliveries))
		}
	}}
}

func consumersOf(r *structure.Result) []structure.ConsumerInfo {
	consumers := make([]structure.ConsumerInfo, len(r.Elements))
	for i, x := range r.Elements {
		consumers[i], _ = structure.ParseConsumer(x)
	}
	return consumers
}

func replyPendingSummary(cs *connState, r *structure.Result) {
	cs.out.Array(4)
	if cs.out.Int(int64(r.Count)); r.Count == 0 {
		cs.out.Null()
		cs.out.Null()
		cs.out.NullArray()
		return
	}
	cs.writeIDPairs(r.Numbers)
	busy := slices.DeleteFunc(consumersOf(r), func(u structure.ConsumerInfo) bool { return u.Pending == 0 })
	cs.out.Array(len(busy))
	for _, u := range busy {
		cs.out.Array(2)
		cs.out.Bulk(u.Name)
		cs.out.BulkString(strconv.Itoa(u.Pending))
	}
}

// writeIDPairs writes stream IDs that are each given as two numbers.
func (cs *connState) writeIDPairs(numbers []int64) {
	for pair := range slices.Chunk(numbers, 2) {
		cs.out.BulkString(structure.StreamID{Ms: uint64(pair[0]), Seq: uint64(pair[1])}.String())
	}
}

// parseClaimant parses the arguments that XCLAIM and XAUTOCLAIM begin with.
func parseClaimant(a *argReader, name string) *structure.Claim {
	now := a.now()
	return &structure.Claim{
		Group: a.next(), Consumer: a.next(), MinIdle: a.atLeast(math.MinInt64, "ERR Invalid min-idle-time argument for "+name),
		Now: now, Delivered: now, Deliveries: -1,
	}
}

func parseXClaim(a *argReader) elementCommand {
	a.keyFirst(probeGroup(a.rest[0]))
	q := parseClaimant(a, "XCLAIM")
	for a.more() {
		if _, ok := parseStreamID(a.rest[0], 0); !ok {
			break
		}
		q.IDs = append(q.IDs, a.streamID(a.next(), 0))
	}
	for a.more() {
		switch {
		case a.word("FORCE"):
			q.Force = true
		case a.word("JUSTID"):
			q.JustID = true
		case a.option("IDLE", 1):
			q.Delivered = q.Now - a.atLeast(math.MinInt64, "ERR Invalid IDLE option argument for XCLAIM")
		case a.option("TIME", 1):
			q.Delivered = a.atLeast(math.MinInt64, "ERR Invalid TIME option argument for XCLAIM")
		case a.option("RETRYCOUNT", 1):
			q.Deliveries = int(a.atLeast(math.MinInt64, "ERR Invalid RETRYCOUNT option argument for XCLAIM"))
		case a.option("LASTID", 1):
			q.Last = a.streamID(a.next(), 0)
		default:
			a.fail("ERR Unrecognized XCLAIM option '" + quotable(a.next(), refusalQuote) + "'")
		}
	}
	if q.Delivered < 0 || q.Delivered > q.Now {
		q.Delivered = q.Now
	}
	return elementCommand{request: q, refusals: deliveryRefusals(a.key, q.Group), reply: func(cs *connState, r *structure.Result) {
		cs.writeClaimed(r.Elements, q.JustID)
	}}
}

func parseXAutoClaim(a *argReader) elementCommand {
	const defaultCount, maxCount, textCount = 100, math.MaxInt64 / 16, "ERR COUNT must be > 0"
	q := parseClaimant(a, "XAUTOCLAIM")
	q.From, q.Search = a.firstID(a.next()), defaultCount
	for a.more() {
		switch {
		case a.option("COUNT", 1):
			count := a.atLeast(1, textCount)
			a.failIf(count > maxCount, textCount)
			q.Search = int(count)
		case a.word("JUSTID"):
			q.JustID = true
		default:
			a.fail(textSyntax)
		}
	}
	return elementCommand{request: q, refusals: deliveryRefusals(a.key, q.Group), reply: func(cs *connState, r *structure.Result) {
		next, dropped := r.Numbers[:2], r.Numbers[2:]
		cs.out.Array(3)
		cs.writeIDPairs(next)
		cs.writeClaimed(r.Elements, q.JustID)
		cs.out.Array(len(dropped) / 2)
		cs.writeIDPairs(dropped)
	}}
}

func (cs *connState) writeClaimed(entries []structure.Element, justID bool) {
	if !justID {
		cs.writeStreamEntries(entries)
		return
	}
	cs.out.Array(len(entries))
	for _, x := range entries {
		cs.writeEntryID(x)
	}
}
