package router

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

// errMoved ends a stream whose member gave a partition away.
var errMoved = errors.New("cluster: the member no longer holds the partition")

// Follow sends the content and the changes of the partitions asked for until ctx
// ends or send fails, whose error it returns. It takes them from the member in
// this process where that holds a replica, from others elsewhere, and goes on
// with another replica when one is lost, without gap and without repetition.
// send is called by one goroutine at a time.
//
// A snapshot that is interrupted begins again with a FollowReset.
func (r *Router) Follow(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The turn to send passes through a channel, not a mutex: send may take as long
	// as it likes, and who waits for it leaves at once when ctx ends.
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

// followEach follows partitions group by group, the first on the caller's goroutine, until end is
// called for one. Those of a stream that come to be in different groups go on apart.
func (r *Router) followEach(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error, end func(error)) {
	eachGroup(r, req.From, func(f rpc.FollowFrom) space.PartitionID { return f.Partition }, func(g control.GroupID, of []rpc.FollowFrom) {
		if g == 0 {
			end(errNoPartition(of[0].Partition))
			return
		}
		f := newFollower(req.Space, of, send)
		f.skipArchive = req.SkipArchive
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

// followGroup keeps one stream open for the partitions of a group. It ends with
// the caller's context, with an error of send, or with errMoved when one has left the group.
func (r *Router) followGroup(ctx context.Context, g control.GroupID, f *followState) error {
	wait := backoff.Min
	for tried := 0; ; tried++ {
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

// replica returns the service of a member that holds a group: first the one in
// this process, then the others in turn.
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

// followState keeps the positions of one group's partitions over several streams.
type followState struct {
	space  space.ID
	at     map[space.PartitionID]*followPosition
	order  []space.PartitionID
	send   func(rpc.FollowItem) error
	items  int
	failed error // of send

	skipArchive []space.ID // see rpc.FollowRequest
}

type followPosition struct {
	from    rpc.FollowFrom
	partial bool // entries of a snapshot were sent that is not complete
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

// request asks for everything from where it stands now.
func (f *followState) request() rpc.FollowRequest {
	req := rpc.FollowRequest{Space: f.space, SkipArchive: f.skipArchive}
	for _, p := range f.order {
		req.From = append(req.From, f.at[p].from)
	}
	return req
}

// item takes note of an item and passes it on.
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

// interrupted sends a reset for every snapshot that was cut short, because the
// next stream begins it again.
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
