package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/recovery"
)

// recoveryCoordinator carries out one recovery.Request: it turns a cluster that has lost a quorum for good
// into one that cold starts from the remaining stores.
//
// Every member must answer, with or without data. That proves that no majority goes on behind a network
// partition, and that no newer store is left out.
type recoveryCoordinator struct {
	n          *Member
	stored     map[control.MemberID]StoredGrid
	conditions map[control.MemberID]memberCondition
}

// OperateRecovery answers a request of Operate, if it is a recovery.Request.
func (n *Member) OperateRecovery(ctx context.Context, request []byte) (answer []byte, handled bool, err error) {
	var q recovery.Request
	if json.Unmarshal(request, &q) != nil || q.Do != recovery.Do {
		return nil, false, nil //nolint:nilerr // it is another kind of request
	}
	c := &recoveryCoordinator{n: n, stored: map[control.MemberID]StoredGrid{}, conditions: map[control.MemberID]memberCondition{}}
	plan, err := c.plan(ctx)
	if err == nil && q.AcceptLoss {
		err, plan.Started = c.start(ctx), true
	}
	if err == nil {
		answer, err = json.Marshal(plan)
	}
	return answer, true, err
}

// refuseRecovery returns the error of a recovery that has not begun.
func refuseRecovery(hint, format string, args ...any) error {
	return &space.Error{Code: space.CodeInvalid, Detail: "nothing was changed: " + fmt.Sprintf(format, args...), Hint: hint}
}

// plan surveys the members, and fails unless a recovery is both needed and possible.
func (c *recoveryCoordinator) plan(ctx context.Context) (plan recovery.Plan, err error) {
	if c.n.blank() {
		return plan, refuseRecovery("run this on a member that still has its data; spacegrid doctor names one", "member %s is not part of a cluster", c.n.ID)
	}
	if err := c.survey(ctx); err != nil {
		return plan, err
	}
	var led []control.GroupID
	for _, has := range c.conditions {
		led = append(led, has.Led...)
	}
	plan.Emptied = c.n.emptiedVoters(led, func(g control.GroupID, voter control.Replica) bool {
		has, answered := c.conditions[voter.Member]
		if g == control.ControlGroup {
			return answered && has.Control != voter.Incarnation
		}
		return answered && has.Incarnation != voter.Incarnation
	})
	if len(plan.Emptied) == 0 {
		return plan, refuseRecovery("the cluster repairs itself; spacegrid doctor shows what it waits for", "every group still has a majority of its replicas")
	}
	plan.Partitions = len(c.n.Cluster.State().Table)
	kept := map[int]bool{}
	for _, m := range sortedKeys(c.stored) {
		for _, p := range c.stored[m].Partitions {
			if !p.Position.History.IsZero() {
				kept[int(p.ID)], plan.Survivors = true, slices.Compact(append(plan.Survivors, string(m)))
			}
		}
	}
	plan.EmptyPartitions = []int{}
	for p := range plan.Partitions {
		if !kept[p] {
			plan.EmptyPartitions = append(plan.EmptyPartitions, p)
		}
	}
	return plan, nil
}

// survey asks every member of the cluster for its condition and its store. As in a cold start, the newest
// store says who the members are: without a leader, a restarted member has only an old control state.
func (c *recoveryCoordinator) survey(ctx context.Context) error {
	s := c.n.Cluster.State()
	members, version := KeptMembers(s), s.Version
	for {
		i := slices.IndexFunc(members, func(m control.MemberID) bool { return c.conditions[m].Incarnation == 0 })
		if i < 0 {
			return nil
		}
		// This member comes first, because its store may show that others have left since.
		m := members[i]
		if len(c.conditions) == 0 {
			m = c.n.ID
		}
		if err := c.surveyMember(ctx, m); err != nil {
			return err
		}
		if store := c.stored[m]; store.Cluster == s.Cluster && store.Version > version {
			members, version = store.Members, store.Version
		}
	}
}

func (c *recoveryCoordinator) surveyMember(ctx context.Context, m control.MemberID) error {
	has, err := Ask[memberCondition](ctx, c.n, m, rpc.CallCondition, nil)
	switch {
	case errors.Is(err, space.ErrInvalid):
		return refuseRecovery("start it with this release", "member %s runs a release that cannot recover in place", m)
	case err != nil:
		return refuseRecovery(fmt.Sprintf("all members must run: start it, with --name %s and an empty data directory if its data is lost", m),
			"member %s does not answer", m)
	case !has.Blank && !has.Store:
		return refuseRecovery("to start again without that data, restart all members", "member %s has no data directory, and so no store to start from", m)
	}
	store, err := c.n.StoredOf(ctx, m)
	if err != nil {
		return refuseRecovery("repair that store, or start the member with an empty data directory", "the store of member %s cannot be used: %v", m, err)
	}
	c.conditions[m], c.stored[m] = has, store
	return nil
}

// start gives every member its order. The blank ones come first: once the others have stopped, they could
// otherwise form a new, empty cluster.
func (c *recoveryCoordinator) start(ctx context.Context) error {
	order := recoveryOrder{Members: sortedKeys(c.conditions)}
	for _, p := range c.n.Peers() {
		order.Gossip = append(order.Gossip, p.Gossip)
	}
	ctx = context.WithoutCancel(ctx) // a client that hangs up must not leave it half done
	for _, blank := range []bool{true, false} {
		failed := make([]error, len(order.Members))
		var asking sync.WaitGroup
		for i, m := range order.Members {
			if c.conditions[m].Blank != blank {
				continue
			}
			asking.Go(func() {
				if _, err := Ask[bool](ctx, c.n, m, rpc.CallRecover, order); err != nil {
					failed[i] = fmt.Errorf("member %s: %w", m, err)
				}
			})
		}
		asking.Wait()
		if err := errors.Join(failed...); err != nil {
			return rpc.Indeterminate(fmt.Errorf("the recovery has not reached all members; if the cluster does not form, repeat it on one that was missed: %w", err))
		}
	}
	return nil
}
