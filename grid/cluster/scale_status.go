package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// status answers Inspect("scale").
func (sv surveyCollector) status(ctx context.Context) (*scale.Status, error) {
	agreed := sv.n.Agree(ctx) == nil
	s := sv.n.Cluster.State()
	if !s.Formed() {
		return nil, fmt.Errorf("%w: this member belongs to no cluster yet", ErrUnavailable)
	}
	return scaleStatus(s, sv.all(ctx, s), agreed), nil
}

// scaleReport builds a scale.Status.
type scaleReport struct {
	scale.Status
	s   *State
	x   *control.Scale
	all surveys
}

// scaleStatus describes the state of a cluster. Its plan comes from the same functions that the
// leaders and the membershipController use. agreed is true if the control group has confirmed s.
func scaleStatus(s *State, all surveys, agreed bool) *scale.Status {
	r := &scaleReport{s: s, x: control.ScaleOf(s), all: all}
	r.Status = scale.Status{Settled: true, WantedCopies: s.Copies, Settings: r.settings(), Moved: r.x.Moved, Copies: []scale.Copy{}, Plan: []scale.Step{}, Notes: []string{}}
	if !agreed {
		r.troublef("the control group has no leader: nothing can change until most of %v run and have elected one (if this lasts, spacegrid doctor says what to do)", s.Voters())
	}
	if s.Level < space.LevelManaged {
		r.notef("losses are not repaired and partitions do not move before the upgrade is finished (spacegrid upgrade status)")
	}
	weights, _ := all.weights(s)
	for i := range s.Groups {
		r.group(&s.Groups[i], weights)
	}
	for i := range s.Members {
		r.member(&s.Members[i])
	}
	r.NextMember, r.MoreGroups = r.size().NextMember(), r.size().MoreGroups(all.commits(s))
	r.safety(agreed)
	r.target(agreed)
	r.planReplicas()
	r.planPartitions(weights)
	r.Hot = control.Hot(len(s.Groups), weights)
	for _, p := range r.Hot {
		r.notef("partition %d alone gets %.0f commands a second: no move can help that, only keys that spread", p, weights[p].Load)
	}
	if last := r.x.GivenUp; last.ID != 0 {
		r.notef("the last move, of partition %d, was given up: %s", last.Partition, last.Reason)
	}
	r.Settled = r.Settled && len(r.Copies)+len(r.Plan) == 0
	return &r.Status
}

func (r *scaleReport) notef(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

func (r *scaleReport) troublef(format string, args ...any) {
	r.Settled = false
	r.notef(format, args...)
}

func (r *scaleReport) planf(size int64, format string, args ...any) {
	r.Plan = append(r.Plan, scale.Step{What: fmt.Sprintf(format, args...), Bytes: size})
}

func (r *scaleReport) settings() scale.Settings {
	p := r.x.Pace()
	v := scale.Settings{
		Groups: groupsSetting(r.s), Moves: scale.Auto, CopyRate: p.CopyRate,
		LostAfter: p.LostAfter.String(), GrowAfter: p.GrowAfter.String(), ShrinkAfter: p.ShrinkAfter.String(),
	}
	if r.x.Manual {
		v.Moves = scale.Manual
	}
	if p.LostAfter < 0 {
		v.LostAfter = scale.Never
	}
	return v
}

// groupsSetting returns the policy for the number of groups, as scale set takes it.
func groupsSetting(s *State) string {
	switch {
	case control.SplitsOnlyForMemory(s):
		return scale.Memory
	case control.KeepsFewestGroups(s):
		return scale.Fewest
	case control.PrefersOneGroup(s):
		return scale.PreferOne
	case control.ScaleOf(s).Follow:
		return scale.Auto
	}
	return strconv.Itoa(control.WantedGroups(s))
}

func (r *scaleReport) size() scale.Size {
	size := scale.Size{
		Policy: r.Settings.Groups, Copies: r.s.Copies, Groups: control.WantedGroups(r.s), Partitions: len(r.s.Table),
	}
	for _, m := range r.s.Members {
		if m.State == Active {
			size.Members++
		}
		size.Zoned = size.Zoned || m.Zone != r.s.Members[0].Zone
	}
	return size
}

func (r *scaleReport) group(g *Group, weights []control.Weight) {
	led := r.all.group(g.ID)
	v := scale.Group{Group: int(g.ID), Leader: string(led.leader), Voters: append([]string{}, led.Voters...)}
	for _, p := range r.s.PartitionsOf(g.ID) {
		v.Partitions++
		v.Bytes += weights[p].Bytes
		v.Commands += weights[p].Load
	}
	r.Groups = append(r.Groups, v)
	switch {
	case !control.HasMajority(r.s, g, "") && v.Leader == "":
		r.troublef("group %d has no majority: bring a member of it back (if they are gone for good, start cold from the stores: docs/recover.md)", g.ID)
	case v.Leader == "":
		r.troublef("no leader of group %d answers", g.ID)
	case led.Waits != "":
		r.troublef("group %d waits: %s", g.ID, led.Waits)
	case len(led.Voters) != len(g.Replicas) || len(control.Successors(r.s, g, led.leader)) > 0:
		r.Settled = false
	}
	for _, learner := range g.Replicas {
		if learner.Role == Learner {
			r.Copies = append(r.Copies, r.replicaCopy(&v, learner.Member))
		}
	}
	if m, ok := r.x.MoveOf(g.ID); ok && m.From == g.ID {
		r.Copies = append(r.Copies, partitionCopy(m, led.Leaving, weights[m.Partition].Bytes))
	}
}

// replicaCopy describes the copy of a group to a learner. Only the bytes of a snapshot are counted, and a group sends
// none while its log is complete.
func (r *scaleReport) replicaCopy(g *scale.Group, to MemberID) scale.Copy {
	c := scale.Copy{Waits: "the member does not answer"}
	if its := r.all[to]; its != nil {
		switch c = its.Snapshots[GroupID(g.Group)]; c.Total {
		case 0:
			c.Waits = "it replays the log, whose bytes are not counted, or waits for a snapshot"
		case c.Done:
			c.Waits = "it has the snapshot, and catches up with the log"
		}
	}
	c.Kind, c.Group, c.Member, c.Total = scale.OfReplica, g.Group, string(to), cmp.Or(c.Total, g.Bytes)
	return c
}

// partitionCopy describes a move, from what the source's leader last recorded and the partition's size.
func partitionCopy(m control.PartitionMove, c scale.Copy, size int64) scale.Copy {
	if c.Step == scale.StepDrop && !m.Decided { // the record is still that of the previous move
		c = scale.Copy{}
	}
	c.Total = cmp.Or(c.Total, size) // the leader has not begun, or has taken the move over
	if m.Decided {
		c.Done, c.Left = c.Total, 0
	}
	c.Kind, c.Group, c.From, c.Partition = scale.OfPartition, int(m.To), int(m.From), new(int(m.Partition))
	return c
}

// isLearner reports whether a member is still receiving its copy of a group.
func isLearner(g *Group, id MemberID) bool {
	return slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Member == id && r.Role == Learner })
}

func (r *scaleReport) member(m *Member) {
	v := scale.Member{Name: string(m.ID), State: scale.Active, Zone: m.Zone, Voter: m.Voter, Replicas: []int{}, Leads: []int{}}
	partitions := 0
	for i, g := range r.Groups {
		if _, holds := r.s.Groups[i].Replica(m.ID); holds || slices.Contains(g.Voters, v.Name) {
			v.Replicas = append(v.Replicas, g.Group)
			if !isLearner(&r.s.Groups[i], m.ID) {
				v.Bytes, partitions = v.Bytes+g.Bytes, partitions+g.Partitions
			}
		}
		if g.Leader == v.Name {
			v.Leads = append(v.Leads, g.Group)
		}
	}
	v.Share = scale.Percent(int64(partitions), int64(len(r.s.Table)))
	switch {
	case m.State == Active:
	case m.State == Lost:
		v.State = scale.Lost
	case slices.Contains(r.x.Departing, m.ID):
		v.State, r.Settled = scale.Leaving, false
	case m.Voter || len(v.Replicas) > 0:
		v.State = scale.Draining
	default:
		v.State = scale.Drained
	}
	switch a, absent := control.AbsenceOf(r.s, m.ID); {
	case absent && a.Problem != "":
		v.Problem = a.Problem
		r.troublef("member %s gets no copies for now: %s", m.ID, a.Problem)
	case absent:
		v.AwaySince = time.Unix(a.Since, 0).UTC()
		if why := control.WhyKept(r.s, m.ID); why != "" {
			r.troublef("member %s is away and is not declared lost: %s", m.ID, why)
		} else {
			r.troublef("member %s is away and is declared lost after %v (sooner: spacegrid member lost %[1]s)", m.ID, r.x.Pace().LostAfter)
		}
	case r.all[m.ID] == nil && m.State != Lost:
		r.troublef("member %s does not answer", m.ID)
	}
	switch x := control.ExclusionOf(r.s, m.ID); {
	case x.Drained:
		v.AvoidsLeading = scale.LeadersDrained
		r.notef("member %s avoids leading: its leaders are drained (spacegrid member undrain-leaders %[1]s)", m.ID)
	case x.SlowDisk != 0:
		v.AvoidsLeading = scale.SlowDisk
		r.notef("member %s avoids leading: its disk is much slower than its peers'", m.ID)
	}
	if its := r.all[m.ID]; its != nil {
		v.Received, v.NeededMemory, v.MaxMemory = its.Received, its.Memory.Needed, its.Memory.Limit
	}
	r.Members = append(r.Members, v)
}

// safety works out which members may be stopped. None may while a group has no leader, because only a
// leader knows which voters are up to date.
func (r *scaleReport) safety(agreed bool) {
	led := agreed && !slices.ContainsFunc(r.Groups, func(g scale.Group) bool { return g.Leader == "" })
	r.Safe = led
	for i := range r.Members {
		m := &r.Members[i]
		m.NeededBy = r.all.neededBy(r.s, MemberID(m.Name))
		m.MayStop = led && len(m.NeededBy) == 0
		r.Safe = r.Safe && m.MayStop
	}
}

func (r *scaleReport) target(agreed bool) {
	t := control.TargetOf(r.s)
	if t.Members == 0 {
		return
	}
	r.Target = &scale.Target{Members: t.Members, Prefix: t.Prefix, Leaving: []string{}, Awaited: []string{}}
	for _, m := range r.s.Members {
		if t.Excludes(m.ID) {
			r.Target.Leaving = append(r.Target.Leaving, string(m.ID))
		}
	}
	if awaited := control.Awaited(r.s); agreed && len(awaited) > 0 { // a waiting process acts on this
		for _, id := range awaited {
			r.Target.Awaited = append(r.Target.Awaited, string(id))
		}
		r.notef("the cluster is scaled to %d members, and %v have not joined yet", t.Members, awaited)
	}
}

func (r *scaleReport) planReplicas() {
	if want := slices.Sorted(slices.Values(DesiredVoters(r.s))); !slices.Equal(want, r.s.Voters()) {
		r.planf(0, "let %v vote in the control group", want)
	}
	for _, m := range Desired(r.s) {
		for _, add := range m.Add {
			r.planf(r.Groups[m.Group-1].Bytes, "copy group %d to member %s", m.Group, add.Member)
		}
		for _, gone := range m.Remove {
			r.planf(0, "take group %d from member %s", m.Group, gone.Member)
		}
		if leader := m.Want[0].Member; leader != r.s.Groups[m.Group-1].Replicas[0].Member {
			r.planf(0, "let member %s lead group %d", leader, m.Group)
		}
	}
}

func (r *scaleReport) planPartitions(weights []control.Weight) {
	want, have := control.WantedGroups(r.s), len(r.s.Groups)
	pending := want // the number that the planner is waiting to record, if it differs
	if usage, whole := r.all.usage(r.s); whole && !r.x.Manual {
		pending = control.NextGroups(r.s, usage)
	}
	want, byMemory := pending, pending != want
	moves := control.Balance(r.s, want, weights)
	if want == have && control.KeepsFewestGroups(r.s) && have > r.size().Fewest() {
		note := "the %d groups stay while a member would need a third of its memory with fewer"
		if !control.SplitsOnlyForMemory(r.s) {
			note += ", or a lost or drained member is not removed"
		}
		r.notef(note, have)
	}
	switch pace := r.x.Pace(); {
	case r.s.Level < space.LevelManaged, want == have && !r.x.Uneven && !control.Pays(r.s, weights, moves):
		return
	case rebalanceBlocker(r.s, r.all) != "":
		r.notef("groups and partitions wait: %s", rebalanceBlocker(r.s, r.all))
	case byMemory && want >= have:
		r.notef("the data is spread over more members once one has needed half of its memory for %v", pace.GrowAfter)
	case byMemory:
		r.notef("groups are merged once they would have left every member below a third of its memory for %v", pace.ShrinkAfter)
	case control.HasGroupPlan(r.s):
	case want > have && r.x.Follow:
		r.notef("groups are added once the number of members has been steady for %v", pace.GrowAfter)
	case want < have && r.x.Follow && len(r.x.Moves) == 0:
		r.notef("groups are retired once the number of members has been steady for %v", pace.ShrinkAfter)
	case want == have && !r.x.Uneven:
		r.notef("partitions move if the groups stay this uneven for %v", unevenTime)
	}
	if have == 1 && want > 1 && r.Settings.Groups == scale.PreferOne {
		r.notef("the group is about to split: %s", scale.SplitWarning(r.s.Copies, false))
	}
	for g := have + 1; g <= want; g++ {
		r.planf(0, "add group %d", g)
	}
	for _, m := range moves {
		r.planf(weights[m.Partition].Bytes, "move partition %d from group %d to %d", m.Partition, m.From, m.To)
	}
	for g := have; g > want; g-- {
		r.planf(0, "retire group %d", g)
	}
}
