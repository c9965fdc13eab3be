package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	// weighEvery is how often the size and load of the partitions are collected in a stable cluster.
	// unevenTime is how long an imbalance must be worth fixing before partitions move.
	weighEvery = 30 * time.Second
	unevenTime = 5 * time.Minute
	// restTime is the cooldown of a partition after a move, unless the wanted number of groups
	// changes.
	restTime = 10 * time.Minute
	// firstSetback is the backoff after an aborted move. It doubles up to restTime.
	firstSetback = 5 * time.Second
)

// groupBalancer adjusts the number of groups to the number of members, and balances the partitions
// over the groups. It belongs to a membershipController, and takes one step per round.
type groupBalancer struct {
	n *localNode

	want   int       // the wanted number of groups
	steady time.Time // when want last changed; zero if an operator has asked for the change
	policy string    // that the last round saw, as groupsSetting returns it

	planner groupPlanner

	weighed time.Time
	pays    time.Time // since when moves have been worthwhile; zero if they are not
	moved   map[space.PartitionID]time.Time

	givenUp uint64 // the last move that was aborted
	setback time.Duration
	resume  time.Time
}

func (sp *groupBalancer) round(ctx context.Context) error {
	n, s, now := sp.n, sp.n.Cluster.State(), time.Now()
	x, have := control.ScaleOf(s), len(s.Groups)
	sp.noteWanted(s, now)
	sp.noteSetback(x.GivenUp, now)
	if err := sp.planner.round(ctx, s, now); err != nil || n.Cluster.State() != s {
		return err
	}
	delay := x.Pace().GrowAfter
	switch {
	case control.HasGroupPlan(s): // the planner has waited
		delay = 0
	case sp.want < have:
		delay = x.Pace().ShrinkAfter
	}
	missing := slices.ContainsFunc(membership.KeptMembers(s), func(id MemberID) bool { return !n.SeemsAlive(id) })
	if missing || rebalanceBlocker(s, sp.planner.surveys) != "" || now.Before(sp.resume) || x.Follow && sp.want != have && now.Sub(sp.steady) < delay {
		return nil
	}
	retire := &control.RetireGroup{Group: GroupID(have)}
	switch {
	case sp.want > have:
		if have == 1 && sp.policy == scale.PreferOne {
			n.Log.Warn("the group is split, because there are more members than copies; transactions across groups need two-phase commit",
				"to_keep_one", scale.KeepOneGroup)
		}
		n.Log.Info("a group is added", "group", have+1)
		return n.DecideOrFail(ctx, &control.AddGroup{Group: GroupID(have + 1)})
	case sp.want < have && control.Try(s, retire).Code == OK:
		n.Log.Info("a group is retired", "group", have)
		return n.DecideOrFail(ctx, retire)
	case sp.want < have, x.Uneven, have > 1 && now.Sub(cmp.Or(sp.weighed, sp.steady)) >= weighEvery:
		sp.weighed = now
		return sp.spread(ctx, s)
	}
	return nil
}

// noteWanted starts the delay when the wanted number of groups changes. The delay guards against
// members that come and go, so a merge that an operator asks for does not wait.
func (sp *groupBalancer) noteWanted(s *State, now time.Time) {
	if want := control.WantedGroups(s); want != sp.want {
		sp.want, sp.steady = want, now
		clear(sp.moved)
	}
	policy := groupsSetting(s)
	if sp.policy != "" && sp.policy != policy {
		sp.planner.told = control.KeepsFewestGroups(s)
		if policy == scale.PreferOne && sp.want == 1 {
			sp.steady = time.Time{}
		}
	}
	sp.policy = policy
}

// rebalanceBlocker returns why groups and partitions cannot be rebalanced at the moment, or "". A replica
// that waits for memory blocks nothing, because moves may make room for it. all may be nil.
func rebalanceBlocker(s *State, all surveys) string {
	switch x := control.ScaleOf(s); {
	case x.Manual:
		return "moves are manual (spacegrid scale set --moves auto)"
	case len(x.Away) > 0:
		return fmt.Sprintf("member %s takes no copies", x.Away[0].Member)
	case !membership.AllBegun(s):
		return "a group has yet to begin"
	case slices.ContainsFunc(Desired(s), func(m Move) bool { return !all.group(m.Group).NoMemory }):
		return "replicas move first"
	}
	return ""
}

// noteSetback starts a backoff when a move was aborted, and ends it when one has succeeded. A move
// that is aborted during a backoff was no retry, so it does not double the delay.
func (sp *groupBalancer) noteSetback(last control.GivenUp, now time.Time) {
	switch last.ID {
	case 0:
		sp.setback, sp.resume = 0, time.Time{}
	case sp.givenUp:
	default:
		if !now.Before(sp.resume) {
			sp.setback = min(max(2*sp.setback, firstSetback), restTime)
		}
		sp.givenUp, sp.resume = last.ID, now.Add(sp.setback)
		delete(sp.moved, last.Partition)
	}
}

// spread starts the first move of the plan that is currently allowed.
func (sp *groupBalancer) spread(ctx context.Context, s *State) error {
	n, x := sp.n, control.ScaleOf(s)
	weights, whole := surveyCollector{n}.all(ctx, s).weights(s)
	if !whole {
		return errUnsettled
	}
	for p, at := range sp.moved {
		weights[p].Stays = weights[p].Stays || time.Since(at) < restTime
	}
	moves := control.Balance(s, sp.want, weights)
	if !x.Uneven && sp.want == len(s.Groups) {
		if !control.Pays(s, weights, moves) {
			sp.pays = time.Time{}
		} else if sp.pays = cmp.Or(sp.pays, time.Now()); time.Since(sp.pays) >= unevenTime {
			sp.pays = time.Time{}
			return n.DecideOrFail(ctx, &control.SetUneven{Uneven: true})
		}
		return nil
	}
	if len(moves)+len(x.Moves) == 0 {
		return n.DecideOrFail(ctx, &control.SetUneven{})
	}
	if x.GivenUp.ID != 0 { // a partition that cannot move must not block the others
		rand.Shuffle(len(moves), func(i, j int) { moves[i], moves[j] = moves[j], moves[i] })
	}
	for _, m := range moves {
		if c := (&MovePartition{Partition: m.Partition, To: m.To}); control.Try(s, c).Code == OK {
			err := n.DecideOrFail(ctx, c)
			if err == nil {
				sp.moved[m.Partition] = time.Now()
			}
			return err
		}
	}
	return nil
}
