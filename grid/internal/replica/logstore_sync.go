package replica

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// pendingSync is an append that is visible to readers but may not be on disk yet. A log has at most
// one, because it holds the write semaphore until the sync is done.
type pendingSync struct {
	first uint64        // index of its first entry
	done  chan struct{} // closed when err is set
	err   error
}

// storeAsync is like StoreLogs, but returns before the entries are on disk. They must not be
// treated as durable until awaitSync has returned for them.
func (g *GroupLog) storeAsync(logs []*raft.Log) error {
	a, err := g.beginAppend(logs)
	if err != nil {
		return err
	}
	pending := &pendingSync{first: logs[0].Index, done: make(chan struct{})}
	g.pending.Store(pending)
	g.publishAppend(logs, a.commit)
	go func() { // the next writer, instance.stop and Close wait for it
		defer a.end()
		// A system call keeps its processor until the runtime takes it away, which can take longer than the fsync. Without
		// an idle processor, the followers would get the entries only afterwards. So the goroutines that send them run first.
		runtime.Gosched()
		pending.err = g.storage.commit(a.batch, true)
		close(pending.done)
	}()
	return nil
}

// awaitSync blocks until the log is on disk up to index, or up to its end if that is lower.
func (g *GroupLog) awaitSync(ctx context.Context, index uint64) error {
	pending := g.pending.Load()
	if pending == nil || index < pending.first {
		return nil
	}
	select {
	case <-pending.done:
		return pending.err
	case <-ctx.Done():
		return errors.Join(ErrTransportClosed, ctx.Err())
	}
}

// activeAppend is an append in progress. It holds the write semaphore until end.
type activeAppend struct {
	log    *GroupLog
	began  time.Time
	batch  *pebble.Batch
	commit uint64
	done   func()
}

// beginAppend acquires the write semaphore and builds the batch for logs, which must not be empty.
func (g *GroupLog) beginAppend(logs []*raft.Log) (a *activeAppend, err error) {
	a = &activeAppend{log: g, began: time.Now()}
	g.appending.CompareAndSwap(nil, &a.began) // keep the earlier start time of an append in progress
	if a.done, err = g.beginWrite(); err != nil {
		g.appending.CompareAndSwap(&a.began, nil)
		return nil, err
	}
	g.appending.Store(&a.began)
	if err = checkContinues(g.mu.last, logs); err != nil { // Only writers change it, so no lock is needed to read it.
		err = fmt.Errorf("%w: group %d: %w", ErrLogGap, g.group, err)
	} else {
		a.commit = g.commitFor(logs[len(logs)-1].Index)
		a.batch, err = g.appendBatch(logs, a.commit)
	}
	if err != nil {
		a.end()
		return nil, err
	}
	return a, nil
}

// end evicts old entries from the cache, which is safe once Pebble has them all, and releases the
// write semaphore.
func (a *activeAppend) end() {
	g, cfg := a.log, &a.log.storage.cfg
	g.mu.Lock()
	g.mu.recent.evict(cfg.RecentEntries, cfg.RecentBytes)
	g.mu.Unlock()
	g.appending.Store(nil)
	if cfg.OnSync != nil {
		cfg.OnSync(time.Since(a.began))
	}
	a.done()
}
