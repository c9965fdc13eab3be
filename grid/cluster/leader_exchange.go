package cluster

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

const (
	// stallTime is how long a learner may make no progress before its copy is planned again, and how
	// long its member is skipped afterwards.
	stallTime = time.Minute
	// learnerEvery is how often a learner's progress is polled.
	learnerEvery = 5 * time.Second
	// restoreRate is the minimum rate at which a learner is assumed to restore a snapshot, in bytes
	// per second.
	restoreRate = 8 << 20
)

// replicaExchange adds, promotes and removes the replicas of a group as placement requires, from
// space.LevelManaged on. It belongs to the leader's goroutine, except for waits.
type replicaExchange struct {
	loop  *leaderLoop
	waits atomic.Pointer[string] // why the next step is blocked

	learner       Replica
	asked, nearer time.Time // the last poll, and the last progress
	done          int64     // the most snapshot bytes that the learner has reported
	lag           uint64    // its lag in log entries at the last poll
}

// step takes the next step towards the desired placement, and reports whether there was one. A
// replica is added to the table before it joins the group, and removed from the table after it has
// left.
func (x *replicaExchange) step(ctx context.Context, s *State, g *Group) (done bool, err error) {
	lp, moves := x.loop, Desired(s)
	why := ""
	defer func() { x.waits.Store(&why) }()
	i := slices.IndexFunc(moves, func(m Move) bool { return m.Group == lp.ID })
	if i < 0 {
		return false, nil
	}
	step := moves[i].Next(g)
	// Remove a dead voter first. Together with its successor it would make the quorum three of four.
	if dead := slices.IndexFunc(moves[i].Remove, func(r Replica) bool {
		return isLost(s, r.Member) || step.Kind == Remove && control.IsAway(s, r.Member)
	}); dead >= 0 {
		step = without(g, moves[i].Remove[dead])
	}
	if _, absent := control.AbsenceOf(s, step.Replica.Member); absent && step.Kind == Promote && !control.Returns(g, step.Replica) {
		step.Replica.Role = Learner
		step = without(g, step.Replica)
	}
	if step.Kind != Promote {
		x.learner = Replica{}
	}
	id, change := serverID(g, step.Replica), &SetReplicas{Group: g.ID, Version: g.Version, Replicas: step.Replicas}
	switch refusal := control.Try(s, change); {
	case refusal.Code != OK:
		why = refusal.Detail
		return false, nil
	case step.Kind == AddLearner && !control.Returns(g, step.Replica):
		if why, err = x.refusalReason(ctx, s, g, step.Replica); why != "" {
			return false, err
		}
	case step.Kind == Promote && !lp.Raft.CaughtUp(id):
		return true, x.watch(ctx, step.Replica, id)
	case step.Kind == Remove:
		if why = x.removalBlocker(ctx, s, g, &step); why != "" {
			return false, nil
		}
		if id == lp.Self {
			lp.HandOver(ctx)
			return true, nil
		}
		if err := x.remove(ctx, g, id); err != nil {
			return true, err
		}
	}
	if err := lp.member.DecideOrFail(ctx, change); err != nil {
		return true, fmt.Errorf("move group %d: %w", g.ID, err)
	}
	return true, nil
}

// removalBlocker returns why a live voter cannot be removed yet, or "" if it can.
func (x *replicaExchange) removalBlocker(ctx context.Context, s *State, g *Group, step *Step) string {
	lp := x.loop
	if !lp.needed(s, step) || isLost(s, step.Replica.Member) {
		return ""
	}
	for _, r := range step.Replicas {
		if id := serverID(g, r); r.Role == Voter && id != lp.Self && !superseded(r, s) && !lp.Raft.CaughtUp(id) {
			return fmt.Sprintf("member %s stays until %s is up to date", step.Replica.Member, r.Member)
		}
	}
	if !lp.archiver.AllStoresHaveArchive(ctx, step.Replicas) {
		return fmt.Sprintf("member %s stays until the stores of the others have everything", step.Replica.Member)
	}
	return ""
}

// remove takes a replica out of the raft group while it is still in the table. Its member deletes the
// replica as soon as it leaves the table; if it were still a voter then, one more failure would stop
// the group. If the table update fails, the replica is added again with its data.
func (x *replicaExchange) remove(ctx context.Context, g *Group, id replica.ServerID) error {
	lp := x.loop
	if _, there := lp.Members()[id]; !there {
		return nil
	}
	if err := lp.member.Agree(ctx); err != nil {
		return err
	}
	if now, ok := lp.Control.State().Group(g.ID); !ok || now.Version != g.Version {
		return errUnsettled
	}
	return lp.Raft.Remove(ctx, id)
}

// without returns the step that removes a replica.
func without(g *Group, r Replica) Step {
	return Step{Kind: Remove, Replica: r, Replicas: slices.DeleteFunc(slices.Clone(g.Replicas), func(o Replica) bool { return o == r })}
}

// refusalReason returns why a member cannot take a replica of the group, or "" if it can.
func (x *replicaExchange) refusalReason(ctx context.Context, s *State, g *Group, r Replica) (string, error) {
	need := capacityRequest{Bytes: 1}
	for _, w := range x.loop.replica.weights(ctx, x.loop.l) {
		need.Bytes += w.Bytes
	}
	lack, err := x.loop.replica.askCapacity(ctx, r.Member, need)
	switch {
	case err != nil:
		return fmt.Sprintf("member %s does not answer", r.Member), err
	case lack == lacksMemory && !x.needsAnother(ctx, s, g, need):
		// The member is not passed over, because that would also stop the moves that make the group smaller.
		return fmt.Sprintf("member %s: %s", r.Member, lack), nil
	case lack != "":
		return lack, x.passOver(ctx, r, lack)
	}
	return "", nil
}

// needsAnother reports whether the group is short of a replica, and some member has room for one.
func (x *replicaExchange) needsAnother(ctx context.Context, s *State, g *Group, need capacityRequest) bool {
	var others []MemberID
	staying := 0
	for _, m := range s.Members {
		_, holds := g.Replica(m.ID)
		switch _, absent := control.AbsenceOf(s, m.ID); {
		case m.State != Active || absent:
		case holds:
			staying++
		default:
			others = append(others, m.ID)
		}
	}
	return staying < s.Copies && slices.ContainsFunc(others, func(id MemberID) bool {
		lack, err := x.loop.replica.askCapacity(ctx, id, need)
		return err == nil && lack == ""
	})
}

// watch polls a learner's progress and calls passOver if it has stalled.
func (x *replicaExchange) watch(ctx context.Context, r Replica, id replica.ServerID) error {
	lp, now := x.loop, time.Now()
	if x.learner != r {
		x.learner, x.asked, x.nearer, x.done, x.lag = r, now, now, 0, math.MaxUint64
	}
	if now.Sub(x.asked) < learnerEvery {
		return nil
	}
	x.asked = now
	if its, err := lp.replica.askSurvey(ctx, r.Member); err == nil && its.Snapshots[lp.ID].Done > x.done {
		x.done, x.nearer = its.Snapshots[lp.ID].Done, now
	}
	for _, m := range lp.Raft.Status().Members {
		if m.ID == id && m.Heard >= 0 {
			if m.Lag < x.lag {
				x.nearer = now
			}
			x.lag = m.Lag
		}
	}
	if now.Sub(x.nearer) < stallTime+time.Duration(x.done/restoreRate)*time.Second {
		return nil
	}
	x.learner = Replica{}
	return x.passOver(ctx, r, fmt.Sprintf("its copy of group %d got no nearer for %v", lp.ID, stallTime))
}

func (x *replicaExchange) passOver(ctx context.Context, r Replica, problem string) error {
	x.loop.Log.Warn("a member gets no copies for a while", "peer", r.Member, "reason", problem)
	return x.loop.member.DecideOrFail(ctx, &control.SetAbsence{Absence: control.Absence{Member: r.Member, Incarnation: r.Incarnation, Since: x.loop.cfg.Wall().Unix(), Problem: problem}})
}
