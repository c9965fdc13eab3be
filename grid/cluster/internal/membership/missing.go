package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// maxMissingNamed limits the missing partitions that a message lists. The rest are only counted.
const maxMissingNamed = 8

// errMissing postpones a group's bootstrap until a store has its partitions.
var errMissing = errors.New("cluster: partitions are missing")

// AllBegun reports whether every partition of the grid has served. From then on, a partition that
// no store has is lost rather than new.
func AllBegun(s *control.State) bool {
	return s.Formed() && !slices.ContainsFunc(s.Groups, func(g control.Group) bool { return g.Stage != control.Serving })
}

// missing returns the partitions that would start empty although they existed before. They existed
// if the group has served, or if a store records that all groups have.
func missing(group *control.Group, from []control.Source, stored map[control.MemberID]StoredGrid) []space.PartitionID {
	had := group.Stage == control.Serving
	for _, grid := range stored {
		had = had || grid.Begun
	}
	if !had {
		return nil
	}
	var ps []space.PartitionID
	for i := range from {
		if from[i].Kind == control.FromNothing {
			ps = append(ps, from[i].Partition)
		}
	}
	return ps
}

// sources chooses the sources that a group bootstraps from. It fails with errMissing if a partition
// is lost and the operator has not accepted the loss.
func (g *controlReconciler) sources(s *control.State, group *control.Group, stored map[control.MemberID]StoredGrid) ([]control.Source, error) {
	if err := checkMoments(stored); err != nil {
		return nil, fmt.Errorf("%w: %w", errMissing, err)
	}
	from := sources(s.PartitionsOf(group.ID), group.Replicas, stored)
	lost := missing(group, from, stored)
	if g.cfg.Store == nil || len(lost) == 0 { // without stores, no data outlives its group
		return from, nil
	}
	if g.plane.disk.AcceptsLoss() {
		g.Log.Warn("partitions begin empty, since no store has them; what they held is lost", "group", group.ID, "partitions", nameSome(lost))
		return from, nil
	}
	return nil, fmt.Errorf("%w: the grid had partitions %s of group %d, and no store of a member has them: bring back the stores that do, "+
		"or accept the loss (AcceptLoss, --accept-loss)", errMissing, nameSome(lost), group.ID)
}

func nameSome(ps []space.PartitionID) string {
	var b strings.Builder
	for i, p := range ps {
		switch {
		case i == maxMissingNamed:
			fmt.Fprintf(&b, " and %d more", len(ps)-i)
			return b.String()
		case i > 0:
			b.WriteString(", ")
		}
		fmt.Fprint(&b, p)
	}
	return b.String()
}

// reportMissing publishes the missing partitions in the status, and logs a warning when they
// change.
func (g *controlReconciler) reportMissing(err error) {
	if err == nil {
		g.plane.Missing.Store(nil)
		return
	}
	text := err.Error()
	if before := g.plane.Missing.Swap(&text); before == nil || *before != text {
		g.Log.Warn("a part of the grid does not start", "err", err)
	}
}
