package router

import (
	"slices"
	"sort"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The processor time that a call takes, in percent of one run on a replica, as measured for a method that computes for 200 µs.
const (
	leaderCost   = 20  // of the leader, which checks and replicates the command, wherever the call runs
	followerCost = 13  // of each follower, which applies and stores it
	spareRunCost = 135 // of a run on a spare member, which reads over the network
)

// runShares are the weights with which a group's calls go to its leader, to each follower and to each spare member.
type runShares struct{ leader, follower, spare int }

// sharesOf makes the processor times of the members equal (water-filling): each gets runs until it is as busy as the others.
// So with many spare members, the leader gets none. Each spare member is shared by all groups.
func sharesOf(followers, spares, groups int) runShares {
	// runs returns the shares, in hundredths of a percent, that keep every member busy for so long.
	runs := func(level int) runShares {
		return runShares{100 * max(level-leaderCost, 0), 100 * max(level-followerCost, 0), 100 * 100 * level / spareRunCost / groups}
	}
	level := sort.Search(100+leaderCost, func(level int) bool {
		s := runs(level)
		return s.leader+followers*s.follower+spares*s.spare >= 100*100
	})
	return runs(level)
}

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

// runnerOf chooses among the voters of a group and the spare members, by the hash slot of a routing key, with the weights
// of sharesOf. The calls for one key go to one member, whose replica has the latest write of that key soonest.
func runnerOf(slot int, g *control.Group, leader control.MemberID, spares []control.MemberID, groups int) control.MemberID {
	followers := 0
	for _, x := range g.Replicas {
		if x.Role == control.Voter && x.Member != leader {
			followers++
		}
	}
	shares := sharesOf(followers, len(spares), groups)

	// A group has ranges of slots, which Fibonacci hashing spreads evenly over the total.
	const golden = 10125 // odd, and about 0.618 of space.Slots
	at := slot * golden % space.Slots * (shares.leader + followers*shares.follower + len(spares)*shares.spare) / space.Slots
	if at -= shares.leader; at < 0 {
		return leader
	}
	for _, x := range g.Replicas {
		if x.Role != control.Voter || x.Member == leader {
			continue
		}
		if at -= shares.follower; at < 0 {
			return x.Member
		}
	}
	return spares[at/shares.spare]
}
