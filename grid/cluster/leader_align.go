package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// extraTime is how long a replica must be absent from the table before it is removed from the
	// group. The leader's copy of the table may be stale.
	extraTime = 2 * time.Second
	// preferAfter is how long a leader that is not the preferred replica waits before it transfers
	// leadership. preferAgain is the retry interval.
	preferAfter = time.Second
	preferAgain = 5 * time.Second
	// preferBack is how long the preferred replica's member must have been alive again before it is given the
	// leadership. After a network partition, gossip hears from a member before that member's own connections have
	// been dialed again. Until then it cannot ask for votes, and the group would have no leader.
	preferBack = 2 * time.Second
)

// align reconciles the raft membership with the table, one change per round. In order of priority it
// removes outlived and stale replicas, adds missing ones, removes extra ones, takes the next
// placement step, and transfers leadership to the preferred replica.
func (lp *leaderLoop) align(ctx context.Context) error {
	s := lp.Control.State()
	g, ok := s.Group(lp.ID)
	if !ok || g.Stage != Serving {
		return nil
	}
	members := lp.Members()
	if former, ok := outlived(s, g, members); ok && former != lp.Self {
		return lp.Raft.Remove(ctx, former)
	}
	if done, err := lp.dismissStale(ctx, members); done || err != nil {
		return err
	}
	settled, err := completeGroup(ctx, lp.Group, s, g, members)
	if err != nil || !settled {
		return err
	}
	if done, err := lp.removeExtra(ctx, g, members); done || err != nil {
		return err
	}
	if done, err := lp.move(ctx, s, g); done || err != nil {
		return err
	}
	return lp.prefer(ctx, s, g)
}

// outlived returns a replica of the group for which a later incarnation is known. It must be removed
// before its successor votes. It will never respond again, and with both in the group a quorum would
// be three of four, so losing the same member once more would stop the group for good.
func outlived(s *State, g *Group, members map[replica.ServerID]bool) (replica.ServerID, bool) {
	for id := range members {
		if m, ok := s.Member(MemberID(id.Member)); ok && id.Incarnation < m.Incarnation+control.ReplicaLife(g, m.ID)-1 {
			return id, true
		}
	}
	return replica.ServerID{}, false
}

// superseded reports whether a replica in the table belongs to an earlier incarnation of its member.
// The table lists it until its successor votes.
func superseded(r Replica, s *State) bool {
	m, ok := s.Member(r.Member)
	return ok && m.Incarnation > r.Incarnation
}

// completeGroup adds the next replica that is in the table but not in the group, or promotes it to voter.
// It reports whether no replica is left to add or wait for.
func completeGroup(ctx context.Context, h *group.Group, s *State, g *Group, members map[replica.ServerID]bool) (settled bool, err error) {
	settled = true
	for _, r := range g.Replicas {
		if m, ok := s.Member(r.Member); ok && m.State == Lost || superseded(r, s) {
			continue
		}
		id := serverID(g, r)
		votes, there := members[id]
		switch {
		case !there:
			return false, h.Raft.AddLearner(ctx, id)
		case !votes && r.Role == Voter && h.Raft.CaughtUp(id):
			return false, h.Raft.AddVoter(ctx, id)
		case !votes && r.Role == Voter && !control.IsAway(s, r.Member):
			settled = false
		}
	}
	return settled, nil
}

// promoteVoters adds the other voters to a group that this replica has bootstrapped and that does not
// serve yet.
func (h *groupReplica) promoteVoters() {
	s := h.n.Cluster.State()
	g, ok := s.Group(h.ID)
	if !ok || g.Stage != Bootstrapping || g.Bootstrap.Attempt != h.Attempt || g.Bootstrap.Member != h.n.ID {
		return
	}
	ctx, cancel := context.WithTimeout(h.Ctx, takeOverTime)
	defer cancel()
	if _, err := completeGroup(ctx, &h.Group, s, g, h.Members()); err != nil && h.Ctx.Err() == nil {
		h.Log.Debug("a replica is not added yet", "err", err)
	}
}

// votersPromoted reports whether all voters of the table that are alive and not leaving have been
// promoted. With fewer, the group might not survive the loss of one.
func (h *groupReplica) votersPromoted(g *Group) bool {
	members := h.Members()
	for _, r := range g.Replicas {
		if r.Role == Voter && !members[serverID(g, r)] && h.n.Staying(r.Member) {
			return false
		}
	}
	return members[h.Self]
}

// serverID returns a replica's raft identity. Each incarnation of a replica gets a new one, so that
// the remains of an earlier incarnation, whose log may have the same positions, are never mistaken
// for the current one.
func serverID(g *Group, r Replica) replica.ServerID {
	return replica.ServerID{Member: string(r.Member), Incarnation: r.Incarnation + control.ReplicaLife(g, r.Member) - 1}
}

// removeExtra removes a replica that has been absent from the table for extraTime.
func (lp *leaderLoop) removeExtra(ctx context.Context, g *Group, members map[replica.ServerID]bool) (done bool, err error) {
	wanted := map[replica.ServerID]bool{}
	for _, r := range g.Replicas {
		wanted[serverID(g, r)] = true
	}
	for id := range members {
		if wanted[id] {
			continue
		}
		if lp.extra.id != id {
			lp.extra.id, lp.extra.since = id, time.Now()
			return true, nil
		}
		switch {
		case time.Since(lp.extra.since) < extraTime:
			return true, nil
		case id == lp.Self:
			lp.HandOver(ctx)
			return true, nil
		}
		return true, lp.Raft.Remove(ctx, id)
	}
	lp.extra.id = replica.ServerID{}
	return false, nil
}

// move takes the next step towards the desired placement, if there is one. Below space.LevelManaged
// the table changes first and the group follows. A live replica stays until the other stores hold the
// archived entries.
func (lp *leaderLoop) move(ctx context.Context, s *State, g *Group) (done bool, err error) {
	if s.Level >= space.LevelManaged {
		return lp.exchange.step(ctx, s, g)
	}
	for _, m := range Desired(s) {
		if m.Group != lp.ID {
			continue
		}
		step := m.Next(g)
		if step.Kind == Promote && !lp.Raft.CaughtUp(serverID(g, step.Replica)) {
			return true, nil
		}
		if lp.needed(s, &step) && !lp.archiver.AllStoresHaveArchive(ctx, step.Replicas) {
			// A dead replica can be removed at once, which makes way for its successor.
			dead := slices.IndexFunc(m.Remove, func(r Replica) bool { return !lp.member.SeemsAlive(r.Member) })
			if dead < 0 {
				return false, nil
			}
			step.Replica = m.Remove[dead]
			step.Replicas = slices.DeleteFunc(slices.Clone(g.Replicas), func(r Replica) bool { return r == step.Replica })
		}
		reply, err := lp.member.Decide(ctx, &SetReplicas{Group: g.ID, Version: g.Version, Replicas: step.Replicas})
		if err == nil {
			err = reply.Err()
		}
		if err != nil {
			return true, fmt.Errorf("move group %d: %w", g.ID, err)
		}
		return true, nil
	}
	return false, nil
}

// needed reports whether a step removes a live voter, whose store the others may still need.
func (lp *leaderLoop) needed(s *State, step *Step) bool {
	r := step.Replica
	return step.Kind == Remove && r.Role == Voter && !superseded(r, s) && lp.member.SeemsAlive(r.Member)
}

// prefer transfers leadership to the preferred replica, so that leaders are spread as placement
// intends, or away from a member that should not lead. It does nothing while replicas have diverged: operators
// repair them from the leader's state, and another leader would serve different values.
func (lp *leaderLoop) prefer(ctx context.Context, s *State, g *Group) (err error) {
	self := MemberID(lp.Self.Member)
	successors := control.Successors(s, g, self)
	if len(successors) == 0 {
		return nil
	}
	// A leader that may stay has one successor, the preferred replica, and can wait for it.
	if control.ShouldLead(s, self) {
		if !lp.Staying(successors[0].Member) {
			lp.missed = time.Now()
		}
		if time.Since(lp.missed) < preferBack {
			return nil
		}
	}
	if time.Since(lp.l.Started) < preferAfter || time.Since(lp.offered) < preferAgain || len(lp.verifier.differing()) > 0 {
		return nil
	}
	members := lp.Members()
	for _, r := range successors {
		if to := serverID(g, r); members[to] && lp.Raft.CaughtUp(to) && lp.Staying(r.Member) && !lp.Deploying(r.Member) {
			if lp.offered = time.Now(); !lp.hasUnits(ctx, r.Member) {
				continue
			}
			if err = lp.Transfer(ctx, to); err == nil {
				break
			}
		}
	}
	return err
}

// stepDown transfers leadership away from a member that should not lead. Unlike align, it does not wait until the
// group's replicas have settled.
func (lp *leaderLoop) stepDown(ctx context.Context) error {
	s := lp.Control.State()
	if lp.ext.deploying() {
		return lp.yield(ctx, s)
	}
	if g, ok := s.Group(lp.ID); ok && !control.ShouldLead(s, MemberID(lp.Self.Member)) {
		return lp.prefer(ctx, s, g)
	}
	return nil
}
