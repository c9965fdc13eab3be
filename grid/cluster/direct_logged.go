package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// maxDirectCommand limits the size of the command buffer that a Direct keeps for reuse.
const maxDirectCommand = 64 << 10

func (n *localNode) DirectLogged(ctx context.Context, d *directAccess, ops []space.Op) bool {
	if d.ctx = ctx; len(ops) > 0 {
		d.first = &ops[0]
	}
	// Writes under a handler's context take the regular path, which checks them.
	if (len(ops) == 0 || hosting.RunOf(ctx) == nil) && n.Direct(d) {
		return true
	}
	d.Close()
	return false
}

// likelyDirect reports whether an operation is likely enough to qualify for the fast path to be
// worth waiting for the group.
func (n *localNode) likelyDirect(o *space.Op) bool {
	switch o.Code {
	case space.OpWrite, space.OpTake, space.OpChange, space.OpRenew, space.OpStructure:
		def, ok := n.Cluster.State().SpaceByID(o.Space)
		return ok && !def.Archives()
	default:
		return false
	}
}

// doLogged is Do for a partition with a log. The caller holds the partition's lock.
func (d *directAccess) doLogged(p *directPartition, ops []space.Op, results []space.Result) bool {
	now := p.base.Add(d.since)
	done := p.DirectLogged(&d.scratch, now, ops, results, func(command []byte) bool {
		d.command = group.AppendCommand(d.command[:0], p.ID(), now, command)
		receipt := d.held.Raft.Log(d.command)
		if receipt == nil {
			return false
		}
		d.expect(receipt)
		p.RunAhead()
		return true
	})
	if done {
		d.held.deferred.add(p.ID(), p.Granted())
	}
	return done
}

// expect adds a sync future for Logged to wait on. r may be nil.
func (d *directAccess) expect(r *replica.Receipt) {
	if r != nil && !slices.Contains(d.receipts, r) {
		d.receipts = append(d.receipts, r)
	}
}

func (d *directAccess) Logged(ctx context.Context) (read, write error) {
	for _, r := range d.receipts {
		if err := d.await(ctx, r); err != nil {
			return group.UnloggedRead(err), rpc.Indeterminate(err)
		}
	}
	d.Forget()
	return nil, nil
}

func (d *directAccess) Forget() {
	clear(d.receipts)
	d.receipts = d.receipts[:0]
}

func (d *directAccess) await(ctx context.Context, r *replica.Receipt) error {
	select {
	case <-r.Done():
		return r.Err()
	default:
	}
	var late <-chan time.Time
	if _, bounded := ctx.Deadline(); !bounded {
		if d.patience == nil {
			d.patience = time.NewTimer(router.DefaultTimeout)
		}
		d.patience.Reset(router.DefaultTimeout)
		defer d.patience.Stop()
		late = d.patience.C
	}
	select {
	case <-r.Done():
		return r.Err()
	case <-late:
		return fmt.Errorf("the disk has not finished a write in %v", router.DefaultTimeout)
	case <-ctx.Done():
		return fmt.Errorf("the disk has not finished a write: %w", context.Cause(ctx))
	}
}

// tail implements replica.GroupConfig.OnTail.
func (h *groupReplica) tail() (logged func()) {
	var (
		ahead []*group.Hosted
		lasts []space.Seq
	)
	for _, p := range h.FSM.All() {
		if p.Unlogged.Load() != 0 {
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
			p.Unlogged.Store(uint64(first))
			touched[i] = p.ID()
		}
		for _, g := range grants {
			h.FSM.Granted(g.partition, g.grants)
		}
		h.applied(touched)
	}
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
