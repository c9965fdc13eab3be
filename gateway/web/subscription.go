package web

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/access"
)

// errSlow ends a watch whose subscriber has not taken anything for too long.
var errSlow = errors.New("web: the subscriber does not keep up")

// markEvery is the time between two cursors of a subscription in which nothing
// happens. They tell the client that the stream is alive.
const markEvery = 5 * time.Second

// subscription is one watch of a connection. Its goroutine follows the grid and
// fills the queue, the connection's writer empties it. A full queue makes the
// goroutine wait, and with it the stream from the member, whose memory is the
// changelog that it keeps anyway: nothing piles up. A queue that stays full for
// Limits.Slow is dropped, the client told, and the watch begins again with a
// snapshot once there is credit. Among many of one topic, there is no goroutine
// while a broadcast fills the queue.
type subscription struct {
	c     *socket
	id    uint32
	space string
	topic topic // complete before there is a watcher

	// These belong to the goroutine, and then to the next.
	confirmed bool   // the client has its answer
	leave     func() // the topic; nil before the first goroutine

	// These are set for each goroutine before it starts, with the socket's mu, and are nil without one.
	cancel context.CancelFunc
	room   chan struct{} // one token: the queue may have room, or credit came

	// The rest is guarded by the socket's mu.
	from    grid.WatchOptions // where the last goroutine began
	queue   queue
	moved   time.Time // when the queue was last pushed to or popped from
	sent    uint64    // messages
	resets  uint64
	watcher *grid.Watcher // nil while there is none
	// unwatch ends the watch of watcher.
	unwatch   context.CancelFunc
	listening listenerState
	marked    time.Time // when a cursor was last asked for
	open      bool      // events were sent, or passed over, since then
	acked     time.Time // when the client last acknowledged
}

// start gives the subscription a goroutine. The caller holds the socket's mu.
func (s *subscription) start() {
	ctx, cancel := context.WithCancel(access.With(s.c.server.ctx, s.c.who))
	s.cancel, s.room = cancel, make(chan struct{}, 1)
	from := s.from
	s.c.subs.Go(func() {
		defer cancel()
		if s.leave == nil {
			s.leave = s.enter(ctx)
		}
		if listens := s.run(ctx, from); !listens {
			s.leave()
		}
	})
}

// stop ends the subscription. One that listens gets a goroutine for that, since leaving the topic
// may wait. The caller holds the socket's mu.
func (s *subscription) stop() {
	s.stopListening(s.listening.to)
	s.cancel()
}

// enter completes the topic, and counts the subscription among those to it.
func (s *subscription) enter(ctx context.Context) (leave func()) {
	def, err := s.c.server.grid.Describe(ctx, s.space)
	if err != nil {
		return func() {} // Watch says why
	}
	s.topic.space, s.topic.pass = def.ID, s.c.who.Pass()
	return s.c.server.topics.enter(s.topic)
}

// run follows the space until ctx ends, the watch fails for good, or the subscription listens.
func (s *subscription) run(ctx context.Context, opts grid.WatchOptions) (listens bool) {
	for ctx.Err() == nil {
		w, err := s.c.server.grid.Watch(ctx, s.space, opts)
		reason := ""
		if opts.From != "" && errors.Is(err, grid.ErrInvalid) {
			// Not of this space as it is now: dropped and created again, say.
			reason = "changed"
		} else if err != nil {
			s.fail(ctx, err)
			return false
		}
		if !opts.Now && !s.confirm(opts.From != "" && reason == "") { // one from now: see follow
			return false
		}
		if reason == "" {
			if err = s.watch(ctx, w, opts.From == "" && !opts.Now); errors.Is(err, errListens) {
				if opts.From, listens = s.listen(ctx); listens {
					return true
				}
				opts.Now = false
				continue
			}
			if !errors.Is(err, errSlow) {
				s.fail(ctx, err)
				return false
			}
			reason = "slow"
		}
		if s.resetStream(ctx, reason) != nil {
			return false
		}
		opts.From, opts.Now = "", false
	}
	return false
}

// confirm tells the client, once, that the watch has begun; false if that has ended the connection.
func (s *subscription) confirm(resumed bool) bool {
	if s.confirmed {
		return true
	}
	// Answers go before what is queued, and nothing is queued yet.
	s.confirmed = s.c.answer(watchingFrame(s.id, resumed, s.credit())) == nil
	return s.confirmed
}

// credit returns how many entries and events the client still takes.
func (s *subscription) credit() int {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.queue.credit
}

// watch is follow while the writer may ask the watcher where it stands, and may end it with
// errListens.
func (s *subscription) watch(ctx context.Context, w *grid.Watcher, snapshot bool) error {
	ctx, unwatch := context.WithCancel(ctx)
	defer unwatch()
	s.c.mu.Lock()
	s.watcher, s.unwatch, s.marked = w, unwatch, time.Now()
	s.c.mu.Unlock()
	err := s.follow(ctx, w, snapshot)
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if s.watcher == nil {
		return errListens
	}
	s.watcher = nil
	return err
}

// fail reports why the subscription has ended, unless it was ended on purpose.
func (s *subscription) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		s.c.ended(s, newErrorFrame(s.id, problemOf(err)))
	}
}

// resetStream drops what waits, says why, and returns when the client has credit.
func (s *subscription) resetStream(ctx context.Context, reason string) error {
	s.c.mu.Lock()
	s.queue.drop()
	s.resets++
	s.c.mu.Unlock()
	s.c.server.metrics.resets.WithLabelValues(reason).Inc()
	if err := s.push(ctx, item{kind: itemFrame, body: resetFrame(s.id, reason, -1)}, nil); err != nil {
		return err
	}
	for {
		s.c.mu.Lock()
		ready := s.queue.credit > 0 && s.queue.sealed == 0
		s.c.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-s.room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// follow turns what the watcher sees into items. It returns what ended the watch,
// or errSlow.
func (s *subscription) follow(ctx context.Context, w *grid.Watcher, snapshot bool) error {
	for e, err := range w.Events(ctx) {
		if err != nil {
			return err
		}
		// A watch from now is confirmed when every partition has its position: a write that follows
		// the answer could be missed otherwise. What comes before that is before its "now".
		if !s.confirmed && e.Kind != grid.SnapshotEnd && e.Kind != grid.Reset {
			continue
		}
		if !s.confirm(false) {
			<-ctx.Done()
			return ctx.Err()
		}
		it := item{kind: itemEvent}
		switch e.Kind {
		case grid.Snapshot:
			it.kind = itemEntry
			it.body, err = appendSnapshotEntry(nil, &e)
		case grid.SnapshotEnd:
			it = item{kind: itemCursor, body: []byte(w.Cursor())}
			if snapshot {
				it = item{kind: itemFrame, body: snapshotEndFrame(s.id, w.Cursor())}
			}
			snapshot = false
		case grid.Reset:
			it = item{kind: itemFrame, body: resetFrame(s.id, e.Cause, int(e.Partition))}
			snapshot = true
			s.c.server.metrics.resets.WithLabelValues(e.Cause).Inc()
		case grid.Mark:
			s.noteProgress(&e)
			continue
		default:
			it.body, err = appendEvent(nil, &e, s.topic.before)
			it.more = e.More
		}
		if err == nil {
			err = s.push(ctx, it, &e)
		}
		// A busy subscription says where it is now and then; one that rests is
		// asked by the writer.
		if err == nil && it.kind == itemEvent && !it.more && s.cursorDue() {
			if cursor := w.Cursor(); cursor != "" {
				err = s.push(ctx, item{kind: itemCursor, body: []byte(cursor)}, nil)
			}
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// cursorDue reports whether it is time for a cursor behind the event that was queued last, and
// takes it that there will be one.
func (s *subscription) cursorDue() bool {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.cursorDueLocked()
}

func (s *subscription) cursorDueLocked() bool {
	due := s.moved.Sub(s.marked) >= s.c.server.limits.Sockets.CursorEvery
	if due {
		s.marked = s.moved
	}
	return due
}

// push queues an item, and settles the event that it was made of, if any. Both happen
// under one lock, so that the cursor which mark asks for is behind all that was sent. It
// waits while the queue is full, but not for long.
func (s *subscription) push(ctx context.Context, it item, of *grid.Event) error {
	var slowTimer *time.Timer // made by the first wait
	defer func() {
		if slowTimer != nil {
			slowTimer.Stop()
		}
	}()
	for {
		now := time.Now()
		s.c.mu.Lock()
		if ctx.Err() != nil { // a broadcast may be filling the queue by now
			s.c.mu.Unlock()
			return ctx.Err()
		}
		fits := s.queue.fits(&it)
		// Otherwise the writer knows when the queue is due, and this item does not change that.
		news := s.queue.sealed == 0 || s.queue.bytes+len(it.body) >= bulkBytes
		if fits {
			s.queue.push(it, now)
			s.moved = now
			if of != nil && !it.more {
				s.watcher.Settle(of)
			}
		}
		left := s.c.server.limits.Sockets.Slow - now.Sub(s.moved)
		s.c.mu.Unlock()
		if fits {
			if news {
				s.c.wakeWriter()
			}
			return nil
		}
		if left <= 0 {
			return errSlow
		}
		if slowTimer == nil {
			slowTimer = time.NewTimer(left)
		} else {
			slowTimer.Reset(left)
		}
		select {
		case <-s.room:
		case <-slowTimer.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// noteProgress notes that the watch has moved on without an event, to where of is.
func (s *subscription) noteProgress(of *grid.Event) {
	s.c.mu.Lock()
	if s.open = true; s.watcher != nil {
		s.watcher.Settle(of)
	}
	s.c.mu.Unlock()
	s.c.wakeWriter()
}

// mark returns the cursor of a subscription that rests, if it is time for one,
// or when it will be. What the watcher has settled is what was queued, so with an
// empty queue it has been sent, and nothing else has. The caller holds the socket's mu.
func (s *subscription) mark(now time.Time) (frame []byte, next time.Time) {
	if s.watcher == nil && s.listening.to == nil || len(s.queue.items) > 0 {
		return nil, time.Time{}
	}
	every := max(markEvery, s.c.server.limits.Sockets.CursorEvery)
	if s.open {
		every = s.c.server.limits.Sockets.CursorEvery
	}
	if next = s.marked.Add(every); next.After(now) {
		return nil, next
	}
	if !s.open {
		s.queue.drop() // of an empty one the memory
	}
	s.marked, s.open = now, false
	cursor := s.settled()
	if len(cursor) == 0 {
		return nil, now.Add(every) // the snapshot is under way
	}
	return markFrame(s.id, cursor), now.Add(markEvery)
}
