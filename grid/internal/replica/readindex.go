package replica

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Follower reads: raft's ReadIndex, as in section 6.4 of Ongaro, Consensus: Bridging Theory and
// Practice. A replica asks its leader how far the log has been applied, waits until it has applied
// as much, and then reads its own state.
//
// It takes one round trip, because the two replicas are a quorum of up to three voters. The request
// proves that its sender was at the leader's term after the read began, so the leader needs no
// quorum check of its own. A replica that leads asks one voter for its term instead. All groups and
// readers of a member share one request to each peer.
//
// The leader's own reads take whatever it has applied, and do not wait for the commit index. So a
// follower must be neither behind nor ahead of them: see Group.readIndex and
// raftTransport.limitCommit.

// usualReadGroups is how many groups a call of ReadIndex can have before it allocates.
const usualReadGroups = 8

// ReadIndex blocks until this member's replicas of groups have applied every command that was
// acknowledged or read before the call. Reads of their state are then linearizable, on leaders and
// followers alike. notes[i] is set to the ReadIndexNote of the leader of groups[i], which the caller
// must not modify. The other members must run release 0.5.0 or later.
//
// It returns false if a group has more than three voters or only one, if this replica is not one of
// them, if it has no leader or lags, or if ctx ends. The caller must then read from the leader. After
// a failure, calls for that group return false immediately for a while.
func (t *Transport) ReadIndex(ctx context.Context, groups []*Group, notes [][]byte) bool {
	peers, places := make([]*readIndexBatcher, 0, usualReadGroups), make([]*readIndexItem, 0, usualReadGroups)
	for _, g := range groups {
		peer := g.readPeer()
		if peer == nil {
			return false
		}
		peers = append(peers, peer)
	}
	for i, g := range groups {
		item := peers[i].join(g)
		if item == nil {
			return false
		}
		places = append(places, item)
	}
	for i, item := range places {
		select {
		case <-item.done:
		case <-ctx.Done():
			return false
		}
		if !item.ok {
			return false
		}
		notes[i] = item.note
	}
	return true
}

// readIndexItem is one group's part of a request, and its result.
type readIndexItem struct {
	group *Group
	done  chan struct{} // closed after ok and note are set
	ok    bool
	note  []byte
}

// readIndexBatcher batches the ReadIndex requests to one peer. One request is in flight at a time,
// and readers that arrive meanwhile share the next one, which is sent after all of them have arrived.
type readIndexBatcher struct {
	link      *peerLink
	roundTrip movingAverage

	mu struct {
		sync.Mutex
		running bool
		next    []*readIndexItem // at most one for each group
	}
}

// join adds a group to the next request. It returns nil if the transport is closed.
func (b *readIndexBatcher) join(g *Group) *readIndexItem {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.mu.next, func(item *readIndexItem) bool { return item.group == g }); i >= 0 {
		return b.mu.next[i]
	}
	if b.mu.running = b.mu.running || b.link.t.start(b.run); !b.mu.running {
		return nil
	}
	item := &readIndexItem{group: g, done: make(chan struct{})}
	b.mu.next = append(b.mu.next, item)
	return item
}

// run sends requests back to back while readers are waiting.
func (b *readIndexBatcher) run() {
	for {
		b.mu.Lock()
		items := b.mu.next
		b.mu.next, b.mu.running = nil, len(items) > 0
		b.mu.Unlock()
		if len(items) == 0 {
			return
		}
		b.send(items)
	}
}

// send makes one request, and completes its items or hands them to goroutines that will.
func (b *readIndexBatcher) send(items []*readIndexItem) {
	queries, asked := make([]readIndexQuery, 0, len(items)), items[:0]
	for _, item := range items {
		if q, ok := item.group.readQuery(b); ok {
			queries, asked = append(queries, q), append(asked, item)
		} else {
			close(item.done)
		}
	}
	if len(asked) == 0 {
		return
	}
	began, timeout := time.Now(), readIndexTimeout(b.roundTrip.get())
	answers, err := b.link.readIndex(timeout, queries)
	took := time.Since(began)
	if err != nil {
		b.roundTrip.add(timeout) // a peer that refuses connections must not seem to be the nearest
	} else {
		b.roundTrip.add(took)
	}
	for i, item := range asked {
		switch g, q := item.group, &queries[i]; {
		case err != nil || !answers[i].ok:
			item.fail(took)
		case !q.follower:
			if note, ok := g.leadsWith(nil, q.target, q.term); ok {
				item.succeed(note)
			} else {
				item.fail(took)
			}
		case g.Applied() >= answers[i].index:
			g.reads.lag.add(0)
			item.succeed(answers[i].note)
		case !b.link.t.start(func() { b.catchUp(item, q, &answers[i]) }):
			item.fail(0)
		}
	}
}

// catchUp completes an item once its replica has applied the leader's index.
func (b *readIndexBatcher) catchUp(item *readIndexItem, q *readIndexQuery, a *readIndexAnswer) {
	g, began := item.group, time.Now()
	ctx, cancel := context.WithTimeout(b.link.t.ctx, readIndexTimeout(b.roundTrip.get()))
	defer cancel()
	if err := g.commitThrough(ctx, q.target, logPosition{q.term, a.index}); err != nil {
		item.fail(time.Since(began))
		return
	}
	item.succeed(a.note)
	if g.reads.lag.add(time.Since(began)); lagsTooMuch(g.reads.lag.get(), b.roundTrip.get()) {
		g.pauseReads(maxReadPause)
	}
}

func (item *readIndexItem) succeed(note []byte) {
	item.ok, item.note = true, note
	close(item.done)
}

// fail sends the item's readers to the leader, after they have waited in vain for lost.
func (item *readIndexItem) fail(lost time.Duration) {
	item.group.pauseReads(readPause(lost))
	close(item.done)
}
