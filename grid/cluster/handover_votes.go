package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// stopEvery is how often a stopping member checks whether its groups still need it.
	stopEvery = 200 * time.Millisecond
	// fewestVoters is the smallest group that has a quorum without one of its voters.
	fewestVoters = 3
)

func (n *localNode) PrepareStop(ctx context.Context) error {
	// Each member sets its flag before it reads those of the others. Of two that stop at once, at least
	// one therefore sees the other.
	n.dismissal.stopping.Store(true)
	// A handover takes two members that go, and enough others for all copies.
	if s := n.Cluster.State(); s.Copies < fewestVoters || len(membership.KeptMembers(s)) < s.Copies+2 || n.dismissal.ended.Load() {
		return nil
	}
	// The member hands over, or gives up, only when two surveys in a row agree. That gives the others in
	// a cluster that stops as a whole time to say so, and keeps one late answer from ending a handover.
	for round, was := 0, false; ; round++ {
		s := n.Cluster.State()
		all := surveyCollector{n}.all(ctx, s)
		needed := all.neededBy(s, n.ID)
		possible := all.canHandOver(s, needed)
		switch {
		case len(needed) == 0:
			return nil
		case round == 0, possible != was, ctx.Err() != nil:
		case !possible:
			n.Log.Info("too few members stay to take over the votes of this one", "groups", needed)
			return nil
		case s.Level < space.LevelOperations:
			return fmt.Errorf("cluster: groups %v have no quorum without this member, which cannot hand over its votes before spacegrid upgrade finish", needed)
		default:
			n.announceStop(ctx, s, needed)
		}
		if was = possible; !backoff.Pause(ctx, stopEvery) {
			return fmt.Errorf("cluster: groups %v have no quorum without this member, and no other has taken over yet (start it again): %w", needed, ctx.Err())
		}
	}
}

// announceStop records in the control state that this member is stopping, which makes the leaders
// replace replicas. The membershipController clears the record when the member is back.
func (n *localNode) announceStop(ctx context.Context, s *State, needed []int) {
	if a, _ := control.AbsenceOf(s, n.ID); a.Problem != "" {
		return
	}
	n.Log.Info("handing over votes before stopping", "groups", needed)
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	absence := control.Absence{Member: n.ID, Incarnation: n.Incarnation, Since: n.cfg.Wall().Unix(), Problem: control.Stopping}
	if err := n.DecideOrFail(ctx, &control.SetAbsence{Absence: absence}); err != nil {
		n.Log.Debug("the stop is not recorded yet", "err", err)
	}
}

// neededBy returns the groups, with the control group as 0, in which a member votes and whose other
// voters are no quorum. Only voters count that answer, are up to date and are not stopping.
func (all surveys) neededBy(s *State, id MemberID) []int {
	groups := []int{}
	for g := range len(s.Groups) + 1 {
		voters, current := all.voters(s, GroupID(g))
		others := 0
		for _, name := range current {
			if its := all[MemberID(name)]; its != nil && !its.Stopping && name != string(id) {
				others++
			}
		}
		if slices.Contains(voters, string(id)) && 2*others <= len(voters) {
			groups = append(groups, g)
		}
	}
	return groups
}

// canHandOver reports whether enough members stay to hold all copies, and the control group and one of
// the given groups have a quorum with which to change their membership.
func (all surveys) canHandOver(s *State, groups []int) bool {
	staying := 0
	for _, m := range s.Members {
		if its := all[m.ID]; its != nil && !its.Stopping && m.State == Active {
			staying++
		}
	}
	hasQuorum := func(g int) bool {
		voters, _ := all.voters(s, GroupID(g))
		answering := slices.DeleteFunc(slices.Clone(voters), func(name string) bool { return all[MemberID(name)] == nil })
		return 2*len(answering) > len(voters)
	}
	return staying >= s.Copies && hasQuorum(int(ControlGroup)) && slices.ContainsFunc(groups, hasQuorum)
}

// voters returns the voters of a group, and those of them that are up to date, as its leader reports
// them. During an election it falls back to the control state. Where nothing is known about progress,
// as with a leader of an earlier release, all voters count as up to date.
func (all surveys) voters(s *State, id GroupID) (voters, current []string) {
	led := all.group(id)
	if led.Current != nil {
		return led.Voters, led.Current
	}
	voters = led.Voters
	if g, ok := s.Group(id); ok && led.leader == "" {
		for _, r := range g.Replicas {
			if r.Role == Voter {
				voters = append(voters, string(r.Member))
			}
		}
	} else if led.leader == "" {
		for _, name := range s.Voters() {
			voters = append(voters, string(name))
		}
	}
	return voters, voters
}
