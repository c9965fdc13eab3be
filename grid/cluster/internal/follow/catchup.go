package follow

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// catchUpTime limits how long the start of a stream waits for the leader. A replica that cannot
// reach a leader serves what it has, within the one second that an HTTP poll may take.
const catchUpTime = 750 * time.Millisecond

// catchUpAll lets replicas catch up concurrently, for catchUpTime at most.
func catchUpAll(ctx context.Context, n Node, replicas iter.Seq[*Hub]) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	var wg sync.WaitGroup
	for h := range replicas {
		wg.Go(func() { catchUp(ctx, n, h) })
	}
	wg.Wait()
}

// catchUp waits until a replica has applied everything that its leader has applied so far. The
// leader acknowledges a write before the followers learn that it is committed, so without this a
// client could miss its own write in a snapshot or a poll.
func catchUp(ctx context.Context, n Node, h *Hub) {
	for h.Leadership() == nil {
		if index, ok := h.leader.get(ctx, func() (uint64, bool) { return n.LeaderApplied(ctx, h.Group) }); ok {
			_ = h.Raft.WaitApplied(ctx, index) // after a timeout, the rest arrives as changes
			return
		}
		if !backoff.Pause(ctx, followAgain) {
			return
		}
	}
}

// leaderIndex batches the requests for the leader's applied index of streams that start together.
// One request is in flight at a time, and its answer serves every caller that arrived before it was
// sent.
type leaderIndex struct {
	asked atomic.Uint64 // number of requests so far
	once  sync.Once
	turn  chan struct{} // a cancellable lock for the fields below

	answered uint64 // the number of the request that returned index
	index    uint64
}

// get returns the result of a call of ask that started after get was called.
func (x *leaderIndex) get(ctx context.Context, ask func() (uint64, bool)) (index uint64, ok bool) {
	x.once.Do(func() { x.turn = make(chan struct{}, 1) })
	before := x.asked.Load()
	select {
	case x.turn <- struct{}{}:
	case <-ctx.Done():
		return 0, false
	}
	defer func() { <-x.turn }()
	if x.answered > before {
		return x.index, true
	}
	question := x.asked.Add(1)
	if index, ok = ask(); ok {
		x.answered, x.index = question, index
	}
	return index, ok
}
