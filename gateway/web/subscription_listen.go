package web

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// errListens ends the watch of a subscription that has come to listen to a broadcast.
var errListens = errors.New("web: the subscription listens to a broadcast")

// listenerState is a subscription's part in a broadcast. The socket's mu guards it.
type listenerState struct {
	to   *broadcast // nil: it does not listen
	next uint64     // number of the first item that it has not had
	at   []byte     // the cursor behind what was queued; shared with other listeners
}

// tryListening gives up the subscription's own watch if a broadcast can go on for it. The writer
// calls it, with the socket's mu, when everything has been sent.
func (s *subscription) tryListening() {
	if s.watcher == nil || len(s.queue.items) > 0 {
		return
	}
	b := s.c.server.topics.broadcastFor(s)
	if b == nil {
		return
	}
	if part, ok := b.join(s); ok {
		s.listening, s.watcher = part, nil
		s.unwatch()
		s.queue.drop() // of an empty one the memory
	}
}

// listen reports whether the subscription goes on without its goroutine. If not, its broadcast has
// left it behind already, at a cursor, or ctx has ended.
func (s *subscription) listen(ctx context.Context) (at grid.Cursor, listens bool) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if ctx.Err() != nil {
		s.stopListening(s.listening.to)
	}
	if s.listening.to == nil {
		return grid.Cursor(s.listening.at), false
	}
	s.cancel, s.room, s.unwatch, s.from.From = nil, nil, nil, ""
	return "", true
}

// stopListening ends the subscription's part in b, if it has one; it then has a goroutine. The
// caller holds the socket's mu.
func (s *subscription) stopListening(b *broadcast) {
	if b == nil || s.listening.to != b {
		return
	}
	b.leave(s)
	if s.listening.to = nil; s.cancel == nil {
		s.from.From, s.from.Now = grid.Cursor(s.listening.at), false
		s.start()
	}
}

// deliver queues what a round has for the subscription, and reports whether the queue is filling up.
// It never waits: without room the subscription is left behind.
func (s *subscription) deliver(b *broadcast, r *broadcastBatch) (behind bool) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	l, q := &s.listening, &s.queue
	end := r.first + uint64(len(r.items))
	if l.to != b || l.next > end {
		return false
	}
	items := r.items[l.next-r.first:]
	if len(q.items) > 0 && (len(q.items)+len(items) > q.maxEvents || q.bytes+r.bytes > q.maxBytes) {
		s.stopListening(b)
		return false
	}
	l.next, l.at = end, r.cursor
	if len(items) == 0 {
		s.open = true
	} else {
		q.pushAll(items, r.since)
		if s.moved = time.Now(); s.cursorDueLocked() {
			q.push(item{kind: itemCursor, body: r.cursor}, s.moved)
		}
	}
	s.c.wakeWriter()
	return 4*len(q.items) > q.maxEvents || 4*q.bytes > q.maxBytes
}

// settled returns the cursor behind what was queued, if that can be said. The caller holds the
// socket's mu.
func (s *subscription) settled() []byte {
	if s.listening.to != nil {
		return s.listening.at
	}
	return []byte(s.watcher.Settled())
}
