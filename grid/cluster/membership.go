package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// membershipEvery is how often the membership controller runs when nothing has changed.
	membershipEvery = time.Second
	// awayAfter is how long gossip must miss a member before the voters are asked to probe it.
	awayAfter = 2 * time.Second
)

// membershipController adapts a cluster to changes of its members. It detects members that are
// away, declares them lost if they stay away, and removes members that have finished leaving. Its
// groupBalancer handles groups and partitions. It runs on the leader of the control group, from
// space.LevelManaged on.
//
// Delays are measured on this member's monotonic clock, and restart under the next leader.
type membershipController struct {
	n        *localNode
	unseen   map[MemberID]time.Time        // when gossip first missed each member
	absent   map[control.Absence]time.Time // when this controller first saw each absence
	spreader groupBalancer
}

// runMembershipController runs the controller on the calling goroutine until the member is closed.
func runMembershipController(n *localNode) {
	var st *membershipController
	for n.Ctx.Err() == nil {
		states, roles := n.States.Changed(), n.Roles.Changed()
		if _, leads := n.ControlRaft.Leading(); !leads || n.Cluster.State().Level < space.LevelManaged {
			st = nil
			n.Sleep(time.Hour, states, roles)
			continue
		}
		if st == nil {
			st = &membershipController{n: n, spreader: groupBalancer{n: n, planner: groupPlanner{n: n}, moved: map[space.PartitionID]time.Time{}}}
		}
		ctx, cancel := context.WithTimeout(n.Ctx, controllerTime)
		if err := errors.Join(st.trackAbsences(ctx), st.declareLost(ctx), st.removeDeparted(ctx), st.spreader.round(ctx)); err != nil && n.Ctx.Err() == nil {
			n.Log.Debug("a change of the cluster is put off", "err", err)
		}
		cancel()
		n.Sleep(wake.OnBeat(membershipEvery), states, roles)
	}
}

// trackAbsences keeps the control state's list of absent members up to date.
func (st *membershipController) trackAbsences(ctx context.Context) error {
	n, s, now := st.n, st.n.Cluster.State(), time.Now()
	unseen, absent := map[MemberID]time.Time{}, map[control.Absence]time.Time{}
	failed := make([]error, len(s.Members))
	var wg sync.WaitGroup
	for i, m := range s.Members {
		a, listed := control.AbsenceOf(s, m.ID)
		if listed {
			absent[a] = cmp.Or(st.absent[a], now)
		}
		switch {
		case m.State == Lost:
		case a.Problem == control.Stopping && n.SeemsAlive(m.ID):
			wg.Go(func() { failed[i] = st.endStop(ctx, a) })
		case listed && (a.Problem == "" || now.Sub(absent[a]) >= stallTime):
			wg.Go(func() {
				if a.Problem != "" || answers(ctx, n, m.ID) {
					n.Log.Info("a member takes copies again", "peer", m.ID)
					failed[i] = n.DecideOrFail(ctx, &control.SetAbsence{Absence: a, Over: true})
				}
			})
		case !n.SeemsAlive(m.ID):
			if unseen[m.ID] = cmp.Or(st.unseen[m.ID], now); now.Sub(unseen[m.ID]) < awayAfter {
				continue
			}
			wg.Go(func() {
				if st.silent(ctx, s, m.ID) {
					n.Log.Warn("a member is away", "peer", m.ID)
					failed[i] = n.DecideOrFail(ctx, &control.SetAbsence{Absence: control.Absence{Member: m.ID, Incarnation: m.Incarnation, Since: n.cfg.Wall().Unix()}})
				}
			})
		}
	}
	wg.Wait()
	st.unseen, st.absent = unseen, absent
	return errors.Join(failed...)
}

// endStop clears the absence of a stopping member once it has been restarted.
func (st *membershipController) endStop(ctx context.Context, a control.Absence) error {
	its, err := membership.Ask[memberSurvey](ctx, st.n.Member, a.Member, rpc.CallSurvey, nil)
	if err != nil || its.Stopping {
		return err
	}
	return st.n.DecideOrFail(ctx, &control.SetAbsence{Absence: a, Over: true})
}

// silent reports whether a quorum of the voters fails to reach a member, and no voter reaches it.
func (st *membershipController) silent(ctx context.Context, s *State, id MemberID) bool {
	var reached, missed atomic.Int32
	var wg sync.WaitGroup
	for _, voter := range s.Voters() {
		wg.Go(func() {
			switch there, err := membership.Ask[bool](ctx, st.n.Member, voter, rpc.CallReach, id); {
			case err != nil:
			case there:
				reached.Add(1)
			default:
				missed.Add(1)
			}
		})
	}
	wg.Wait()
	return reached.Load() == 0 && 2*int(missed.Load()) > len(s.Voters())
}

// declareLost declares one member lost that has been away for too long.
func (st *membershipController) declareLost(ctx context.Context) error {
	s := st.n.Cluster.State()
	x := control.ScaleOf(s)
	for _, a := range x.Away {
		since, known := st.absent[a]
		if known && time.Since(since) >= x.Pace().LostAfter && control.WhyKept(s, a.Member) == "" && st.silent(ctx, s, a.Member) {
			if _, led := (surveyCollector{st.n}).all(ctx, s).weights(s); !led {
				return errUnsettled // a group without a leader may need the member, whatever the table says
			}
			st.n.Log.Warn("a member is declared lost, and its replicas are being rebuilt", "peer", a.Member, "away", time.Since(since).Round(time.Second))
			return st.n.DecideOrFail(ctx, &control.GiveUpMember{Member: a.Member})
		}
	}
	return nil
}

// removeDeparted removes leaving members that have no replicas left. It also sends removal notices
// to processes that have ceased to be members, which are outside the control group and would
// otherwise never find out.
func (st *membershipController) removeDeparted(ctx context.Context) (failed error) {
	n := st.n
	for _, id := range control.ScaleOf(n.Cluster.State()).Departing {
		if remove := (&RemoveMember{Member: id}); control.Try(n.Cluster.State(), remove).Code == OK {
			failed = errors.Join(failed, n.DecideOrFail(ctx, remove))
		}
	}
	for _, p := range n.Peers() {
		s := n.Cluster.State()
		m, known := s.Member(p.Member)
		if target := control.TargetOf(s); !known && p.Flags&FlagAdmitted == 0 && target.Excludes(p.Member) {
			_, err := membership.Ask[bool](ctx, n.Member, p.Member, rpc.CallFarewell, removalNotice{Target: target.Members})
			failed = errors.Join(failed, err)
		}
		// A lost member deletes its logs on this notice, so wait until all copies have been rebuilt.
		lost := known && m.State == Lost && m.Incarnation == p.Incarnation && control.Repairing(s) == 0
		if (lost || !known && p.Flags&FlagAdmitted != 0) && n.Agree(ctx) == nil && n.Cluster.State() == s {
			_, err := membership.Ask[bool](ctx, n.Member, p.Member, rpc.CallFarewell, removalNotice{Cluster: s.Cluster, Version: s.Version, Incarnation: p.Incarnation, Lost: lost})
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// controllerTime is the timeout of one round of the membershipController.
const controllerTime = 10 * time.Second

// errUnsettled means that a round left work pending.
var errUnsettled = errors.New("cluster: not settled yet")
