package cluster

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// historyBase returns the starting seq for a history that may follow a loss of changes: the wall
// clock in microseconds. A stored counter would not work, because the same copy can be restored
// twice. The value is above every earlier seq unless a partition has averaged a million changes a
// second, and is exact as a JSON number until the year 2255.
//
// Below space.LevelAtomic it is 0, because older members could not read such a history.
func (n *localNode) historyBase() space.Seq {
	if n.Cluster.State().Level < space.LevelAtomic {
		return 0
	}
	return space.Seq(max(1, n.cfg.Wall().UnixMicro()))
}

// promotionGap is more changes than a partition of a replaced site can have made after the fork.
const promotionGap = 1 << 32

// baseAfter is historyBase for a partition that is loaded at a seq. Once a site has been promoted, the seqs may come from the clock
// of another site, so this member's clock alone does not keep them rising.
func (n *localNode) baseAfter(origin space.Seq) space.Seq {
	if seal.ParseSite(n.Cluster.State().Backups()).Generation > 1 {
		return max(n.historyBase(), origin+promotionGap)
	}
	return n.historyBase()
}

// emptyBase returns the base for the partitions of g that begin empty: 0 in a new grid, whose
// versions count from 1, and historyBase if the grid may have had them before.
func (n *localNode) emptyBase(ctx context.Context, g *Group) space.Seq {
	base := n.historyBase()
	if base == 0 || !slices.ContainsFunc(g.Bootstrap.Sources, func(s Source) bool { return s.Kind == FromNothing }) {
		return 0
	}
	if g.Bootstrap.Attempt > 1 || n.cfg.Store != nil && n.storesHaveBegun(ctx) {
		return base
	}
	return 0
}

// storesHaveBegun reports whether any store records that all partitions have served. A member that
// does not answer is treated as having no store.
func (n *localNode) storesHaveBegun(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, membership.CallTime)
	defer cancel()
	return slices.ContainsFunc(n.Cluster.State().Members, func(m Member) bool {
		if m.ID != n.ID && !n.SeemsAlive(m.ID) {
			return false
		}
		stored, err := n.StoredOf(ctx, m.ID)
		return err == nil && stored.Begun
	})
}

// Base tells a pump where the history began, if it skipped seqs.
func (s *storeSource) Base() space.Base {
	if p := s.h.FSM.PartitionOrFrozen(s.id); p != nil {
		return p.Base()
	}
	return space.Base{}
}
