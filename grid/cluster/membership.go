package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wake"
)

const (
	// membershipEvery is how often the steward looks when nothing has changed.
	membershipEvery = time.Second
	// awayAfter is how long a member must be out of sight before the voters are asked about it.
	awayAfter = 2 * time.Second
)

// membershipController lets a cluster follow its members, from space.LevelManaged on and while this member
// leads the control group: it finds out who is away, gives up who stays away, and sees off who has
// gone. Groups and partitions are the spreader's.
//
// Delays are counted on this member's monotonic clock, and from the start by the next leader.
type membershipController struct {
	n        *Node
	unseen   map[MemberID]time.Time        // since when gossip misses a member
	absent   map[control.Absence]time.Time // since when an absence is known here
	spreader groupBalancer
}

// runMembershipController is one goroutine. It ends with the member.
func runMembershipController(n *Node) {
	var st *membershipController
	for n.ctx.Err() == nil {
		states, roles := n.states.Heard(), n.roles.Heard()
		if _, leads := n.cgroup.Leading(); !leads || n.control.State().Level < space.LevelManaged {
			st = nil
			n.sleep(time.Hour, states, roles)
			continue
		}
		if st == nil {
			st = &membershipController{n: n, spreader: groupBalancer{n: n, moved: map[space.PartitionID]time.Time{}}}
		}
		ctx, cancel := context.WithTimeout(n.ctx, governTime)
		if err := errors.Join(st.trackAbsences(ctx), st.declareLost(ctx), st.removeDeparted(ctx), st.spreader.round(ctx)); err != nil && n.ctx.Err() == nil {
			n.log.Debug("a change of the cluster is put off", "err", err)
		}
		cancel()
		n.sleep(wake.OnBeat(membershipEvery), states, roles)
	}
}

// trackAbsences keeps the list of those who are away true.
func (st *membershipController) trackAbsences(ctx context.Context) error {
	n, s, now := st.n, st.n.control.State(), time.Now()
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
		case listed && (a.Problem == "" || now.Sub(absent[a]) >= stallTime):
			wg.Go(func() {
				if a.Problem != "" || answers(ctx, n, m.ID) {
					n.log.Info("a member takes copies again", "peer", m.ID)
					failed[i] = n.decideOrFail(ctx, &control.SetAbsence{Absence: a, Over: true})
				}
			})
		case !n.seemsAlive(m.ID):
			if unseen[m.ID] = cmp.Or(st.unseen[m.ID], now); now.Sub(unseen[m.ID]) < awayAfter {
				continue
			}
			wg.Go(func() {
				if st.silent(ctx, s, m.ID) {
					n.log.Warn("a member is away", "peer", m.ID)
					failed[i] = n.decideOrFail(ctx, &control.SetAbsence{Absence: control.Absence{Member: m.ID, Incarnation: m.Incarnation, Since: n.cfg.Wall().Unix()}})
				}
			})
		}
	}
	wg.Wait()
	st.unseen, st.absent = unseen, absent
	return errors.Join(failed...)
}

// silent reports whether a majority of the voters gets no answer from a member, and none gets one.
func (st *membershipController) silent(ctx context.Context, s *State, id MemberID) bool {
	var reached, missed atomic.Int32
	var wg sync.WaitGroup
	for _, voter := range s.Voters() {
		wg.Go(func() {
			switch there, err := askMember[bool](ctx, st.n, voter, rpc.CallReach, id); {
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
	s := st.n.control.State()
	x := control.ScaleOf(s)
	for _, a := range x.Away {
		since, known := st.absent[a]
		if known && time.Since(since) >= x.Pace().LostAfter && control.WhyKept(s, a.Member) == "" && st.silent(ctx, s, a.Member) {
			if _, led := (surveyCollector{st.n}).all(ctx, s).weights(s); !led {
				return errOpen // whatever the table says, a group without a leader may need it
			}
			st.n.log.Warn("a member is declared lost, and its copies are made anew", "peer", a.Member, "away", time.Since(since).Round(time.Second))
			return st.n.decideOrFail(ctx, &control.GiveUpMember{Member: a.Member})
		}
	}
	return nil
}

// removeDeparted removes members that were to leave and hold nothing any more, and tells processes that
// are no members: they are not in the control group, and would never hear of it.
func (st *membershipController) removeDeparted(ctx context.Context) (failed error) {
	n := st.n
	for _, id := range control.ScaleOf(n.control.State()).Departing {
		if remove := (&RemoveMember{Member: id}); control.Try(n.control.State(), remove).Code == OK {
			failed = errors.Join(failed, n.decideOrFail(ctx, remove))
		}
	}
	for _, p := range n.peers() {
		s := n.control.State()
		m, known := s.Member(p.Member)
		// A lost member gives its logs up for it: not before the others have all copies again.
		lost := known && m.State == Lost && m.Incarnation == p.Incarnation && control.Repairing(s) == 0
		if (lost || !known && p.Flags&FlagAdmitted != 0) && n.agree(ctx) == nil && n.control.State() == s {
			_, err := askMember[bool](ctx, n, p.Member, rpc.CallFarewell, removalNotice{Cluster: s.Cluster, Version: s.Version, Incarnation: p.Incarnation, Lost: lost})
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
