package resp

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// CLIENT TRACKING and its companions. See trackingTable for why no cached value stays old.

const (
	// maxPrefixes limits the prefixes of a client in BCAST mode. Every change is compared with all of them.
	maxPrefixes = 256

	textSwitchMode = " before disabling tracking for this client, and then re-enabling it with a different mode."
)

func clientTracking(cs *connState, c Command) {
	o, refusal := cs.parseTracking(c.Args[3:])
	switch {
	case refusal != "":
	case isWord(c.Args[2], "OFF"):
		cs.endTracking()
	case !isWord(c.Args[2], "ON"):
		refusal = textSyntax
	case cs.commands.bus == nil:
		refusal = errorText(errNoMember)
	default:
		if refusal = o.conflict(cs.tracking); refusal == "" {
			refusal = cs.startTracking(o)
		}
	}
	if refusal != "" {
		cs.error(refusal)
		return
	}
	cs.out.OK()
}

func (cs *connState) parseTracking(args [][]byte) (o trackingOptions, refusal string) {
	for ; len(args) > 0 && refusal == ""; args = args[1:] {
		switch word := args[0]; {
		case isWord(word, "REDIRECT") && len(args) > 1:
			if args = args[1:]; o.redirect != nil {
				return o, "ERR A client can only redirect to a single other client"
			}
			o.redirect, refusal = cs.redirectTarget(args[0])
		case isWord(word, "PREFIX") && len(args) > 1:
			args = args[1:]
			o.prefixes = append(o.prefixes, string(args[0]))
		case isWord(word, "BCAST"):
			o.broadcast = true
		case isWord(word, "OPTIN"):
			o.optIn = true
		case isWord(word, "OPTOUT"):
			o.optOut = true
		case isWord(word, "NOLOOP"):
			o.noLoop = true
		default:
			refusal = textSyntax
		}
	}
	return o, refusal
}

// redirectTarget finds a connection to this port. In a secured grid it must be of the same user.
func (cs *connState) redirectTarget(id []byte) (target *Session, refusal string) {
	n, ok := integer(id)
	if !ok {
		return nil, textNotInteger
	}
	if server := cs.commands.server.Load(); server != nil {
		target = server.session(uint64(n))
	}
	if target == nil || cs.login.who != nil && target.Client().User != cs.session.User() {
		return nil, "ERR The client ID you want redirect to does not exist"
	}
	return target, ""
}

// conflict returns the error for options that contradict each other, or those of a client that is tracking.
func (o *trackingOptions) conflict(current *trackingClient) string {
	switch {
	case !o.broadcast && len(o.prefixes) > 0:
		return "ERR PREFIX option requires BCAST mode to be enabled"
	case current != nil && current.broadcast != o.broadcast:
		return "ERR You can't switch BCAST mode on/off" + textSwitchMode
	case o.broadcast && (o.optIn || o.optOut):
		return "ERR OPTIN and OPTOUT are not compatible with BCAST"
	case o.optIn && o.optOut:
		return "ERR You can't specify both OPTIN mode and OPTOUT mode"
	case current == nil:
		return prefixConflict(o.prefixes, nil)
	case o.optIn && current.optOut, o.optOut && current.optIn:
		return "ERR You can't switch OPTIN/OPTOUT mode" + textSwitchMode
	}
	return prefixConflict(o.prefixes, current.prefixes)
}

func prefixConflict(given, existing []string) string {
	if len(given)+len(existing) > maxPrefixes || slices.ContainsFunc(given, func(p string) bool { return len(p) > space.MaxKeyBytes }) {
		return "ERR a client tracks at most " + strconv.Itoa(maxPrefixes) + " prefixes, none longer than a key"
	}
	for i, prefix := range given {
		overlaps := func(other string) bool { return strings.HasPrefix(prefix, other) || strings.HasPrefix(other, prefix) }
		what, others := "an existing", existing
		if !slices.ContainsFunc(existing, overlaps) {
			what, others = "another provided", given[i+1:]
		}
		if at := slices.IndexFunc(others, overlaps); at >= 0 {
			return "ERR Prefix '" + prefix + "' overlaps with " + what + " prefix '" + others[at] + "'. Prefixes for a single client must not overlap."
		}
	}
	return ""
}

// startTracking turns tracking on or changes its options, and blocks until changes are being followed.
func (cs *connState) startTracking(o trackingOptions) (refusal string) {
	feed, t := &cs.commands.feed, cs.tracking
	if o.broadcast && len(o.prefixes) == 0 {
		o.prefixes = []string{""}
	}
	if o.noLoop { // it labels writes, which older members cannot read
		if err := cs.commands.bus.Ready(cs.ctx); err != nil {
			return errorText(err)
		}
	}
	feed.update(func() {
		if t == nil {
			t = &trackingClient{trackingOptions: trackingOptions{broadcast: o.broadcast}, session: cs.session, origin: rand.Uint64() | 1}
			feed.tracked.add(t)
		}
		o.prefixes = slices.Compact(slices.Sorted(slices.Values(append(o.prefixes, t.prefixes...))))
		t.trackingOptions, t.who = o, cs.login.who
		if protocol.InReply(cs.out) {
			t.send(nil) // inside MULTI it runs last, so the transaction's reads are not tracked
		}
	})
	t.broken.Store(false)
	cs.tracking, cs.session.afterWait = t, cs.invalidateReads
	if err := feed.awaitLive(cs.ctx); err != nil {
		cs.endTracking()
		return errorText(err)
	}
	cs.session.update(func(c *Client) { c.tracking = trackingSummary{true, o.broadcast, cs.redirectID()} })
	return ""
}

func (cs *connState) endTracking() {
	if t, feed := cs.tracking, &cs.commands.feed; t != nil {
		feed.update(func() { feed.tracked.remove(t) })
		cs.tracking, cs.session.afterWait = nil, nil
		cs.session.update(func(c *Client) { c.tracking = trackingSummary{} })
	}
}

// redirectID returns the reply of CLIENT GETREDIR.
func (cs *connState) redirectID() int64 {
	switch t := cs.tracking; {
	case t == nil:
		return -1
	case t.redirect == nil:
		return 0
	default:
		return int64(t.redirect.ID())
	}
}

func clientCaching(cs *connState, c Command) {
	switch t, yes, no := cs.tracking, isWord(c.Args[2], "YES"), isWord(c.Args[2], "NO"); {
	case t == nil:
		cs.error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case yes && !t.optIn:
		cs.error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case no && !t.optOut:
		cs.error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case !yes && !no:
		cs.error(textSyntax)
	default:
		t.markNext = !protocol.InReply(cs.out) // inside MULTI, trackCommand has seen to it
		cs.out.OK()
	}
}

func clientTrackingInfo(cs *connState, _ Command) {
	flags, prefixes := []string{"off"}, []string(nil)
	if t := cs.tracking; t != nil {
		flags, prefixes = []string{"on"}, t.prefixes
		for _, flag := range []struct {
			name string
			set  bool
		}{
			{"bcast", t.broadcast}, {"optin", t.optIn}, {"caching-yes", t.optIn && t.markNext}, {"optout", t.optOut},
			{"caching-no", t.optOut && t.markNext}, {"noloop", t.noLoop}, {"broken_redirect", t.broken.Load()},
		} {
			if flag.set {
				flags = append(flags, flag.name)
			}
		}
	}
	cs.out.Map(3)
	cs.out.BulkString("flags")
	cs.out.Set(len(flags))
	for _, flag := range flags {
		cs.out.BulkString(flag)
	}
	cs.out.BulkString("redirect")
	cs.out.Int(cs.redirectID())
	cs.out.BulkString("prefixes")
	cs.out.Array(len(prefixes))
	for _, prefix := range prefixes {
		cs.out.BulkString(prefix)
	}
}

// trackCommand is called before a tracking client's command runs or is queued. The keys of a transaction
// are noted at EXEC, because an earlier invalidation would reach the client before the values.
func (cs *connState) trackCommand(spec *Spec, c Command) {
	t, queue := cs.tracking, cs.session.Queue
	t.reading, t.attempts = t.reading[:0], 0
	switch {
	case queue == nil && !strings.HasPrefix(spec.Name, "client|"):
		t.marked, t.markNext = t.markNext, false
		cs.trackKeys(spec, c, cs.session.DB())
	case queue != nil && spec.Name == "exec":
		db := cs.session.DB()
		for _, c := range queue.Commands() {
			spec, _ := cs.commands.table.Resolve(c)
			if spec.Name == "client|caching" && (t.optIn && isWord(c.Args[2], "YES") || t.optOut && isWord(c.Args[2], "NO")) {
				t.marked = true
			}
			cs.trackKeys(spec, c, db)
			db = selected(spec, c, db)
		}
	}
}

// trackKeys notes the keys that a command is about to read. The keys that it writes are invalidated
// behind its reply, without waiting for the changelog, so that the client reads its own writes.
func (cs *connState) trackKeys(spec *Spec, c Command, db int) {
	t, feed := cs.tracking, &cs.commands.feed
	reads := spec.Flags&ReadOnly != 0 && (!t.optIn || t.marked) && (!t.optOut || !t.marked)
	writes := spec.Flags&Write != 0 && !t.noLoop
	if !reads && !writes || spec.Group == Spaces {
		return
	}
	// A script that is retried may read from a snapshot, taken before its keys were known.
	uncacheable := reads && (t.attempts > 1 || cs.readsView(db))
	feed.mu.Lock()
	defer feed.mu.Unlock()
	for _, key := range spec.AppendKeys(nil, c) {
		switch k := (trackedKey{db, string(key)}); {
		case len(key) > space.MaxKeyBytes:
		case writes:
			feed.tracked.invalidate(t, k)
		case uncacheable:
			t.send([]string{k.key})
		default:
			if t.reading = append(t.reading, k); !t.broadcast {
				feed.tracked.note(t, k)
			}
		}
	}
}

// readsView reports whether reads of a database come from the member's view. That may lag behind the
// feed, so that an old value is read after its invalidation.
func (cs *connState) readsView(db int) bool {
	def, ok := engine.Router(cs.commands.grid).State().Space(databaseName(db))
	return ok && (def.Mode == space.Eventual || def.Mode == space.Replicated && cs.readOnly)
}

// invalidateReads is called after a command has blocked. Pushes were written meanwhile, so the
// invalidation of its keys may have overtaken its reply.
func (cs *connState) invalidateReads() {
	t, feed := cs.tracking, &cs.commands.feed
	feed.mu.Lock()
	defer feed.mu.Unlock()
	for _, k := range t.reading {
		t.send([]string{k.key})
	}
}
