package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Direct is the single-member fast path. When one member is the whole grid, there are no other
// replicas to agree with, so a caller in its process can operate on the partitions in place,
// without command identities or a hand-off to another goroutine. An in-memory member also skips the
// log: see [Node.Direct]. A member with a data directory applies first and logs afterwards: see
// [Node.DirectLogged]. Whatever the fast path declines goes through the [Router].
//
// A Direct is used by one goroutine between Node.Direct and Close, and can be reused.
type Direct struct {
	// access is nil or a *directAccess, behind an interface for the same reason as Node.local. Calls use a
	// type assertion, so that they stay static and their arguments do not escape.
	access interface{ Forget() }
}

// accessOf returns the state of d, which it allocates at the first use.
func accessOf(d *Direct) *directAccess {
	a, ok := d.access.(*directAccess)
	if !ok {
		a = new(directAccess)
		d.access = a
	}
	return a
}

// Direct prepares d and reports whether the fast path may be available, which requires this member
// to be the whole grid. If it returns true, Close d after use. The member may be unable to apply
// anything else until then, so do not make blocking requests in between. With a data directory, d
// can only read.
func (n *Node) Direct(d *Direct) bool { return localOf(n).Direct(accessOf(d)) }

// DirectLogged is like [Node.Direct], but can also write on a member with a data directory. The
// results of Get and Do are provisional until [Direct.Logged], called after Close, confirms them.
// ops are the operations that will be passed to Do. If there are any, this call and the following
// ones may block on a disk write, until ctx ends at the latest.
func (n *Node) DirectLogged(ctx context.Context, d *Direct, ops []space.Op) bool {
	return localOf(n).DirectLogged(ctx, accessOf(d), ops)
}

// Close releases the group and notifies the readers of its changelogs.
func (d *Direct) Close() { accessOf(d).Close() }

// Writes reports whether Do may succeed. If it is false, only Get can.
func (d *Direct) Writes() bool { return accessOf(d).Writes() }

// Expect announces that an entry is about to be read or written. Fetch prefetches all announced
// entries into the processor's cache together, which is faster than one cache miss after another.
// key is retained until then.
func (d *Direct) Expect(p space.PartitionID, id space.ID, key []byte, writes bool) {
	accessOf(d).Expect(p, id, key, writes)
}

// Fetch prefetches the entries announced by Expect.
func (d *Direct) Fetch() { accessOf(d).Fetch() }

// Get looks up an entry and reports whether it could. If not, the read must go through the
// [Router].
func (d *Direct) Get(get *Get, found *Found) bool { return accessOf(d).Get(get, found) }

// Do runs operations on keys of one partition, and reports whether it did. If not, they had no
// effect and must go through the [Router]. results gets one result for each operation, which the
// caller owns as with [space.Partition.Direct].
func (d *Direct) Do(id space.PartitionID, ops []space.Op, results []space.Result) bool {
	return accessOf(d).Do(id, ops, results)
}

// Logged blocks until everything that d has written and read since [Direct.Forget] is on disk. It
// gives up when ctx ends, or after 10 seconds if ctx has no deadline. It then returns an
// ErrUnavailable as the outcome of all those reads, and an ErrIndeterminate as the outcome of all
// those writes, and may be called again.
func (d *Direct) Logged(ctx context.Context) (read, write error) {
	if d.access == nil {
		return nil, nil
	}
	return accessOf(d).Logged(ctx)
}

// Forget discards the sync futures that Logged would wait on.
func (d *Direct) Forget() {
	if d.access != nil {
		d.access.Forget()
	}
}
