package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/router"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

// maxDirectCommand bounds the command whose memory a Direct keeps.
const maxDirectCommand = 64 << 10

// DirectLogged is [Node.Direct] that also writes with a folder. What Get and Do have given counts only
// when [Direct.Logged] has said so, after Close. ops are those that Do is going to be asked for. If there
// are any, this and the calls that follow may wait for a write to the disk, no longer than ctx allows.
func (n *Node) DirectLogged(ctx context.Context, d *Direct, ops []space.Op) bool {
	if d.ctx = ctx; len(ops) > 0 {
		d.first = &ops[0]
	}
	// Writes with the context of a handler take the ordinary way, on which they are checked.
	if (len(ops) == 0 || hosting.RunOf(ctx) == nil) && n.Direct(d) {
		return true
	}
	d.Close()
	return false
}

// likelyDirect reports whether it is worth waiting to try an operation directly.
func (n *Node) likelyDirect(o *space.Op) bool {
	switch o.Code {
	case space.OpWrite, space.OpTake, space.OpChange, space.OpRenew:
		def, ok := n.control.State().SpaceByID(o.Space)
		return ok && def.MemoryLimit == 0
	default:
		return false
	}
}

// doLogged is Do for a partition that has a log, and whose lock the caller has.
func (d *Direct) doLogged(p *directPartition, ops []space.Op, results []space.Result) bool {
	now := p.base.Add(d.since)
	done := p.DirectLogged(&d.scratch, now, ops, results, func(command []byte) bool {
		d.command = appendCommand(d.command[:0], p.ID(), now, command)
		receipt := d.held.group.Log(d.command)
		if receipt == nil {
			return false
		}
		d.expect(receipt)
		p.runAhead()
		return true
	})
	if done {
		d.held.deferred.add(p.ID(), p.Granted())
	}
	return done
}

// expect has Logged wait for a receipt, which may be nil.
func (d *Direct) expect(r *replica.Receipt) {
	if r != nil && !slices.Contains(d.receipts, r) {
		d.receipts = append(d.receipts, r)
	}
}

// Logged waits until the disk has what d has written and read since [Direct.Forget]: until ctx ends, or
// for 10 seconds if that has no deadline. If it returns errors they are the outcomes of all those
// reads, an ErrUnavailable, and of all those writes, an ErrIndeterminate. It may be called again then.
func (d *Direct) Logged(ctx context.Context) (read, write error) {
	for _, r := range d.receipts {
		if err := d.await(ctx, r); err != nil {
			return unloggedRead(err), rpc.Indeterminate(err)
		}
	}
	d.Forget()
	return nil, nil
}

// Forget ends the interest in what Logged would wait for.
func (d *Direct) Forget() {
	clear(d.receipts)
	d.receipts = d.receipts[:0]
}

func (d *Direct) await(ctx context.Context, r *replica.Receipt) error {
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
