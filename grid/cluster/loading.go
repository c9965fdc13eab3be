package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// readLoading serves reads from a store while a group is still loading its initial state. It
// answers the leading gets that are for one partition.
//
// Nothing is applied to a group before the control group has approved its initial state. Until
// then, the store that a partition is loaded from has the current value of every entry. After the
// lookup, the control group is asked to confirm that the group was still loading. Reads that the
// store cannot answer alone wait for the partition, as writes do.
func (n *localNode) readLoading(ctx context.Context, id GroupID, gets []Get) ([]Found, error) {
	g, attempt, ok := n.loading(id)
	if !ok || len(gets) == 0 {
		return nil, &NotLeaderError{Group: id}
	}
	p := gets[0].Partition
	if end := slices.IndexFunc(gets, func(get Get) bool { return get.Partition != p }); end > 0 {
		gets = gets[:end]
	}
	at := slices.IndexFunc(g.Bootstrap.Sources, func(s Source) bool { return s.Partition == p && s.Kind == FromStore })
	if at < 0 {
		return nil, &NotLeaderError{Group: id}
	}
	src := &g.Bootstrap.Sources[at]
	found, stands, err := n.capacity.Lookup(ctx, cmp.Or(src.Member, g.Bootstrap.Member), gets)
	if err != nil {
		return nil, fmt.Errorf("%w: group %d is being loaded: %w", ErrUnavailable, id, rpc.WithoutDoubt(err))
	}
	// Only the partition's clock can tell whether a lease has expired.
	leased := slices.ContainsFunc(found, func(f Found) bool { return f.Entry.Deadline != space.Never })
	if leased || needsElements(gets, found) || n.missesRow(gets, found) || stands != (space.Position{History: src.History, Seq: src.Seq}) {
		return nil, &NotLeaderError{Group: id}
	}
	if err := n.Agree(ctx); err != nil {
		return nil, err
	}
	if _, now, ok := n.loading(id); !ok || now != attempt {
		return nil, &NotLeaderError{Group: id}
	}
	return found, nil
}

// loading returns a group that is bootstrapping, and the number of the attempt.
func (n *localNode) loading(id GroupID) (g *Group, attempt uint64, ok bool) {
	g, ok = n.Cluster.State().Group(id)
	if !ok || g.Stage != Bootstrapping {
		return nil, 0, false
	}
	return g, g.Bootstrap.Attempt, true
}

// missesRow reports whether a store lacks a key of a reader's space. Only the partition can tell
// whether that means "not found".
func (n *localNode) missesRow(gets []Get, found []Found) bool {
	for i := range found {
		if def, ok := n.Cluster.State().SpaceByID(gets[i].Space); ok && def.Source.Number != 0 && found[i].Code != space.OK {
			return true
		}
	}
	return false
}

// needsElements reports whether a read asks for the elements of a structure, or waits for some. A store's
// lookup returns only the entry.
func needsElements(gets []Get, found []Found) bool {
	for i := range found {
		if q := gets[i].Query; q != nil && (q.Await || found[i].Entry.Kind.IsStructure()) {
			return true
		}
	}
	return false
}

// checkNothingUnfinished fails while a partition is loading if this member's store has transactions for it that
// were unfinished at the stop. The stored entries lack their writes, which other partitions may show.
func (n *localNode) checkNothingUnfinished(ctx context.Context, p space.PartitionID) error {
	if table := n.Cluster.State().Table; int(p) < len(table) {
		if g, ok := n.Cluster.State().Group(table[p]); ok && g.Stage == Serving {
			return nil
		}
	}
	if n.storedAtStart.Load() == nil {
		stored, err := n.Stored(ctx)
		if err != nil {
			return err
		}
		n.storedAtStart.Store(&stored)
	}
	if slices.ContainsFunc(n.storedAtStart.Load().Partitions, func(s StoredPartition) bool { return s.ID == p && s.Unfinished != 0 }) {
		return fmt.Errorf("%w: partition %d has transactions to finish first", ErrUnavailable, p)
	}
	return nil
}
