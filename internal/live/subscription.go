package live

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// errSlow ends a watch whose queue has been full for too long.
var errSlow = errors.New("live: the subscriber does not keep up")

// markEvery is the interval between cursors on an idle subscription. They act as heartbeats.
const markEvery = 5 * time.Second

// subscription is one watch on a connection. Its goroutine reads from the grid and fills the queue,
// and the connection's writer drains it.
//
// A full queue applies backpressure: it blocks the goroutine, and with it the stream from the
// member. The backlog stays in the member's changelog, so it needs no extra memory. If the queue
// stays full for SocketLimits.Slow, it is dropped, the client receives a reset, and the watch
// restarts with a snapshot once there is credit.
//
// A subscription that listens to a broadcast has no goroutine; the broadcast fills its queue.
type subscription struct {
	c     *socket
	id    uint32
	space string
	topic topic // complete before there is a watcher
	// channels is set if the subscription is to channels instead of a space.
	channels *grid.SubscribeOptions

	// These are owned by the current goroutine, and pass to its successor.
	confirmed bool   // the watching frame has been queued
	leave     func() // leaves the topic; nil before the first goroutine

	// These are set for each goroutine before it starts, with the socket's mu, and are nil without one.
	cancel context.CancelFunc
	room   chan struct{} // capacity 1: the queue may have room, or credit arrived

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
		if s.channels != nil {
			s.fail(ctx, s.relayMessages(ctx))
			return
		}
		if s.leave == nil {
			s.leave = s.enter(ctx)
		}
		if listens := s.run(ctx, from); !listens {
			s.leave()
		}
	})
}

// stop ends the subscription. A listener first gets a goroutine, because leaving the topic may
// block. The caller holds the socket's mu.
func (s *subscription) stop() {
	s.stopListening(s.listening.to)
	s.cancel()
}

// enter fills in the remaining fields of the topic and registers the subscription with it.
func (s *subscription) enter(ctx context.Context) (leave func()) {
	def, err := s.c.server.grid.Describe(ctx, s.space)
	if err != nil {
		return func() {} // Watch reports the error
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
			// The cursor does not belong to the current space, which may have been dropped and
			// recreated.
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

// confirm sends the watching frame, once. It returns false if that closed the connection.
func (s *subscription) confirm(resumed bool) bool {
	if s.confirmed {
		return true
	}
	// Replies are sent before queued items, and nothing is queued yet.
	s.confirmed = s.c.answer(watchingFrame(s.id, resumed, s.credit())) == nil
	return s.confirmed
}

// credit returns how many more entries and events the client accepts.
func (s *subscription) credit() int {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.queue.credit
}

// watch runs follow with s.watcher set, so that the writer can read the watcher's position or
// switch the subscription to a broadcast. After such a switch it returns errListens.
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
		s.c.ended(s, s.c.server.errorFrame(s.id, err))
	}
}

// resetStream drops the queue, queues a reset with the reason, and blocks until the writer has
// taken it and the client has credit.
func (s *subscription) resetStream(ctx context.Context, reason string) error {
	s.c.mu.Lock()
	s.queue.drop()
	s.resets++
	s.c.mu.Unlock()
	s.c.server.config.CountReset(reason)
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

// follow encodes the watcher's events and queues them. It returns the error that ended the watch,
// or errSlow.
func (s *subscription) follow(ctx context.Context, w *grid.Watcher, snapshot bool) error {
	for e, err := range s.c.page.events(w.Events(ctx)) {
		if err != nil {
			return err
		}
		// A watch from now is confirmed only once every partition has a position. Otherwise it
		// could miss a write made after the confirmation. Earlier events precede its "now" and are
		// skipped.
		if !s.confirmed && e.Kind != grid.SnapshotEnd && e.Kind != grid.Reset {
			continue
		}
		if !s.confirm(false) {
			<-ctx.Done()
			return ctx.Err()
		}
		it := item{kind: itemEvent}
		switch e.Kind {
		case grid.Snapshot, grid.SnapshotElement:
			it.kind = itemEntry
			it.body, err = AppendSnapshotEntry(nil, &e)
		case grid.SnapshotEnd:
			it = item{kind: itemCursor, body: s.c.page.seal([]byte(w.Cursor()))}
			if snapshot {
				it = item{kind: itemFrame, body: snapshotEndFrame(s.id, it.body)}
			}
			snapshot = false
		case grid.Reset:
			it = item{kind: itemFrame, body: resetFrame(s.id, e.Cause, int(e.Partition))}
			snapshot = true
			s.c.server.config.CountReset(e.Cause)
		case grid.Mark:
			s.noteProgress(&e)
			continue
		default:
			it.body, err = AppendEvent(nil, &e, s.topic.before)
			it.more = e.More
		}
		if err == nil {
			err = s.push(ctx, it, &e)
		}
		// A busy subscription queues a cursor periodically. For an idle one, the writer calls mark.
		if err == nil && it.kind == itemEvent && !it.more && s.cursorDue() {
			if cursor := w.Cursor(); cursor != "" {
				err = s.push(ctx, item{kind: itemCursor, body: s.c.page.seal([]byte(cursor))}, nil)
			}
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// cursorDue reports whether a cursor should follow the last queued event. If so, it assumes that
// the caller queues one.
func (s *subscription) cursorDue() bool {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.cursorDueLocked()
}

func (s *subscription) cursorDueLocked() bool {
	due := s.moved.Sub(s.marked) >= s.c.server.limits.CursorEvery
	if due {
		s.marked = s.moved
	}
	return due
}

// push queues an item and settles its event, if any. Both happen under one lock, so the cursor that
// mark reads covers everything that was sent. While the queue is full, push blocks; it returns
// errSlow once the queue has not moved for SocketLimits.Slow.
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
		left := s.c.server.limits.Slow - now.Sub(s.moved)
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

// noteProgress records that the watch has advanced to the position of the mark event of.
func (s *subscription) noteProgress(of *grid.Event) {
	s.c.mu.Lock()
	if s.passed(); s.watcher != nil {
		s.watcher.Settle(of)
	}
	s.c.mu.Unlock()
	s.c.wakeWriter()
}

// passed makes the next cursor due sooner, because the watch has passed over changes. A page is not told when
// others make changes. The caller holds the socket's mu.
func (s *subscription) passed() { s.open = s.open || s.c.page == nil }

// mark returns a cursor frame for an idle subscription if one is due, and the time of the next one.
// The watcher settles exactly what is queued, so with an empty queue the settled position is what
// has been sent. The caller holds the socket's mu.
func (s *subscription) mark(now time.Time) (frame []byte, next time.Time) {
	if s.watcher == nil && s.listening.to == nil || len(s.queue.items) > 0 {
		return nil, time.Time{}
	}
	every := max(markEvery, s.c.server.limits.CursorEvery)
	if s.open {
		every = s.c.server.limits.CursorEvery
	}
	if next = s.marked.Add(every); next.After(now) {
		return nil, next
	}
	if !s.open {
		s.queue.drop() // frees the empty queue's memory
	}
	s.marked, s.open = now, false
	cursor := s.settled()
	if len(cursor) == 0 {
		return nil, now.Add(every) // the snapshot is under way
	}
	return markFrame(s.id, s.c.page.seal(cursor)), now.Add(markEvery)
}
