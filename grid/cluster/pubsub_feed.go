package cluster

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

var errChangesSkipped = errors.New("cluster: the changelog no longer has the next changes")

func (k memberKeyspace) Follow(ctx context.Context, ready func(pubsub.CatchUp), each func([]space.Change)) error {
	if err := k.n.router.Ready(ctx); err != nil {
		return err
	}
	var req FollowRequest
	waiting := map[space.PartitionID]bool{}
	for p := range k.n.Cluster.State().Table {
		req.From = append(req.From, FollowFrom{Partition: space.PartitionID(p), Now: true})
		waiting[space.PartitionID(p)] = true
	}
	progress := feedProgress{leaders: memberViews(k), passed: make([]atomic.Uint64, len(req.From))}
	return k.n.router.Follow(ctx, req, func(it FollowItem) error {
		switch {
		case it.Kind == FollowReset:
			return errChangesSkipped
		case it.Kind == FollowChanges:
			each(it.Changes)
		case it.Kind == FollowReady && waiting[it.Partition]:
			if delete(waiting, it.Partition); len(waiting) == 0 {
				ready(progress.catchUp)
			}
		}
		progress.passed[it.Partition].Store(uint64(it.Position.Seq))
		return nil
	})
}

// feedProgress proves the age of a feed as a view proves its own: by comparison with the leaders. The replica
// that the feed follows may no longer hear its leader, although the member reaches a quorum.
type feedProgress struct {
	leaders memberViews
	passed  []atomic.Uint64 // the last change that was passed on, by partition
}

// catchUp implements pubsub.CatchUp.
func (f feedProgress) catchUp(ctx context.Context) error {
	ends, err := f.leaders.Positions(ctx, true)
	for err != nil && backoff.Pause(ctx, backoff.Max) { // such as during a move
		ends, err = f.leaders.Positions(ctx, true)
	}
	for p, end := range ends {
		for wait := backoff.Min; space.Seq(f.passed[p].Load()) < end.Seq; wait = backoff.Next(wait) {
			if !backoff.Pause(ctx, wait) {
				return context.Cause(ctx)
			}
		}
	}
	return err
}
