package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// pendingSync is an append that readers see and the disk may not have yet. A log has one at
// most: the writer's turn ends with it.
type pendingSync struct {
	first uint64        // index of its first entry
	done  chan struct{} // closed when err is set
	err   error
}

// storeAsync is StoreLogs that returns before the disk has the entries. Nobody may rely on them
// until awaitSync has returned for them.
func (g *GroupLog) storeAsync(logs []*raft.Log) error {
	a, err := g.beginAppend(logs)
	if err != nil {
		return err
	}
	pending := &pendingSync{first: logs[0].Index, done: make(chan struct{})}
	g.pending.Store(pending)
	g.publishAppend(logs, a.commit)
	go func() { // the next writer waits for it, as do the end of raft and Close
		defer a.end()
		pending.err = g.storage.commit(a.batch, true)
		close(pending.done)
	}()
	return nil
}

// awaitSync returns when the disk has the log up to an index, or as far as it goes.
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

// activeAppend is an append that has the writer's turn, and keeps it until end.
type activeAppend struct {
	log    *GroupLog
	began  time.Time
	batch  *pebble.Batch
	commit uint64
	done   func()
}

// beginAppend waits for the writer's turn and makes the batch of logs, which are not empty.
func (g *GroupLog) beginAppend(logs []*raft.Log) (a *activeAppend, err error) {
	a = &activeAppend{log: g, began: time.Now()}
	g.appending.CompareAndSwap(nil, &a.began) // an append that has the turn has waited for longer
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

// end lets old entries go from memory, now that Pebble has all, and gives up the turn.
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
