package membership

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/control"
)

// seenCluster has the members of a cluster that a blank member has seen since it started. If they only seem to be away, as
// under overload, the blank members that wait to be admitted must not form a second cluster, which would take over its sinks.
type seenCluster struct{ members []control.MemberID }

// note adds the peers that are part of a cluster.
func (s *seenCluster) note(peers []gossip.Peer) {
	for _, p := range peers {
		if p.Flags&gossip.FlagAdmitted != 0 && !slices.Contains(s.members, p.Member) {
			s.members = append(s.members, p.Member)
		}
	}
}

// checkEnded returns an error if a cluster was seen, and none of its members is among the peers, which are all blank.
func (s *seenCluster) checkEnded(peers []gossip.Peer) error {
	if len(s.members) == 0 || slices.ContainsFunc(peers, func(p gossip.Peer) bool { return slices.Contains(s.members, p.Member) }) {
		return nil
	}
	return fmt.Errorf("this member has seen a cluster with the members %v, and waits for them to return (to form a new cluster without them, restart it)", s.members)
}
