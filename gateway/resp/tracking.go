package resp

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// maxTrackedBytes limits the keys that a port tracks, each counted once for every client that has
	// read it. Beyond it, all caches are invalidated.
	maxTrackedBytes = 128 << 20
	// trackedKeyOverhead is the memory that a tracked or queued key needs beside its bytes.
	trackedKeyOverhead = 128
	// invalidationChannel carries redirected invalidations in RESP2.
	invalidationChannel = "__redis__:invalidate"
)

// trackedKey is a key of one database.
type trackedKey struct {
	db  int
	key string
}

// trackingTable says which clients to tell when a key changes. The keyFeed's lock guards it.
//
// A key is entered before it is read, and leaves with its next change. An invalidation is written behind
// the replies of the commands that have begun (see pushQueue). So whichever value a read returns, either
// the key is still in the table, or its invalidation follows the reply.
type trackingTable struct {
	clients    map[*trackingClient]struct{}
	broadcasts []*trackingClient // those in BCAST mode
	readers    map[trackedKey][]*trackingClient
	bytes      int
}

// trackingOptions are the options of CLIENT TRACKING ON.
type trackingOptions struct {
	broadcast, optIn, optOut, noLoop bool
	redirect                         *Session // nil: the connection itself
	prefixes                         []string
}

// trackingClient is a connection with tracking on. Its goroutine changes the options, under the table's
// lock, and may read them without.
type trackingClient struct {
	trackingOptions
	session *Session
	who     *access.Who
	origin  uint64      // marks the client's own writes, for NOLOOP
	broken  atomic.Bool // the target of its redirection is gone

	// Guarded by the table's lock.
	keys    map[trackedKey]struct{}
	changed []string // in BCAST mode, the keys of the next invalidation

	// Owned by the connection's goroutine. CLIENT CACHING sets markNext, which becomes marked for one
	// command or transaction. reading has the keys of the running command.
	marked, markNext bool
	reading          []trackedKey
	attempts         int // of the running command, on an overlay
}

func (t *trackingTable) add(c *trackingClient) {
	if t.clients == nil {
		t.clients, t.readers = map[*trackingClient]struct{}{}, map[trackedKey][]*trackingClient{}
	}
	if t.clients[c], c.keys = struct{}{}, map[trackedKey]struct{}{}; c.broadcast {
		t.broadcasts = append(t.broadcasts, c)
	}
}

func (t *trackingTable) remove(c *trackingClient) {
	for k := range c.keys {
		t.forget(c, k)
	}
	delete(t.clients, c)
	t.broadcasts = slices.DeleteFunc(t.broadcasts, func(other *trackingClient) bool { return other == c })
}

// note enters a key that c is about to read.
func (t *trackingTable) note(c *trackingClient, k trackedKey) {
	if _, has := c.keys[k]; has {
		return
	}
	if t.bytes >= maxTrackedBytes {
		t.invalidateAll()
	}
	c.keys[k], t.readers[k] = struct{}{}, append(t.readers[k], c)
	t.bytes += len(k.key) + trackedKeyOverhead
}

func (t *trackingTable) forget(c *trackingClient, k trackedKey) {
	t.forgetReaders(k, func(other *trackingClient) bool { return other == c })
}

// forgetReaders takes a key from the chosen clients in one pass, because thousands may have read it.
func (t *trackingTable) forgetReaders(k trackedKey, chosen func(*trackingClient) bool) {
	kept := slices.DeleteFunc(t.readers[k], func(c *trackingClient) bool {
		if !chosen(c) {
			return false
		}
		delete(c.keys, k)
		t.bytes -= len(k.key) + trackedKeyOverhead
		return true
	})
	if len(kept) == 0 {
		delete(t.readers, k)
	} else {
		t.readers[k] = kept
	}
}

// invalidate tells c about a key, if it tracks it.
func (t *trackingTable) invalidate(c *trackingClient, k trackedKey) {
	if _, has := c.keys[k]; has {
		t.forget(c, k)
		c.send([]string{k.key})
	}
}

// changed tells the clients about a change. A NOLOOP client keeps tracking a key that it has written
// itself, because it may have read the new value already.
func (t *trackingTable) changed(db int, change *space.Change) {
	if len(t.clients) == 0 || change.Op.OfElements() || change.Cause == space.Replaced { // the entry's own change follows
		return
	}
	k, origin := trackedKey{db, string(change.Key)}, change.Label().Origin
	t.forgetReaders(k, func(c *trackingClient) bool {
		told := !c.noLoop || c.origin != origin
		if told {
			c.send([]string{k.key})
		}
		return told
	})
	for _, c := range t.broadcasts {
		switch {
		case c.noLoop && c.origin == origin, len(c.changed) > 0 && c.changed[len(c.changed)-1] == k.key:
		case !slices.ContainsFunc(c.prefixes, func(prefix string) bool { return strings.HasPrefix(k.key, prefix) }):
		case c.who.May(access.Need{Right: access.Read, Name: databaseName(db), Key: change.Key}) == nil:
			c.changed = append(c.changed, k.key)
		}
	}
}

// flushBroadcasts sends the keys that changed has collected.
func (t *trackingTable) flushBroadcasts() {
	for _, c := range t.broadcasts {
		if len(c.changed) > 0 {
			c.send(c.changed)
			c.changed = nil
		}
	}
}

// invalidateAll tells every client that may have cached something to drop it all.
func (t *trackingTable) invalidateAll() {
	for c := range t.clients {
		if c.broadcast || len(c.keys) > 0 {
			c.keys = map[trackedKey]struct{}{}
			c.send(nil)
		}
	}
	t.readers, t.bytes = map[trackedKey][]*trackingClient{}, 0
}

// send queues an invalidation of some keys, or of all if keys is nil.
func (c *trackingClient) send(keys []string) {
	to := c.session
	if c.redirect != nil {
		to = c.redirect
	}
	if to != c.session && to.pushes.isClosed() {
		c.reportBroken(to.ID())
		return
	}
	size := trackedKeyOverhead
	for _, key := range keys {
		size += len(key) + argOverhead
	}
	redirected := c.redirect != nil
	to.pushes.add(push{size, func(w *Writer) {
		switch {
		case w.Proto() == 3:
			w.Push(2)
			w.BulkString("invalidate")
		case redirected && to.Client().topics != topicCounts{}:
			w.Push(3)
			w.BulkString("message")
			w.BulkString(invalidationChannel)
		default:
			return // as in Redis: the client could not tell it from a reply
		}
		writeInvalidated(w, keys)
	}})
}

func writeInvalidated(w *Writer, keys []string) {
	if keys == nil {
		w.Null()
		return
	}
	w.Array(len(keys))
	for _, key := range keys {
		w.BulkString(key)
	}
}

func (c *trackingClient) reportBroken(target uint64) {
	c.broken.Store(true)
	c.session.pushes.add(push{trackedKeyOverhead, func(w *Writer) {
		if w.Proto() == 3 {
			w.Push(2)
			w.BulkString("tracking-redir-broken")
			w.Int(int64(target))
		}
	}})
}
