package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// A member whose units are not deployed yet cannot run their methods, so it should not lead. It says so by gossip, and
// leaders pass it over. Raft may still elect it. It then serves, because deployments need the grid and at a cold start
// no member has its units, and transfers the leadership as soon as a voter that has them is up to date. Nothing of this
// is replicated: it changes with every start, and must work without a quorum.

const (
	// yieldAgain is the pause between two attempts of a deploying leader to transfer its leadership.
	yieldAgain = 500 * time.Millisecond
)

// deployer is an Invoker whose handlers are registered some time after the member has started.
type deployer interface {
	// Deployed returns a channel that is closed once they are.
	Deployed() <-chan struct{}
	// Deploying calls each for the units that are missing, with what their deployment is doing.
	Deploying(each func(unit, step string))
}

// deploying reports whether this member's units are not deployed yet.
func (x *extensions) deploying() bool {
	if x.deployer == nil {
		return false
	}
	select {
	case <-x.deployer.Deployed():
		return false
	default:
		return true
	}
}

// announceDeployed tells the other members when the units have been deployed.
func (n *localNode) announceDeployed() {
	d := n.ext.deployer
	if d == nil || n.Gossip == nil {
		return
	}
	select {
	case <-d.Deployed():
		if err := n.Announce(); err != nil && n.Ctx.Err() == nil {
			n.Log.Warn("others are not told that this member has deployed its units, so it will not be asked to lead", "err", err)
		}
	case <-n.Ctx.Done():
	}
}

// hasUnits reports whether a member has deployed its units. It also asks the member, because gossip may still describe
// the process before a restart. Without an answer gossip decides, and a wrong transfer is undone by its receiver.
func (lp *leaderLoop) hasUnits(ctx context.Context, m MemberID) bool {
	if lp.Deploying(m) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	its, err := lp.replica.askSurvey(ctx, m)
	return err != nil || !its.Deploying
}

// yield transfers the leadership from a member that is deploying to one that is not, if there is one. A drained member
// or a slow disk is the lesser evil, so it is only tried last.
func (lp *leaderLoop) yield(ctx context.Context, s *State) (err error) {
	if time.Since(lp.yielded) < yieldAgain || len(lp.verifier.differing()) > 0 {
		return nil
	}
	for _, m := range group.ByFitness(s, lp.Raft) {
		id := MemberID(m.ID.Member)
		if !m.Voter || m.ID == lp.Self || !lp.Staying(id) || lp.Deploying(id) || !lp.Raft.CaughtUp(m.ID) {
			continue
		}
		if lp.yielded = time.Now(); lp.hasUnits(ctx, id) {
			if err = lp.Transfer(ctx, m.ID); err == nil {
				break
			}
		}
	}
	return err
}

// unreadyUnits lists the units that this member is still deploying, and the instances on it and on its workers that
// take no calls.
func (n *localNode) unreadyUnits() (all []overview.UnreadyUnit) {
	if d := n.ext.deployer; d != nil {
		d.Deploying(func(unit, step string) {
			all = append(all, overview.UnreadyUnit{Unit: unit, Instance: string(n.ID), Why: step, Deploying: true})
		})
	}
	n.dispatch.Unready(func(unit, instance, why string) {
		all = append(all, overview.UnreadyUnit{Unit: unit, Instance: instance, Why: why})
	})
	return all[:min(len(all), overview.MaxUnreadyUnits)]
}
