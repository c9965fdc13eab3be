package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// memberCondition answers rpc.CallCondition.
type memberCondition struct {
	Incarnation uint64            `json:"incarnation"`
	Control     uint64            `json:"control"` // its incarnation in the control group
	Blank       bool              `json:"blank"`
	Store       bool              `json:"store"`
	Led         []control.GroupID `json:"led"`     // the groups whose leader it knows
	Emptied     []string          `json:"emptied"` // see Member.EmptiedByGossip
}

func (n *Member) condition() memberCondition {
	return memberCondition{
		Incarnation: n.Incarnation, Control: n.ControlID.Incarnation, Blank: n.blank(), Store: n.cfg.Store != nil,
		Led: n.ledGroups(), Emptied: n.EmptiedByGossip(),
	}
}

// conditionOf asks another member for its condition.
func (ps *PeerServer) conditionOf(ctx context.Context, m control.MemberID) (c memberCondition, err error) {
	ctx, cancel := context.WithTimeout(ctx, CallTime)
	defer cancel()
	b, err := ps.Call(ctx, m, rpc.CallCondition, nil)
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	return c, err
}

// ledGroups returns the groups whose leader this member knows, including the control group.
func (n *Member) ledGroups() (led []control.GroupID) {
	if _, _, ok := n.ControlRaft.Leader(); ok {
		led = append(led, control.ControlGroup)
	}
	for _, g := range n.Cluster.State().Groups {
		if h := n.cfg.Node.Replica(g.ID); h != nil {
			if _, _, ok := h.Raft.Leader(); ok {
				led = append(led, g.ID)
			}
		}
	}
	return led
}

// emptiedVoters returns the voters that have lost their logs, in those groups that can therefore never elect a
// leader again. It returns none if every group can still reach a quorum. led are the groups that are known
// to have a leader, and replaced reports whether a member runs as another incarnation than a voter's.
//
// The partition table is consulted only while the control group has a leader, because it may be outdated
// otherwise.
func (n *Member) emptiedVoters(led []control.GroupID, replaced func(g control.GroupID, voter control.Replica) bool) []string {
	groups := map[control.GroupID][]control.Replica{}
	for _, m := range n.ControlRaft.Status().Members {
		if m.Voter {
			groups[control.ControlGroup] = append(groups[control.ControlGroup], control.Replica{Member: control.MemberID(m.ID.Member), Incarnation: m.ID.Incarnation})
		}
	}
	s := n.Cluster.State()
	for _, g := range s.Groups {
		if slices.Contains(led, control.ControlGroup) && g.Stage == control.Serving && slices.Contains(s.Table, g.ID) {
			groups[g.ID] = slices.DeleteFunc(slices.Clone(g.Replicas), func(r control.Replica) bool { return r.Role != control.Voter })
		}
	}
	names := map[string]bool{}
	for id, voters := range groups {
		gone := slices.DeleteFunc(slices.Clone(voters), func(r control.Replica) bool { return !replaced(id, r) })
		// A group that has lost all of its replicas starts from the stores by itself.
		if 2*len(gone) < len(voters) || len(gone) == len(voters) || slices.Contains(led, id) {
			continue
		}
		for _, r := range gone {
			names[string(r.Member)] = true
		}
	}
	return sortedKeys(names)
}

// EmptiedByGossip is emptiedVoters by what this member knows, without asking others. Gossip does not carry
// the incarnation in the control group, which is intact in a member that says it is admitted.
func (n *Member) EmptiedByGossip() []string {
	known := n.known()
	return n.emptiedVoters(n.ledGroups(), func(g control.GroupID, voter control.Replica) bool {
		if g != control.ControlGroup && n.cfg.Node.Replica(g) == nil {
			return false // only a replica can tell whether its group has a leader
		}
		return slices.ContainsFunc(known, func(p gossip.Peer) bool {
			return p.Member == voter.Member && p.Incarnation != voter.Incarnation && (g != control.ControlGroup || p.Flags&gossip.FlagAdmitted == 0)
		})
	})
}

// admissionWait explains to the operator why a blank member is not admitted. It belongs to the bootstrapper's
// goroutine.
type admissionWait struct {
	asked time.Time
	why   error
}

// explain returns the reason for waiting for the cluster of a peer. A healthy cluster admits a member at once,
// so the peer is asked only every incompleteEvery.
func (w *admissionWait) explain(ctx context.Context, ps *PeerServer, peer control.MemberID) error {
	if w.why != nil && time.Since(w.asked) < incompleteEvery {
		return w.why
	}
	first := w.why == nil
	w.asked, w.why = time.Now(), fmt.Errorf("member %s belongs to a cluster, which will admit this one", peer)
	if first {
		return w.why
	}
	switch c, err := ps.conditionOf(ctx, peer); {
	case err != nil || slices.Contains(c.Led, control.ControlGroup):
	case len(c.Emptied) > 0:
		w.why = fmt.Errorf("the cluster of member %s cannot admit this one, because a majority has lost its data: "+
			"bring back the data directories of %v, or run spacegrid recover on %[1]s", peer, c.Emptied)
	default:
		w.why = fmt.Errorf("the cluster of member %s has no leader, and cannot admit this one until a majority of its members runs", peer)
	}
	return w.why
}
