package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// readLoading answers the first of the reads of a group whose first state is still being
// loaded from stores, those of one partition.
//
// Nothing is applied to a group before the control group has approved of its first
// state, so until then an entry is what the store has that its partition is loaded from.
// Whether that was so when it was looked up, the control group is asked afterwards. What
// the store alone cannot tell waits for the partition, as writes do.
func (n *Node) readLoading(ctx context.Context, id GroupID, gets []Get) ([]Found, error) {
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
	found, stands, err := n.lookup(ctx, cmp.Or(src.Member, g.Bootstrap.Member), gets)
	if err != nil {
		return nil, fmt.Errorf("%w: group %d is being loaded: %w", ErrUnavailable, id, rpc.WithoutDoubt(err))
	}
	// Only the partition's clock tells whether a lease has ended.
	leased := slices.ContainsFunc(found, func(f Found) bool { return f.Entry.Deadline != space.Never })
	if leased || stands != (space.Position{History: src.History, Seq: src.Seq}) {
		return nil, &NotLeaderError{Group: id}
	}
	if err := n.agree(ctx); err != nil {
		return nil, err
	}
	if _, now, ok := n.loading(id); !ok || now != attempt {
		return nil, &NotLeaderError{Group: id}
	}
	return found, nil
}

// loading returns a group whose first state is being made, and which attempt at it
// that is.
func (n *Node) loading(id GroupID) (g *Group, attempt uint64, ok bool) {
	g, ok = n.control.State().Group(id)
	if !ok || g.Stage != Bootstrapping {
		return nil, 0, false
	}
	return g, g.Bootstrap.Attempt, true
}
