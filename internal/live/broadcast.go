package live

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// batchesPerQueue is how many broadcast batches fit into a subscription's queue.
	batchesPerQueue = 16
	// throttlePerListener is the pause after a batch, per listener, while most listeners are
	// behind. It is about the time needed to write a batch to one listener.
	throttlePerListener = 50 * time.Microsecond
)

// broadcast fans one watch out to all subscriptions of a topic that keep up. It reads and encodes
// each change once, and delivers the items to its listeners in batches.
//
// Every subscription starts with its own watch. Once that watch is at the same position as the
// broadcast's, the subscription drops it and becomes a listener. A listener whose queue has no room
// for a batch is detached, and resumes from its cursor with its own watch. All listeners are
// detached if the broadcast's watch fails or is reset. A broadcast therefore never handles
// snapshots, resets or slow clients.
type broadcast struct {
	topic  topic
	page   *page // of any listener, since all have the same selection; nil on the HTTP port
	limits *SocketLimits
	stop   context.CancelFunc
	done   chan struct{} // closed when it has no goroutine and no listener any more
	more   chan struct{} // capacity 1: the next batch is due earlier
	room   chan struct{} // capacity 1: a batch was taken

	mu struct {
		sync.Mutex               // taken after a socket's
		watcher    *grid.Watcher // nil at first and at the end
		listeners  map[*subscription]struct{}
		next       queue     // the next batch
		first      uint64    // number of items in all earlier batches
		passed     time.Time // when the watch first advanced without an event; zero if it has not
		joinedAt   []byte    // cursor of the latest joiner, shared by listeners that join there
	}
}

// broadcastBatch is the unit of delivery to listeners: whole commands, and the cursor after them.
type broadcastBatch struct {
	first  uint64 // number of the first item
	items  []item
	bytes  int
	since  time.Time // when the first item arrived
	cursor []byte
	sealed []byte // the cursor as listeners send it
}

func startBroadcast(ctx context.Context, t topic, p *page, limits *SocketLimits, watch func(context.Context) (*grid.Watcher, error)) *broadcast {
	b := &broadcast{topic: t, page: p, limits: limits, done: make(chan struct{}), more: make(chan struct{}, 1), room: make(chan struct{}, 1)}
	b.mu.listeners = map[*subscription]struct{}{}
	b.mu.next = queue{maxEvents: limits.QueueEvents / batchesPerQueue, maxBytes: limits.QueueBytes / batchesPerQueue}
	ctx, b.stop = context.WithCancel(ctx)
	go func() {
		defer close(b.done)
		var wg sync.WaitGroup
		wg.Go(func() {
			defer b.stop()
			if w, err := watch(ctx); err == nil { // otherwise the subscriptions keep their own watches
				b.collect(ctx, w)
			}
		})
		for b.await(ctx) {
			b.send(ctx)
		}
		wg.Wait()
		b.detachAll()
	}()
	return b
}

func (b *broadcast) finished() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// collect encodes the watcher's changes as items. It returns on an error or a reset.
func (b *broadcast) collect(ctx context.Context, w *grid.Watcher) {
	b.mu.Lock()
	b.mu.watcher = w
	b.mu.Unlock()
	for e, err := range b.page.events(w.Events(ctx)) {
		switch {
		case err != nil, e.Kind == grid.Reset:
			return
		case e.Kind == grid.Mark, e.Kind == grid.SnapshotEnd:
			b.noteProgress(&e)
			continue
		}
		body, err := AppendEvent(nil, &e, b.topic.before)
		if err != nil {
			return
		}
		for !b.add(item{kind: itemEvent, body: body, more: e.More}, &e) {
			select {
			case <-b.room:
			case <-ctx.Done():
				return
			}
		}
	}
}

// add appends an item to the next batch, and returns false if that is full. The event is settled
// under the same lock, so the watcher's settled position is always just after the batch's last
// whole command.
func (b *broadcast) add(it item, of *grid.Event) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := &b.mu.next
	if !next.fits(&it) {
		next.since = time.Time{}
		notify(b.more)
		return false
	}
	if next.sealed == 0 {
		notify(b.more)
	}
	if next.push(it, time.Now()); !it.more {
		b.mu.watcher.Settle(of)
	}
	return true
}

// noteProgress records that the watch has advanced without an event.
func (b *broadcast) noteProgress(of *grid.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.watcher.Settle(of); b.mu.passed.IsZero() {
		b.mu.passed = time.Now()
		notify(b.more)
	}
}

// await blocks until a batch is due. It returns false if ctx ends first.
func (b *broadcast) await(ctx context.Context) bool {
	for ctx.Err() == nil {
		var due <-chan time.Time
		if at, some := b.due(); some {
			if !time.Now().Before(at) {
				return true
			}
			due = time.After(time.Until(at))
		}
		select {
		case <-due:
		case <-b.more:
		case <-ctx.Done():
		}
	}
	return false
}

// due returns when to send the next batch. The batching delay is applied here, and not again in
// each listener's queue.
func (b *broadcast) due() (at time.Time, some bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.next.sealed > 0 {
		return b.mu.next.since.Add(b.topic.batch), true
	}
	return b.mu.passed.Add(b.limits.CursorEvery), !b.mu.passed.IsZero()
}

// send delivers the next batch to all listeners without waiting for any of them. It throttles the
// broadcast if most are behind; otherwise a burst would detach them all, each to its own watch.
func (b *broadcast) send(ctx context.Context) {
	r, listeners := b.take()
	r.sealed = b.page.seal(r.cursor)
	behind := 0
	for _, s := range listeners {
		if s.deliver(b, &r) {
			behind++
		}
	}
	if 2*behind > len(listeners) {
		backoff.Pause(ctx, time.Duration(len(listeners))*throttlePerListener)
	}
}

// take removes the next batch and returns it with the current listeners.
func (b *broadcast) take() (broadcastBatch, []*subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := &b.mu.next
	r := broadcastBatch{first: b.mu.first, items: slices.Clone(next.items[:next.sealed]), bytes: next.bytes, since: next.since, cursor: []byte(b.mu.watcher.Settled())}
	next.remove(len(r.items), time.Now())
	r.bytes -= next.bytes
	b.mu.first, b.mu.passed = r.first+uint64(len(r.items)), time.Time{}
	notify(b.room)
	return r, slices.Collect(maps.Keys(b.mu.listeners))
}

// detachAll detaches all listeners, which resume with their own watches.
func (b *broadcast) detachAll() {
	b.mu.Lock()
	listeners := slices.Collect(maps.Keys(b.mu.listeners))
	b.mu.watcher = nil
	b.mu.Unlock()
	for _, s := range listeners {
		s.c.mu.Lock()
		s.stopListening(b)
		s.c.mu.Unlock()
	}
}

// join adds a subscription as a listener if its watcher is at the broadcast's position, and returns
// its listener state. The caller holds the socket's mu.
func (b *broadcast) join(s *subscription) (_ listenerState, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.watcher == nil || !s.watcher.Abreast(b.mu.watcher) {
		return listenerState{}, false
	}
	b.mu.listeners[s] = struct{}{}
	if at := s.watcher.Settled(); string(at) != string(b.mu.joinedAt) {
		b.mu.joinedAt = []byte(at)
	}
	return listenerState{to: b, next: b.mu.first + uint64(b.mu.next.sealed), at: b.mu.joinedAt}, true
}

func (b *broadcast) leave(s *subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.mu.listeners, s)
}
