package cluster

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// A site that is not the primary is sealed: see package seal. The gate is checked before a request is served, and again before a
// write is acknowledged. So every acknowledged write was committed before its leader's gate closed, and a later cut has it.
// Copies of the whole grid, and the changelogs between members, stay readable: the backup and the search for lost writes need them.

// refuseSealed returns the refusal of a new request, or nil.
func (n *localNode) refuseSealed() error {
	return rpc.Sealed(n.monitor.Seal.State().Refusal(seal.Request))
}

// answerSnapshot serves a request about a snapshot, unless that is a client's read at a sealed site.
func (n *localNode) answerSnapshot(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	if err := n.refuseSealed(); err != nil && !q.AllowedWhileSealed() {
		return nil, err
	}
	return n.cuts.Answer(ctx, q)
}

// useOf classifies a command for the gate.
func useOf(ops []space.Op) seal.Use {
	begins := func(o space.Op) bool {
		return o.Code != space.OpDecide && o.Code != space.OpFinish && o.Code != space.OpCancel
	}
	switch {
	case slices.ContainsFunc(ops, func(o space.Op) bool { return o.Code == space.OpClaim || o.Code == space.OpClaimMatch }):
		return seal.Claim
	case slices.ContainsFunc(ops, begins):
		return seal.Request
	}
	return seal.Settle
}

// allowsDirect reports whether the in-place path is open. It has no second check. A switch needs none, because its cut waits for
// whoever has entered the group. A MaxLag would.
func (n *localNode) allowsDirect() bool {
	state := n.monitor.Seal.State()
	return state == nil || state.MaxLag == 0 && state.Refusal(seal.Claim) == nil
}

// decideUnlessSealed proposes a command to the control group, unless the next primary would have to know of it and the site is sealed.
// Commands about members and placement pass. So do those about users, except during a switch: a replaced site needs an administrator.
func (n *localNode) decideUnlessSealed(ctx context.Context, c Command) (Reply, error) {
	switch c.(type) {
	case *CreateSpace, *AlterSpace, *DropSpace, *AddSink, *AlterSink, *RemoveSink, *control.AddReader, *control.AlterReader,
		*control.RemoveReader, *control.SetKeyEvents, *control.SetDatabaseMemory:
	case *control.SetAccess:
		if state := n.monitor.Seal.State(); state == nil || !state.Confirmed || state.Seal.Phase == seal.Replaced {
			return n.Decide(ctx, c)
		}
	default:
		return n.Decide(ctx, c)
	}
	if err := n.refuseSealed(); err != nil {
		return Reply{}, err
	}
	reply, err := n.Decide(ctx, c)
	if err == nil {
		err = rpc.SealedAfter(n.monitor.Seal.State().Refusal(seal.Settle))
	}
	return reply, err
}

// observeSite tells the gate what the control state says.
func (n *localNode) observeSite() {
	n.monitor.Seal.Observe(func() string { return n.Cluster.State().Backups() })
}

// watchSeal acts on changes of the gate until the member closes. It ends the long polls of a sealed site and the subscriptions of a
// replaced one, so that their clients look for the primary. And it snapshots the control state once that has a site: after a
// restart, a partition may have a leader before the control log is replayed, and the gate must be closed by then.
func (n *localNode) watchSeal() {
	var persisted seal.Site
	for n.Ctx.Err() == nil {
		changed := n.monitor.Seal.Changed()
		state := n.monitor.Seal.State()
		if state != nil && state.Seal.Phase == seal.Replaced {
			n.bus.EndSubscriptions(rpc.Sealed(state.Refusal(seal.Request)))
		}
		if state != nil && state.Seal.Phase.Sealed() {
			for i := range n.groups {
				if h := n.groups[i].Load(); h != nil {
					h.callers.release()
				}
			}
		}
		if state != nil && (state.Generation != persisted.Generation || state.MaxLag != persisted.MaxLag) {
			if err := n.SnapshotControl(n.Ctx); err != nil {
				n.Log.Debug("the site is not in a snapshot of the control state yet", "err", err)
				continue
			}
			persisted = state.Site
		}
		select {
		case <-changed:
		case <-n.Ctx.Done():
		}
	}
}
