package router

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// errMoved ends a stream when one of its partitions has left the member.
var errMoved = errors.New("cluster: the member no longer holds the partition")

// Follow streams the contents and then the changes of the requested partitions, until ctx ends or
// send fails, and returns that error. It reads from the member in this process if that has a
// replica, and from other members otherwise. When a replica is lost, it resumes from another one
// without gaps or duplicates. Calls of send are serialized.
//
// An interrupted snapshot restarts with a FollowReset.
func (r *Router) Follow(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error) error {
	if r.cfg.Local != nil { // what a member does with a change must not depend on whether it has a replica
		ctx = rpc.WithNumberedFields(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The lock is a channel, not a mutex: send may block indefinitely, and a goroutine that waits for
	// the lock must return as soon as ctx ends.
	sendLock := make(chan struct{}, 1)
	serial := func(it rpc.FollowItem) error {
		select {
		case sendLock <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		defer func() { <-sendLock }()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return send(it)
	}
	r.followEach(ctx, req, serial, cancel)
	return context.Cause(ctx)
}

// followEach opens one stream for each group, the first on the caller's goroutine, and calls end
// when a stream fails. If a move spreads a stream's partitions over several groups, the stream is
// split.
func (r *Router) followEach(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error, end func(error)) {
	eachGroup(r, req.From, func(f rpc.FollowFrom) space.PartitionID { return f.Partition }, func(g control.GroupID, of []rpc.FollowFrom) {
		if g == 0 {
			end(errNoPartition(of[0].Partition))
			return
		}
		f := newFollower(req.Space, of, send)
		f.skipArchive, f.view, f.elements = req.SkipArchive, req.View, req.Elements
		for together := true; together; together = f.allIn(r.State(), g) {
			if err := r.followGroup(ctx, g, f); !errors.Is(err, errMoved) {
				end(err)
				return
			}
			g = ownerGroup(r.State(), g, of[0].Partition)
		}
		r.followEach(ctx, f.request(), send, end)
	})
}

// followGroup keeps one stream open for the partitions of a group, reconnecting as needed. It
// returns when ctx ends or send fails, or with errMoved when a partition has left the group.
func (r *Router) followGroup(ctx context.Context, g control.GroupID, f *followState) error {
	wait, tried := backoff.Min, 0
	if f.view != nil {
		tried = f.view.FirstReplica
	}
	for ; ; tried++ {
		svc, err := r.replica(ctx, g, tried)
		if err == nil {
			progress := f.items
			err = svc.Follow(ctx, f.request(), f.item)
			if f.failed == nil && ctx.Err() == nil {
				f.failed = f.interrupted()
			}
			if f.failed != nil {
				return f.failed
			}
			if f.items > progress {
				wait = backoff.Min
			}
		}
		if _, refused := errors.AsType[*space.Error](err); refused || access.Refused(err) || errors.Is(err, rpc.ErrRouterClosed) {
			return err
		}
		if !backoff.Pause(ctx, wait) {
			return context.Cause(ctx)
		}
		if r.closed.Load() {
			return rpc.ErrAfterClose
		}
		wait = backoff.Next(wait)
		if err := r.cfg.Topology.Refresh(ctx); err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !f.allIn(r.State(), g) {
			return errMoved
		}
	}
}

// replica returns the service of a member that hosts a group: first the member in this process,
// then the replicas in round-robin order.
func (r *Router) replica(ctx context.Context, g control.GroupID, tried int) (rpc.Service, error) {
	if tried == 0 && r.holds(g) {
		return r.cfg.Local, nil
	}
	group, ok := r.State().Group(g)
	if !ok || len(group.Replicas) == 0 {
		return nil, rpc.ErrUnavailable
	}
	return r.member(ctx, group.Replicas[tried%len(group.Replicas)].Member)
}

// followState tracks the positions of one group's partitions across reconnects.
type followState struct {
	space  space.ID
	at     map[space.PartitionID]*followPosition
	order  []space.PartitionID
	send   func(rpc.FollowItem) error
	items  int
	failed error // the error from send

	skipArchive []space.ID // see rpc.FollowRequest
	view        *rpc.ViewOptions
	elements    bool
}

type followPosition struct {
	from    rpc.FollowFrom
	partial bool // part of a snapshot has been sent
}

func newFollower(id space.ID, from []rpc.FollowFrom, send func(rpc.FollowItem) error) *followState {
	f := &followState{space: id, at: make(map[space.PartitionID]*followPosition, len(from)), send: send}
	for _, x := range from {
		f.at[x.Partition] = &followPosition{from: x}
		f.order = append(f.order, x.Partition)
	}
	return f
}

func (f *followState) allIn(s *control.State, g control.GroupID) bool {
	return !slices.ContainsFunc(f.order, func(p space.PartitionID) bool { return ownerGroup(s, g, p) != g })
}

// request returns a request that resumes every partition from its current position.
func (f *followState) request() rpc.FollowRequest {
	req := rpc.FollowRequest{Space: f.space, SkipArchive: f.skipArchive, View: f.view, Elements: f.elements}
	for _, p := range f.order {
		req.From = append(req.From, f.at[p].from)
	}
	return req
}

// item updates the partition's position and passes the item to send.
func (f *followState) item(it rpc.FollowItem) error {
	at := f.at[it.Partition]
	if at == nil {
		return nil
	}
	f.items++
	switch it.Kind {
	case rpc.FollowMoved:
		return errMoved
	case rpc.FollowReset:
		at.from.After = space.Position{}
		at.from.Now = false
		at.partial = false
	case rpc.FollowEntries:
		at.partial = true
	case rpc.FollowReady, rpc.FollowChanges:
		at.from.After, at.from.Now, at.partial = it.Position, false, false
	}
	f.failed = f.send(it)
	return f.failed
}

// interrupted sends a reset for every incomplete snapshot, because the next stream restarts it.
func (f *followState) interrupted() error {
	for _, p := range f.order {
		if at := f.at[p]; at.partial {
			at.partial = false
			if err := f.send(rpc.FollowItem{Kind: rpc.FollowReset, Partition: p, Reason: "interrupted"}); err != nil {
				return err
			}
		}
	}
	return nil
}
