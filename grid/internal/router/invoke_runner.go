package router

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The shares of a group's calls that its members run. A leader has the most other work: it checks and replicates all
// commands. A follower applies and stores them, and a spare member does neither. These make their processor times about
// equal for a method that computes for 200 µs.
const (
	leaderShare   = 6
	followerShare = 8
	spareShare    = 11
)

// spareMembers are the active members that hold no replica, as of one state.
type spareMembers struct {
	state *control.State
	ids   []control.MemberID
}

// spareMembers returns the active members that hold no replica, and none below space.LevelGroups.
func (r *Router) spareMembers(s *control.State) []control.MemberID {
	if known := r.followers.spares.Load(); known != nil && known.state == s {
		return known.ids
	}
	var ids []control.MemberID
	for i := range s.Members {
		m := &s.Members[i]
		holds := func(g control.Group) bool {
			_, ok := g.Replica(m.ID)
			return ok
		}
		if s.Level >= space.LevelGroups && m.State == control.Active && !slices.ContainsFunc(s.Groups, holds) {
			ids = append(ids, m.ID)
		}
	}
	r.followers.spares.Store(&spareMembers{s, ids})
	return ids
}

// followerFor returns the member that should run a call, and false if that is the leader. A member that could be chosen
// keeps the calls that begin in its own process.
func (r *Router) followerFor(x *pendingInvocation, route callroute.Route) (control.MemberID, bool) {
	s := r.State()
	g, ok := s.Group(x.group)
	if !ok || len(g.Replicas) == 0 || s.Level < space.LevelGroups && (len(s.Groups) != 1 || !control.PrefersOneGroup(s)) {
		return "", false
	}
	leader, spares := r.presumedLeader(g.ID, g, 0), r.spareMembers(s)
	if route == callroute.ToFollower {
		spares = nil
	}
	if self := r.cfg.Self; r.cfg.Local != nil && self != leader {
		if own, holds := g.Replica(self); holds || slices.Contains(spares, self) {
			return self, !holds || own.Role == control.Voter
		}
	}
	chosen := runnerOf(int(space.Slot(x.Key)), g, leader, spares, len(s.Groups))
	return chosen, chosen != leader
}

// runnerOf chooses among the voters of a group and the spare members, by the hash slot of a routing key, with weighted
// shares. The calls for one key go to one member, whose replica has the latest write of that key soonest. Each spare
// member is shared by all groups.
func runnerOf(slot int, g *control.Group, leader control.MemberID, spares []control.MemberID, groups int) control.MemberID {
	share := func(x control.Replica) int {
		switch {
		case x.Role != control.Voter:
			return 0
		case x.Member == leader:
			return leaderShare * groups
		}
		return followerShare * groups
	}
	total := spareShare * len(spares)
	for _, x := range g.Replicas {
		total += share(x)
	}
	if total == 0 {
		return leader
	}
	at := slot % total
	for _, x := range g.Replicas {
		if at -= share(x); at < 0 {
			return x.Member
		}
	}
	return spares[at/spareShare]
}
