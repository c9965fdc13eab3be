package cluster

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/replica"
)

const (
	// stallTime is how long a learner may get no nearer before its copy is planned anew, and
	// how long its member is passed over then.
	stallTime = time.Minute
	// learnerEvery is how often a learner is asked how far it is.
	learnerEvery = 5 * time.Second
	// restoreRate is the least that a learner is taken to restore of a snapshot in a second.
	restoreRate = 8 << 20
)

// replicaExchange is a leader's work on the replicas of its group, from space.LevelManaged on. It
// belongs to the goroutine of the duties, but for waits.
type replicaExchange struct {
	loop  *leaderLoop
	waits atomic.Pointer[string] // why the next step is not taken

	learner       Replica
	asked, nearer time.Time // when it was asked last, and had got nearer
	done          int64     // the most that it had of a snapshot
	lag           uint64    // entries that it was behind then
}

// step takes the next step towards what placement wants, and reports whether there was one to
// take. A replica comes into the table first, and goes from it last.
func (x *replicaExchange) step(ctx context.Context, s *State, g *Group) (done bool, err error) {
	lp, moves := x.loop, Desired(s)
	why := ""
	defer func() { x.waits.Store(&why) }()
	i := slices.IndexFunc(moves, func(m Move) bool { return m.Group == lp.id })
	if i < 0 {
		return false, nil
	}
	step := moves[i].Next(g)
	// A voter that is gone goes first: beside its successor it would make three of four necessary.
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
		if why, err = x.refusalReason(ctx, step.Replica); why != "" {
			return false, err
		}
	case step.Kind == Promote && !lp.group.CaughtUp(id):
		return true, x.watch(ctx, step.Replica, id)
	case step.Kind == Remove:
		if why = x.removalBlocker(ctx, s, g, &step); why != "" {
			return false, nil
		}
		if id == lp.self {
			lp.handOver(ctx)
			return true, nil
		}
		if err := x.remove(ctx, g, id); err != nil {
			return true, err
		}
	}
	if err := lp.member.decideOrFail(ctx, change); err != nil {
		return true, fmt.Errorf("move group %d: %w", g.ID, err)
	}
	return true, nil
}

// removalBlocker says why a voter that answers cannot be spared yet, or nothing.
func (x *replicaExchange) removalBlocker(ctx context.Context, s *State, g *Group, step *Step) string {
	lp := x.loop
	if !lp.needed(s, step) || isLost(s, step.Replica.Member) {
		return ""
	}
	for _, r := range step.Replicas {
		if id := serverID(g, r); r.Role == Voter && id != lp.self && !superseded(r, s) && !lp.group.CaughtUp(id) {
			return fmt.Sprintf("member %s stays until %s is up to date", step.Replica.Member, r.Member)
		}
	}
	if !lp.archiver.allStoresHaveArchive(ctx, step.Replicas) {
		return fmt.Sprintf("member %s stays until the stores of the others have everything", step.Replica.Member)
	}
	return ""
}

// remove takes a replica out of the group while the table still names it. Its member deletes it
// as soon as the table does not: were it a voter then, one more loss would stop the group. If the
// table does not follow, the replica is added again with what it has.
func (x *replicaExchange) remove(ctx context.Context, g *Group, id replica.ServerID) error {
	lp := x.loop
	if _, there := lp.members()[id]; !there {
		return nil
	}
	if err := lp.member.agree(ctx); err != nil {
		return err
	}
	if now, ok := lp.control.State().Group(g.ID); !ok || now.Version != g.Version {
		return errOpen
	}
	return lp.group.Remove(ctx, id)
}

// without returns the step that removes a replica.
func without(g *Group, r Replica) Step {
	return Step{Kind: Remove, Replica: r, Replicas: slices.DeleteFunc(slices.Clone(g.Replicas), func(o Replica) bool { return o == r })}
}

// refusalReason says why a member cannot take a replica of the group, or nothing.
func (x *replicaExchange) refusalReason(ctx context.Context, r Replica) (string, error) {
	need := capacityRequest{Bytes: 1}
	for _, w := range x.loop.replica.weights(ctx, x.loop.l) {
		need.Bytes += w.Bytes
	}
	lack, err := x.loop.replica.askCapacity(ctx, r.Member, need)
	switch {
	case err != nil:
		return fmt.Sprintf("member %s does not answer", r.Member), err
	case lack != "":
		return lack, x.passOver(ctx, r, lack)
	}
	return "", nil
}

// watch passes over a learner that gets no nearer.
func (x *replicaExchange) watch(ctx context.Context, r Replica, id replica.ServerID) error {
	lp, now := x.loop, time.Now()
	if x.learner != r {
		x.learner, x.asked, x.nearer, x.done, x.lag = r, now, now, 0, math.MaxUint64
	}
	if now.Sub(x.asked) < learnerEvery {
		return nil
	}
	x.asked = now
	if its, err := lp.replica.askSurvey(ctx, r.Member); err == nil && its.Snapshots[lp.id].Done > x.done {
		x.done, x.nearer = its.Snapshots[lp.id].Done, now
	}
	for _, m := range lp.group.Status().Members {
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
	return x.passOver(ctx, r, fmt.Sprintf("its copy of group %d got no nearer for %v", lp.id, stallTime))
}

func (x *replicaExchange) passOver(ctx context.Context, r Replica, problem string) error {
	x.loop.log.Warn("a member gets no copies for a while", "peer", r.Member, "reason", problem)
	return x.loop.member.decideOrFail(ctx, &control.SetAbsence{Absence: control.Absence{Member: r.Member, Incarnation: r.Incarnation, Since: x.loop.cfg.Wall().Unix(), Problem: problem}})
}
