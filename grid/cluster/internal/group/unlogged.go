package group

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// On a single member with a data directory, the partitions may be ahead of their log: see cluster.Direct. A
// power failure would undo the changes in this unsynced tail, so they must not be visible outside:
//
//   - Readers of entries wait for the log after reading (Group.Logged, FoundLogged, Cut).
//   - Readers of a changelog see only the logged changes (Hosted.ReadLogged).
//   - A blocked command gets its reply once the change that satisfied it is logged
//     (deferredGrants in package cluster).
//
// Only the counts and sizes shown to operators may include unlogged changes.

// RunAhead records that the partition's next change may be unlogged. The caller must have write
// access to the partition.
func (c *Hosted) RunAhead() {
	if c.Unlogged.Load() == 0 {
		c.Unlogged.Store(uint64(c.Changelog().Last() + 1))
	}
}

// Logged reports whether the result of a lookup is known to be in the log already.
func (c *Hosted) Logged(found *rpc.Found) bool {
	first := space.Seq(c.Unlogged.Load())
	return first == 0 || found.Code == space.OK && found.Entry.Version < first
}

// LastLogged returns the seq of the last logged change.
func (c *Hosted) LastLogged() space.Seq {
	last := c.Changelog().Last()
	if first := space.Seq(c.Unlogged.Load()); first != 0 {
		return min(last, first-1)
	}
	return last
}

// ReadLogged is Changelog.Read restricted to logged changes.
func (c *Hosted) ReadLogged(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error) {
	had := len(dst)
	dst, err := c.Changelog().Read(dst, after, maxBytes)
	if first := space.Seq(c.Unlogged.Load()); first != 0 {
		n := len(dst)
		for n > had && dst[n-1].Seq >= first {
			n--
		}
		clear(dst[n:])
		dst = dst[:n]
	}
	return dst, err
}

// ReadLoggedOf is ReadLogged for one space, and for changes that share a zero point. It also returns the last Seq that it
// has passed.
func (c *Hosted) ReadLoggedOf(dst []space.Change, id space.ID, after space.Seq, maxBytes int) ([]space.Change, space.Seq, error) {
	through := c.LastLogged()
	return private.Space.ReadSpace(c.Changelog(), dst, id, after, min(through, c.EpochInfo().sameZeroThrough(after+1)), maxBytes)
}

// Logged waits until everything that has been readable so far is in the log.
func (h *Group) Logged(ctx context.Context) error {
	if err := h.Raft.Logged(ctx); err != nil {
		return UnloggedRead(err)
	}
	return nil
}

// UnloggedRead returns the error of a read whose result has not reached the log.
func UnloggedRead(err error) error {
	return fmt.Errorf("%w: what was read is not on disk: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
}

// FoundLogged waits until the results in found, which answer the leading gets, are in the log.
func (h *Group) FoundLogged(ctx context.Context, gets []rpc.Get, found []rpc.Found) error {
	if h.Raft.Unlogged() == nil {
		return nil
	}
	for i := range found {
		if p := h.FSM.Partition(gets[i].Partition); p == nil || !p.Logged(&found[i]) {
			return h.Logged(ctx)
		}
	}
	return nil
}

// Cut runs fn between two commands, and returns once everything that fn saw is in the log. fn may
// have run even if Cut returns an error.
func (h *Group) Cut(ctx context.Context, fn func()) error {
	if err := h.Raft.Inspect(ctx, fn); err != nil {
		return err
	}
	return h.Logged(ctx)
}
