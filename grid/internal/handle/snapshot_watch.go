package handle

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// follow is stream, which in a member begins only while the site serves, and ends when that is replaced. The member port does the
// same for a client.
func (w *Watcher) follow(ctx context.Context, send func(rpc.FollowItem) error) error {
	if w.h.Seal == nil {
		return w.stream(ctx, send)
	}
	return router.UntilReplaced(ctx, w.h.Seal, func(ctx context.Context) error {
		for errors.Is(router.AwaitUnsealed(ctx, w.h.Seal, seal.Request), seal.ErrSealed) {
			if !backoff.Pause(ctx, backoff.Max) {
				return context.Cause(ctx)
			}
			if w.h.Closed.Load() {
				return rpc.ErrAfterClose
			}
		}
		return w.stream(ctx, send)
	})
}

// stream is Follow for the watcher's request. With WatchOptions.Consistent, the entries come from a
// snapshot of the grid, and the changes continue from its positions.
func (w *Watcher) stream(ctx context.Context, send func(rpc.FollowItem) error) error {
	if !w.consistent {
		return w.h.Router.Follow(ctx, w.req, send)
	}
	parts, err := w.sendSnapshot(ctx, send)
	if err != nil {
		return err
	}
	req := w.req
	req.From = make([]rpc.FollowFrom, len(parts))
	for p := range parts {
		part := &parts[p]
		req.From[p] = rpc.FollowFrom{Partition: part.Partition, After: part.Position}
		if n := len(part.Included); n > 0 {
			w.positions[p].last = part.Included[n-1]
		}
		if err := send(rpc.FollowItem{Kind: rpc.FollowReady, Partition: part.Partition, Position: part.Position}); err != nil {
			return err
		}
	}
	return w.h.Router.Follow(ctx, req, func(it rpc.FollowItem) error {
		part := &parts[it.Partition]
		if n := len(part.Included); n > 0 {
			it.Changes = slices.DeleteFunc(slices.Clone(it.Changes), func(c space.Change) bool {
				_, included := slices.BinarySearch(part.Included, c.Seq)
				return included
			})
			if it.Kind == rpc.FollowReset || it.Position.Seq >= part.Included[n-1] {
				part.Included = nil
			}
		}
		return send(it)
	})
}

// sendSnapshot sends the entries of a snapshot, and returns its partitions. If the snapshot is lost, it
// resets the partitions that it has begun and starts again, as a watch does when it loses a member.
func (w *Watcher) sendSnapshot(ctx context.Context, send func(rpc.FollowItem) error) ([]snapshot.Part, error) {
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		begun := make([]bool, len(w.positions))
		parts, err := w.trySnapshot(ctx, func(it rpc.FollowItem) error {
			begun[it.Partition] = true
			return send(it)
		})
		if !errors.Is(err, rpc.ErrUnavailable) || errors.Is(err, rpc.ErrRouterClosed) {
			return parts, err
		}
		if !backoff.Pause(ctx, wait) {
			return nil, context.Cause(ctx)
		}
		for p := range begun {
			if !begun[p] {
				continue
			}
			if err := send(rpc.FollowItem{Kind: rpc.FollowReset, Partition: space.PartitionID(p), Reason: "interrupted"}); err != nil {
				return nil, err
			}
		}
	}
}

func (w *Watcher) trySnapshot(ctx context.Context, send func(rpc.FollowItem) error) ([]snapshot.Part, error) {
	var spaces []space.ID
	if !w.scope.all {
		spaces = w.scope.ids()
	}
	s, err := w.h.TakeSnapshot(ctx, spaces...)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	if w.scope.all { // a space may have been created just before the cut
		if err := w.h.Router.Agree(ctx); err != nil {
			return nil, err
		}
		w.scope.addAll(w.h.KnownSpaces(ctx))
	}
	for _, id := range w.scope.ids() {
		// The limit is never reached. It tells this scan from a backup's, which a sealed site would serve.
		for page, err := range s.Held.Scan(ctx, snapshot.Query{Space: id, Archive: true, Hidden: true, Limit: math.MaxInt}) {
			if errors.Is(err, space.ErrNoSpace) && w.scope.single() == 0 {
				break // a watch of several spaces outlives the drop of one
			}
			if err == nil {
				err = w.sendPage(id, page, send)
			}
			if err == nil {
				err = w.sendElements(ctx, s, id, page, send)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return s.Held.Describe(ctx)
}

// sendPage sends a page as one item for each of its partitions.
func (w *Watcher) sendPage(id space.ID, page []space.Entry, send func(rpc.FollowItem) error) error {
	for len(page) > 0 {
		p, n := w.h.PartitionOf(id, page[0].Key), 1
		for n < len(page) && w.h.PartitionOf(id, page[n].Key) == p {
			n++
		}
		if err := send(rpc.FollowItem{Kind: rpc.FollowEntries, Partition: p, Space: id, Entries: page[:n]}); err != nil {
			return err
		}
		page = page[n:]
	}
	return nil
}
