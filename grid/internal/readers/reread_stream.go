package readers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// sweepKeys is how many keys a sweep collects for one round.
const sweepKeys = 4096

// errStreamEnded ends a stream that has done its work, or cannot resume.
var errStreamEnded = errors.New("the stream of changes has ended")

// errLoading matches the error of a space that is being loaded.
var errLoading error = &space.Error{Code: space.CodeLoading}

func (x *rereader) followRequest(now bool) cluster.FollowRequest {
	q := cluster.FollowRequest{Space: x.def.ID, From: make([]cluster.FollowFrom, len(x.router.State().Table))}
	for p := range q.From {
		q.From[p] = cluster.FollowFrom{Partition: space.PartitionID(p), Now: now}
	}
	return q
}

// followChanges notes the space's changes until ctx ends. It never blocks the stream. If that has a gap, it starts
// anew, and a sweep follows.
func (x *rereader) followChanges(ctx context.Context) {
	for {
		err := x.router.Follow(ctx, x.followRequest(true), x.noteItem)
		x.log.Debug("the changes of a space are followed anew", "space", x.def.Name, "err", err)
		x.withKeys(func(w *waitingKeys) { clear(w.at); w.forget() })
		if wake.Signal(x.arrived); !backoff.Pause(ctx, minRetry) {
			return
		}
	}
}

func (x *rereader) noteItem(it cluster.FollowItem) error {
	if it.Kind != cluster.FollowReady && it.Kind != cluster.FollowChanges {
		return errStreamEnded
	}
	var urgent bool
	x.withKeys(func(w *waitingKeys) {
		at := &w.at[it.Partition]
		for i := range it.Changes {
			at.Seq = max(at.Seq, it.Changes[i].Seq) // if the keys overflow, the floor must cover the changes so far
			w.note(it.Partition, &it.Changes[i])
		}
		if at.History.IsZero() {
			w.floor[it.Partition] = it.Position.Seq
		}
		at.History, at.Seq = it.Position.History, max(at.Seq, it.Position.Seq)
		urgent, w.urgent = w.urgent, false
	})
	if x.advanced.Notify(); urgent {
		wake.Signal(x.arrived)
	}
	return nil
}

// awaitStream blocks until a condition holds, and reports false if that takes longer than limit.
func (x *rereader) awaitStream(ctx context.Context, limit time.Duration, holds func(*waitingKeys) bool) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		advanced := x.advanced.Changed()
		if x.withKeys(func(w *waitingKeys) { done = holds(w) }); done {
			return true
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return false
		}
	}
}

// behind returns the partitions in which the stream has not reached a change.
func (w *waitingKeys) behind(targets []space.Seq) (partitions []space.PartitionID) {
	for p, target := range targets {
		if w.at[p].Seq < target {
			partitions = append(partitions, space.PartitionID(p))
		}
	}
	return partitions
}

// skipAhead asks partitions whether the space has been written since the stream's position, and advances that if not.
// The stream itself tells only every few seconds that it has passed the changes of other spaces. skipAhead returns the
// last change of each partition.
func (x *rereader) skipAhead(ctx context.Context, partitions []space.PartitionID) ([]space.Seq, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var from []space.Position
	x.withKeys(func(w *waitingKeys) { from = slices.Clone(w.at) })
	calls, heads := make([]*cluster.Call, len(partitions)), make([]space.Seq, len(from))
	for i, p := range partitions {
		calls[i] = &cluster.Call{Partition: p, Once: true, Ops: []space.Op{{Code: space.OpCheckMatch, Space: x.def.ID, Match: from[p].Seq}}}
	}
	x.router.Do(ctx, slices.Clone(calls))
	for _, c := range calls {
		if c.Err != nil {
			return nil, c.Err
		}
		heads[c.Partition] = c.Reply.Seq
		if err := c.Reply.Err(); err != nil && !errors.Is(err, errLoading) { // no client writes during a load
			continue
		}
		x.withKeys(func(w *waitingKeys) {
			if at := &w.at[c.Partition]; !at.History.IsZero() && *at == from[c.Partition] {
				at.Seq = max(at.Seq, c.Reply.Seq)
			}
		})
	}
	return heads, nil
}

// catchUp blocks until the stream has passed a change in each partition.
func (x *rereader) catchUp(ctx context.Context, targets []space.Seq) error {
	for pause := minRereadPause; ; pause = min(2*pause, maxRereadPause) {
		var behind []space.PartitionID
		if x.awaitStream(ctx, pause, func(w *waitingKeys) bool { behind = w.behind(targets); return behind == nil }) {
			return nil
		}
		if _, err := x.skipAhead(ctx, behind); err != nil {
			return err
		}
	}
}

// catchUpAndSweep notes all changes so far. Unless an earlier sweep has covered the epoch, it then goes through all entries.
func (x *rereader) catchUpAndSweep(ctx context.Context, epoch uint64) error {
	if !x.awaitStream(ctx, commandTimeout, (*waitingKeys).begun) {
		return fmt.Errorf("the changes of space %s cannot be followed", x.def.Name)
	}
	heads, err := x.skipAhead(ctx, slices.Concat(x.router.Groups()...))
	if err == nil {
		err = x.catchUp(ctx, heads)
	}
	if err != nil || epoch == x.swept {
		return err
	}
	x.withKeys(func(w *waitingKeys) { w.uncounted = 0 })
	ready, left := make([]bool, len(heads)), len(heads)
	err = x.router.Follow(ctx, x.followRequest(false), func(it cluster.FollowItem) error {
		switch {
		case ready[it.Partition]:
		case it.Kind == cluster.FollowEntries:
			return x.sweepPage(ctx, &it)
		case it.Kind != cluster.FollowReady:
		case it.Position.Seq < heads[it.Partition]:
			return fmt.Errorf("the replica of partition %d is behind", it.Partition)
		case left == 1:
			return errStreamEnded
		default:
			ready[it.Partition], left = true, left-1
		}
		return nil
	})
	if !errors.Is(err, errStreamEnded) {
		return err
	}
	x.swept, x.heads = epoch, heads
	return nil
}

// sweepPage makes the keys in a page of a snapshot wait. Unlike a search, a snapshot has the claimed entries too. It
// blocks while half of maxWaitingKeys are waiting.
func (x *rereader) sweepPage(ctx context.Context, it *cluster.FollowItem) error {
	targets := make([]space.Seq, it.Partition+1)
	targets[it.Partition] = it.Position.Seq
	if err := x.catchUp(ctx, targets); err != nil {
		return err
	}
	var before, waiting int
	x.withKeys(func(w *waitingKeys) {
		before = len(w.keys)
		for i := range it.Entries {
			if e := &it.Entries[i]; w.policy.migrating() || w.policy.wants(e.Value) {
				w.addSwept(it.Partition, e)
			}
		}
		waiting = len(w.keys)
	})
	if waiting/sweepKeys == before/sweepKeys {
		return nil
	}
	for {
		if _, err := x.round(ctx, false); err != nil {
			return err
		}
		if x.withKeys(func(w *waitingKeys) { waiting = len(w.keys) }); waiting < maxWaitingKeys/2 {
			return nil
		}
		if !backoff.Pause(ctx, maxRereadPause) {
			return ctx.Err()
		}
	}
}
