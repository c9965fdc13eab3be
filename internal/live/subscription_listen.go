package live

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// errListens ends the watch of a subscription that has switched to a broadcast.
var errListens = errors.New("live: the subscription listens to a broadcast")

// listenerState is a subscription's position in a broadcast. The socket's mu guards it.
type listenerState struct {
	to   *broadcast // nil if not listening
	next uint64     // number of the next item to deliver
	at   []byte     // the cursor after the queued items; shared with other listeners
}

// tryListening replaces the subscription's own watch with a broadcast, if it can join one. The
// writer calls it, holding the socket's mu, once everything has been sent.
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
		s.queue.drop() // frees the empty queue's memory
	}
}

// listen reports whether the subscription continues as a listener, without its goroutine. If not,
// either ctx has ended or the broadcast has already detached it at the returned cursor.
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

// stopListening detaches the subscription from b, if it listens to b, and makes sure that it has a
// goroutine. The caller holds the socket's mu.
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

// deliver queues the items of a batch that the subscription does not have yet, and reports whether
// the queue is more than a quarter full. It never waits for room: if the batch does not fit, the
// subscription is detached.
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
		s.passed()
	} else {
		q.pushAll(items, r.since)
		if s.moved = time.Now(); s.cursorDueLocked() {
			q.push(item{kind: itemCursor, body: r.sealed}, s.moved)
		}
	}
	s.c.wakeWriter()
	return 4*len(q.items) > q.maxEvents || 4*q.bytes > q.maxBytes
}

// settled returns the cursor after the queued items, or an empty one if there is none yet. The
// caller holds the socket's mu.
func (s *subscription) settled() []byte {
	if s.listening.to != nil {
		return s.listening.at
	}
	return []byte(s.watcher.Settled())
}
