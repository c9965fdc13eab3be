package web

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// errListens ends the watch of a subscription that has come to listen to a broadcast.
var errListens = errors.New("web: the subscription listens to a broadcast")

// listening is a subscription's part in a broadcast. The socket's mu guards it.
type listening struct {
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
	if next, ok := b.join(s); ok {
		s.listening, s.watcher = listening{to: b, next: next, at: []byte(s.watcher.Settled())}, nil
		s.unwatch()
	}
}

// listen returns where the subscription stands when its broadcast has left it behind, or ctx has ended.
func (s *subscription) listen(ctx context.Context) grid.Cursor {
	for {
		s.c.mu.Lock()
		if ctx.Err() != nil {
			s.stopListening(s.listening.to)
		}
		now := s.listening
		s.c.mu.Unlock()
		if now.to == nil {
			return grid.Cursor(now.at)
		}
		select {
		case <-s.left:
		case <-ctx.Done():
		}
	}
}

// stopListening ends the subscription's part in b, if it has one. The caller holds the socket's mu.
func (s *subscription) stopListening(b *broadcast) {
	if b != nil && s.listening.to == b {
		b.leave(s)
		s.listening.to = nil
		poke(s.left)
	}
}

// hear queues what a round has for the subscription, and reports whether the queue is filling up.
// It never waits: without room the subscription is left behind.
func (s *subscription) hear(b *broadcast, r *round) (behind bool) {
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
