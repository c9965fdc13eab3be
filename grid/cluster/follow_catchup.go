package cluster

import (
	"context"
	"encoding/json"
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
func (n *localNode) catchUpAll(ctx context.Context, replicas iter.Seq[*groupReplica]) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	var wg sync.WaitGroup
	for h := range replicas {
		wg.Go(func() { n.catchUp(ctx, h) })
	}
	wg.Wait()
}

// catchUp waits until a replica has applied everything that its leader has applied so far. The
// leader acknowledges a write before the followers learn that it is committed, so without this a
// client could miss its own write in a snapshot or a poll.
func (n *localNode) catchUp(ctx context.Context, h *groupReplica) {
	for h.serving() == nil {
		if index, ok := h.hub.leader.get(ctx, func() (uint64, bool) { return n.leaderApplied(ctx, h) }); ok {
			_ = h.Raft.WaitApplied(ctx, index) // after a timeout, the rest arrives as changes
			return
		}
		if !backoff.Pause(ctx, followAgain) {
			return
		}
	}
}

// leaderApplied asks a group's leader for its applied index. It uses the status, in which members
// of every release report it.
func (n *localNode) leaderApplied(ctx context.Context, h *groupReplica) (index uint64, ok bool) {
	name := MemberID(h.Raft.Status().Leader.Member)
	if name == "" {
		return 0, false
	}
	leader, err := n.Router().Member(ctx, name)
	if err != nil {
		return 0, false
	}
	var status statusView
	if answer, err := leader.Inspect(ctx, "status"); err != nil || json.Unmarshal(answer, &status) != nil {
		return 0, false
	}
	for _, g := range status.Groups {
		if g.Group == h.ID {
			return g.Applied, g.Serving
		}
	}
	return 0, false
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
