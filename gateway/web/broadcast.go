package web

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

const (
	// batchesPerQueue is how many rounds of a broadcast fit into the queue of a subscription.
	batchesPerQueue = 16
	// throttlePerListener is how long a broadcast waits after a round, for each listener, while most of them
	// are behind: about what it takes to write a round to one.
	throttlePerListener = 50 * time.Microsecond
)

// broadcast is one watch for all subscriptions to a topic that keep up. It reads and encodes
// each change once, and hands the items to its listeners in rounds.
//
// Every subscription begins with a watch of its own. When that is abreast of the broadcast's, the
// subscription gives it up and listens. One whose queue has no room for a round is left behind
// with a cursor, and goes on from there by itself; so are all when the broadcast's watch fails or
// is reset. Therefore a broadcast knows nothing of snapshots, resets and slow clients.
type broadcast struct {
	topic  topic
	limits *SocketLimits
	stop   context.CancelFunc
	done   chan struct{} // closed when it has no goroutine and no listener any more
	more   chan struct{} // one token: the next round has become due sooner
	room   chan struct{} // one token: a round was taken

	mu struct {
		sync.Mutex               // taken after a socket's
		watcher    *grid.Watcher // nil at first and at the end
		listeners  map[*subscription]struct{}
		next       queue     // the next round
		first      uint64    // how many items were in rounds before
		passed     time.Time // since when the watch has moved on without an event; zero: it has not
		joinedAt   []byte    // the cursor of who has joined last; all who join there share it
	}
}

// broadcastBatch is what all listeners get at a time: whole commands, and the cursor behind them.
type broadcastBatch struct {
	first  uint64 // number of the first item
	items  []item
	bytes  int
	since  time.Time // when that came
	cursor []byte
}

func startBroadcast(ctx context.Context, t topic, limits *SocketLimits, watch func(context.Context) (*grid.Watcher, error)) *broadcast {
	b := &broadcast{topic: t, limits: limits, done: make(chan struct{}), more: make(chan struct{}, 1), room: make(chan struct{}, 1)}
	b.mu.listeners = map[*subscription]struct{}{}
	b.mu.next = queue{maxEvents: limits.QueueEvents / batchesPerQueue, maxBytes: limits.QueueBytes / batchesPerQueue}
	ctx, b.stop = context.WithCancel(ctx)
	go func() {
		defer close(b.done)
		var wg sync.WaitGroup
		wg.Go(func() {
			defer b.stop()
			if w, err := watch(ctx); err == nil { // else the subscriptions find out for themselves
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

// collect turns what the watcher sees into items, for as long as that is changes.
func (b *broadcast) collect(ctx context.Context, w *grid.Watcher) {
	b.mu.Lock()
	b.mu.watcher = w
	b.mu.Unlock()
	for e, err := range w.Events(ctx) {
		switch {
		case err != nil, e.Kind == grid.Reset:
			return
		case e.Kind == grid.Mark, e.Kind == grid.SnapshotEnd:
			b.noteProgress(&e)
			continue
		}
		body, err := appendEvent(nil, &e, b.topic.before)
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

// add puts an item into the next round, unless that is full. Its event is settled under the same
// lock, so that the watcher always stands behind the whole commands of the round.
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

// noteProgress notes that the watch has moved on without an event.
func (b *broadcast) noteProgress(of *grid.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.watcher.Settle(of); b.mu.passed.IsZero() {
		b.mu.passed = time.Now()
		notify(b.more)
	}
}

// await returns when a round is due; false if ctx has ended first.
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

// due returns when the next round is to be sent. Events wait for company here, and not again in
// each queue.
func (b *broadcast) due() (at time.Time, some bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.next.sealed > 0 {
		return b.mu.next.since.Add(b.topic.batch), true
	}
	return b.mu.passed.Add(b.limits.CursorEvery), !b.mu.passed.IsZero()
}

// send hands the next round to all who listen. It waits for none of them, but slows down if most
// are behind: else a burst would send them all off to watches of their own.
func (b *broadcast) send(ctx context.Context) {
	r, listeners := b.take()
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

// take cuts the next round, and returns whom it is for.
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

// detachAll leaves all listeners behind.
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

// join lets a subscription listen if its watcher is abreast, and returns its part. The caller
// holds the socket's mu.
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
