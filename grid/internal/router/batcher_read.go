package router

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// errNotRead marks a lookup that readBatched has no answer for.
var errNotRead = errors.New("cluster: not read yet")

// deadline returns the deadline of a request that starts now.
func deadline(ctx context.Context) time.Time {
	if end, ok := ctx.Deadline(); ok {
		return end
	}
	return time.Now().Add(DefaultTimeout)
}

// readBatched is the fast path of reads from a leader. It makes a single attempt, in a request
// shared with other callers (see requestBatcher), and returns the lookups that are still
// unanswered. The request is sent after all of its callers have arrived, so each read sees every
// write that was acknowledged before the read began.
func (r *Router) readBatched(ctx context.Context, level rpc.Level, lookups []*Lookup, end time.Time) []*Lookup {
	if !r.batchable(ctx, lookups) {
		return lookups
	}
	for _, l := range lookups {
		l.Err = errNotRead
	}
	if len(lookups) == 1 {
		r.readOnce(ctx, level, r.State().Table[lookups[0].Partition], lookups, end)
	} else {
		eachGroup(r, lookups, func(l *Lookup) space.PartitionID { return l.Partition }, func(g control.GroupID, of []*Lookup) {
			r.readOnce(ctx, level, g, of, end)
		})
	}
	var rest []*Lookup
	for _, l := range lookups {
		if l.Err != nil {
			rest = append(rest, l)
		}
	}
	return rest
}

// batchable reports whether the lookups may be sent, are small enough to batch, and can be answered
// from memory without waiting.
func (r *Router) batchable(ctx context.Context, lookups []*Lookup) bool {
	if ctx.Err() != nil || r.closed.Load() {
		return false
	}
	state, size, last := r.State(), 0, space.ID(0)
	for _, l := range lookups {
		if len(l.Key) > space.MaxKeyBytes || int(l.Partition) >= len(state.Table) {
			return false
		}
		if l.Space != last {
			if def, ok := state.SpaceByID(l.Space); !ok || def.Archives() {
				return false
			}
			last = l.Space
		}
		if size += len(l.Key); l.Query != nil {
			size += l.Query.Bytes()
		}
	}
	return len(lookups) <= rpc.MaxSubmissions && size <= maxBatchedCallBytes
}

// readOnce is readBatched for one group.
func (r *Router) readOnce(ctx context.Context, level rpc.Level, g control.GroupID, lookups []*Lookup, end time.Time) {
	x := r.newWaiter()
	for _, l := range lookups {
		// Copy the keys: a caller that gives up may reuse them while the request is in flight.
		get, at := l.Get, len(x.keys)
		x.keys = append(x.keys, l.Key...)
		get.Key = x.keys[at:]
		x.gets = append(x.gets, get)
	}
	x.size = len(x.keys)
	w := &r.readBatchers[g]
	if level == rpc.Tentative {
		w = &r.tentativeBatchers[g]
	}
	if w.submit(ctx, x, func() { r.flushReads(ctx, w, level, g, end) }) != waiterDone {
		return
	}
	for i, found := range x.found {
		if e := &found.Entry; found.Code == space.OK {
			// The entry must not point into the pooled waiter, or pin the response of the whole batch.
			e.Key = bytes.Clone(e.Key)
			if x.shared && x.member != r.cfg.Self {
				e.Value = bytes.Clone(e.Value)
			}
		}
		lookups[i].Found, lookups[i].Err = found, nil
	}
	r.recycle(x)
}

// flushReads takes a batch, sends its gets in one request without retrying, and completes its
// waiters. Errors are dropped: unanswered lookups are retried alone, and get their error there.
func (r *Router) flushReads(ctx context.Context, w *requestBatcher, level rpc.Level, g control.GroupID, end time.Time) {
	start := time.Now()
	batch := w.takeBatch()
	gets := batch[0].gets
	if len(batch) > 1 {
		if most := start.Add(DefaultTimeout); end.After(most) {
			end = most // the other callers may have earlier deadlines
		}
		gets = make([]rpc.Get, 0, len(batch))
		for _, x := range batch {
			gets = append(gets, x.gets...)
		}
	}
	ctx, cancel := until(ctx, end)
	defer cancel()
	loop := r.newRetryLoop(ctx, g)
	loop.onSlow = sync.OnceFunc(w.releaseSlot)
	var found []rpc.Found
	if svc, err := loop.service(); err == nil {
		if answers, err := svc.Read(loop.attemptCtx, g, level, gets); err == nil {
			found = answers
			w.recordLatency(loop.member, time.Since(start))
		}
	}
	loop.end()
	loop.onSlow()
	for _, x := range batch {
		n := min(len(x.gets), len(found))
		x.batchResult = batchResult{found: found[:n], member: loop.member, shared: len(batch) > 1}
		found = found[n:]
	}
	w.complete(batch[1:])
}
