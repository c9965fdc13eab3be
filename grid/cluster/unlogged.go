package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// On a single member with a data directory, the partitions may be ahead of their log: see Direct. A
// power failure would undo the changes in this unsynced tail, so they must not be visible outside:
//
//   - Readers of entries wait for the log after reading (groupReplica.confirm, foundLogged, cut).
//   - Readers of a changelog see only the logged changes (hostedPartition.readLogged).
//   - A blocked command gets its reply once the change that satisfied it is logged
//     (deferredGrants).
//
// Only the counts and sizes shown to operators may include unlogged changes.

// runAhead records that the partition's next change may be unlogged. The caller must have write
// access to the partition.
func (c *hostedPartition) runAhead() {
	if c.unlogged.Load() == 0 {
		c.unlogged.Store(uint64(c.Changelog().Last() + 1))
	}
}

// logged reports whether the result of a lookup is known to be in the log already.
func (c *hostedPartition) logged(found *Found) bool {
	first := space.Seq(c.unlogged.Load())
	return first == 0 || found.Code == space.OK && found.Entry.Version < first
}

// lastLogged returns the seq of the last logged change.
func (c *hostedPartition) lastLogged() space.Seq {
	last := c.Changelog().Last()
	if first := space.Seq(c.unlogged.Load()); first != 0 {
		return min(last, first-1)
	}
	return last
}

// readLogged is Changelog.Read restricted to logged changes.
func (c *hostedPartition) readLogged(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error) {
	had := len(dst)
	dst, err := c.Changelog().Read(dst, after, maxBytes)
	if first := space.Seq(c.unlogged.Load()); first != 0 {
		n := len(dst)
		for n > had && dst[n-1].Seq >= first {
			n--
		}
		clear(dst[n:])
		dst = dst[:n]
	}
	return dst, err
}

// tail implements replica.GroupConfig.OnTail.
func (h *groupReplica) tail() (logged func()) {
	var (
		ahead []*hostedPartition
		lasts []space.Seq
	)
	for _, p := range h.fsm.all() {
		if p.unlogged.Load() != 0 {
			ahead, lasts = append(ahead, p), append(lasts, p.Changelog().Last())
		}
	}
	grants := h.deferred.take()
	return func() {
		touched := make([]space.PartitionID, len(ahead))
		for i, p := range ahead {
			first := lasts[i] + 1
			if p.Changelog().Last() == lasts[i] {
				first = 0
			}
			p.unlogged.Store(uint64(first))
			touched[i] = p.ID()
		}
		for _, g := range grants {
			h.fsm.granted(g.partition, g.grants)
		}
		h.applied(touched)
	}
}

// logged waits until everything that has been readable so far is in the log.
func (h *groupReplica) logged(ctx context.Context) error {
	if err := h.group.Logged(ctx); err != nil {
		return unloggedRead(err)
	}
	return nil
}

func unloggedRead(err error) error {
	return fmt.Errorf("%w: what was read is not on disk: %w", ErrUnavailable, rpc.WithoutDoubt(err))
}

// foundLogged waits until the results in found, which answer the leading gets, are in the log.
func (h *groupReplica) foundLogged(ctx context.Context, gets []Get, found []Found) error {
	if h.group.Unlogged() == nil {
		return nil
	}
	for i := range found {
		if p := h.fsm.partition(gets[i].Partition); p == nil || !p.logged(&found[i]) {
			return h.logged(ctx)
		}
	}
	return nil
}

// cut runs fn between two commands, and returns once everything that fn saw is in the log. fn may
// have run even if cut returns an error.
func (h *groupReplica) cut(ctx context.Context, fn func()) error {
	if err := h.group.Inspect(ctx, fn); err != nil {
		return err
	}
	return h.logged(ctx)
}

// deferredGrants holds replies to blocked commands until the changes that satisfied them are
// logged.
type deferredGrants struct {
	mu  sync.Mutex
	all []partitionGrants
}

type partitionGrants struct {
	partition space.PartitionID
	grants    []space.Grant
}

func (d *deferredGrants) add(p space.PartitionID, grants []space.Grant) {
	if len(grants) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, partitionGrants{p, slices.Clone(grants)})
}

func (d *deferredGrants) take() (all []partitionGrants) {
	d.mu.Lock()
	defer d.mu.Unlock()
	all, d.all = d.all, nil
	return all
}
