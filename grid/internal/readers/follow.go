package readers

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// maxQueuedEvents and maxQueuedBytes limit the events that wait to be applied. A transaction that
	// exceeds them alone is applied in parts. An event takes at most two operations, so the queue
	// always fits into one command.
	maxQueuedEvents = 2000
	maxQueuedBytes  = 4 << 20
	// checkpointEvery is the interval between checkpoints. Without new rows, one is written only after
	// idleBytes of log: a sink in the same database would otherwise keep both sides busy for ever.
	checkpointEvery = 2 * time.Second
	idleBytes       = 1 << 20
)

// eventQueue passes events from the source to the follower, like group commit: the follower takes all
// transactions that have ended while it applied the previous ones.
type eventQueue struct {
	arrived, taken chan struct{} // capacity 1

	mu        sync.Mutex
	events    []source.Event
	committed int // events up to the last Commit
	bytes     int
}

// push adds a copy of an event. It blocks while the queue is full.
func (q *eventQueue) push(ctx context.Context, e *source.Event) error {
	own := source.Event{Op: e.Op, Table: e.Table, At: e.At, Row: source.Row{Key: bytes.Clone(e.Key)}}
	if e.Op == source.Put {
		if own.Err = problemOf(&e.Row); own.Err == nil {
			own.Value = bytes.Clone(e.Value)
		}
	}
	for !q.add(&own) {
		select {
		case <-q.taken:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (q *eventQueue) add(e *source.Event) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.fullLocked() {
		return false
	}
	q.events, q.bytes = append(q.events, *e), q.bytes+eventBytes(e)
	if e.Op == source.Commit {
		q.committed = len(q.events)
	}
	if e.Op == source.Commit || q.fullLocked() {
		wake.Signal(q.arrived)
	}
	return true
}

func (q *eventQueue) fullLocked() bool {
	return len(q.events) >= maxQueuedEvents || q.bytes >= maxQueuedBytes
}

// eventBytes returns about how much an event adds to a command.
func eventBytes(e *source.Event) int {
	if e.Err != nil {
		return len(e.Key) + 2*maxLetterText
	}
	return len(e.Key) + len(e.Value)
}

// take removes the complete transactions, or everything if the queue is full of a single one.
func (q *eventQueue) take() []source.Event {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.committed
	if n == 0 && q.fullLocked() {
		n = len(q.events)
	}
	events := q.events[:n:n]
	q.events, q.committed = slices.Clone(q.events[n:]), 0
	for i := range events {
		q.bytes -= eventBytes(&events[i])
	}
	if q.fullLocked() {
		wake.Signal(q.arrived)
	}
	wake.Signal(q.taken)
	return events
}

// follower applies the events of one attempt.
type follower struct {
	*run
	w       *writer
	queue   eventQueue
	applied source.Position // every partition has the changes up to here
	dirty   bool            // rows have been applied since the last checkpoint
	// recorded is the last checkpoint, and confirmed the last one that the stores have.
	recorded, confirmed atomic.Uint64

	// tasks are run between two batches, by the goroutine that owns w and window.
	tasks  chan func() error
	window *pageWindow // nil unless a refresh is reading a page
	// reached is a copy of applied for other goroutines, and advanced signals its changes.
	reached  atomic.Uint64
	advanced wake.Notifier
}

// follow applies the database's changes until something fails.
func (r *run) follow(ctx context.Context, db *database, w *writer) error {
	if err := r.restartStream(ctx, db, w); err != nil {
		return err
	}
	migration, err := r.beginMigration(ctx, db, w)
	if err != nil {
		return err
	}
	from, state := w.resumable(), w.snapshot.state
	f := &follower{run: r, w: w, applied: from, tasks: make(chan func() error)}
	f.reached.Store(uint64(from))
	fills := w.pendingFills()
	r.progress.setMigrating(len(fills) > 0 || slices.Contains(migration.Stale, true))
	f.queue.arrived, f.queue.taken = make(chan struct{}, 1), make(chan struct{}, 1)
	f.recorded.Store(uint64(from))
	r.progress.update(func(s *overview.Reader) { s.State, s.Position = overview.ReaderFollowing, uint64(from) })

	var workers sync.WaitGroup
	ctx, stop := context.WithCancelCause(ctx)
	workers.Go(func() { stop(f.applyAll(ctx)) })
	workers.Go(func() { f.confirmAll(ctx) })
	workers.Go(func() { stop(r.reviewLetters(ctx, db, f.withWriter)) })
	workers.Go(func() {
		err := f.refreshAll(ctx, db, &migration)
		if err == nil {
			err = r.fillAll(ctx, db, fills, f.withWriter)
		}
		if err != nil {
			stop(err)
		}
	})
	confirmed := func() source.Position { return source.Position(f.confirmed.Load()) }
	stop(db.Follow(ctx, from, state, confirmed, func(e *source.Event) error { return f.queue.push(ctx, e) }))
	workers.Wait()
	return context.Cause(ctx)
}

// applyAll applies queued events and writes checkpoints.
func (f *follower) applyAll(ctx context.Context) error {
	ticker := time.NewTicker(checkpointEvery)
	defer ticker.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.queue.arrived:
			err = f.apply(ctx, f.queue.take())
		case <-ticker.C:
			err = f.checkpoint(ctx)
		case task := <-f.tasks:
			err = task()
		}
		if err != nil {
			return err
		}
	}
}

// withWriter has applyAll run fn, and waits for that. An error of fn ends the attempt.
func (f *follower) withWriter(ctx context.Context, fn func(*writer) error) error {
	done := make(chan error, 1)
	select {
	case f.tasks <- func() error { err := fn(f.w); done <- err; return err }:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	}
}

// apply sends events, with one command for each partition.
func (f *follower) apply(ctx context.Context, events []source.Event) error {
	if err := f.readChanged(ctx, events); err != nil {
		return err
	}
	if err := f.recordUnfit(ctx, f.w); err != nil { // before the position passes those rows
		return err
	}
	w, b, through, rows := f.w, f.w.newBatch(), f.applied, uint64(0)
	for i := range events {
		e := &events[i]
		p := w.partitionOf(e.Key)
		var err error
		switch {
		case e.Op == source.Commit:
			through = max(through, e.At)
			continue
		case w.tables[e.Table].Follow:
			if e.Err != nil { // it has no key by which the rereader could read it
				w.noteUnfit(b, e.Table, e.Key, e.Err)
			}
		case e.Op == source.Truncate:
			err = f.truncate(ctx, b, through, e)
		case e.At <= w.positions[p].at:
			continue
		case e.Op == source.Delete:
			w.remove(b, p, e.Table, e.Key)
		default:
			err = w.put(b, p, e.Table, &e.Row)
		}
		if err != nil {
			return err
		}
		f.window.note(e)
		rows++
	}
	if _, err := w.commit(ctx, b, advance(through, b)); err != nil {
		return err
	}
	w.reportLetters()
	f.applied, f.dirty = through, f.dirty || rows > 0
	f.reached.Store(uint64(through))
	f.advanced.Notify()
	f.progress.update(func(s *overview.Reader) {
		s.Position, s.Changes, s.Trouble = uint64(through), s.Changes+rows, ""
	})
	return nil
}

// truncate sends the batch so far, and then empties a table in the partitions that are before e. It is
// a load without rows, so an interruption leads to a refresh.
func (f *follower) truncate(ctx context.Context, b *batch, through source.Position, e *source.Event) error {
	if _, err := f.w.commit(ctx, b, advance(through, b)); err != nil {
		return err
	}
	b.reset()
	in := f.w.partitions(func(p *position) bool { return p.at < e.At })
	if err := f.w.empty(ctx, e.Table, in); err != nil {
		return err
	}
	return f.w.finish(ctx, e.Table, in)
}

// checkpoint records the position in all partitions, also those that have had no rows.
func (f *follower) checkpoint(ctx context.Context) error {
	if !f.dirty && uint64(f.applied) < f.recorded.Load()+idleBytes {
		return nil
	}
	if _, err := f.w.commit(ctx, f.w.newBatch(), advance(f.applied, nil)); err != nil {
		return err
	}
	f.dirty = false
	f.recorded.Store(uint64(f.applied))
	return nil
}

// confirmAll lets the database discard its log up to each checkpoint that the stores have.
func (f *follower) confirmAll(ctx context.Context) {
	for backoff.Pause(ctx, probeEvery) {
		recorded := f.recorded.Load()
		if recorded == f.confirmed.Load() {
			continue
		}
		if err := f.flushStores(ctx); err != nil {
			f.log.Debug("a position is not confirmed yet", "err", err)
			continue
		}
		f.confirmed.Store(recorded)
	}
}

func (f *follower) flushStores(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	for _, s := range f.router.State().Sinks {
		if s.ID == space.StoreSink && s.Required { // otherwise the grid has no stores
			if err := f.Grid.FlushSink(ctx, s.Name); err != nil {
				return fmt.Errorf("flush the stores: %w", err)
			}
		}
	}
	return nil
}
