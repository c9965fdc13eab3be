package view

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
)

// AwaitCopies blocks until ctx ends, or every write that this process has made to an eventual space so
// far is committed or confirmed by another process. Such a write survives the loss of this one.
func (s *Set) AwaitCopies(ctx context.Context) {
	for _, v := range s.table.Load().shared {
		if v.eventual != nil {
			v.eventual.awaitCopies(ctx)
		}
	}
}

func (e *eventual) awaitCopies(ctx context.Context) {
	e.mu.Lock()
	if len(e.own) == 0 {
		e.mu.Unlock()
		return
	}
	last := e.own[len(e.own)-1].Stamp
	e.mu.Unlock()
	for ctx.Err() == nil && e.v.ctx.Err() == nil {
		copied, advanced := e.copied.Changed(), e.v.advanced.Changed()
		e.mu.Lock()
		safe := e.copiedTo >= last || len(e.own) == 0 || e.own[0].Stamp > last
		e.mu.Unlock()
		if safe {
			return
		}
		select {
		case <-copied:
		case <-advanced:
		case <-ctx.Done():
		}
	}
}

// noteCopied records that the other end of a link has confirmed the log up to a cursor.
func (e *eventual) noteCopied(c *pending.Cursor) {
	e.mu.Lock()
	defer e.mu.Unlock()
	sent, _ := slices.BinarySearchFunc(e.own, c, func(w *pending.Write, c *pending.Cursor) int {
		if c.Covers(w) {
			return -1
		}
		return 1
	})
	if sent > 0 && e.own[sent-1].Stamp > e.copiedTo {
		e.copiedTo = e.own[sent-1].Stamp
		e.copied.Notify()
	}
}
