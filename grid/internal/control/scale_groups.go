package control

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

func (c *SetScale) apply(d *draft) Reply {
	switch most := min(GroupLimit, len(d.Table)); {
	case c.Groups > most:
		return refuse(CodeInvalid, "%d groups: want 1 to %d", c.Groups, most)
	case c.Groups != 0 && c.PreferOneGroup:
		return refuse(CodeInvalid, "set either Groups or PreferOneGroup")
	case c.fewestGroups && (c.Groups != 0 || c.PreferOneGroup):
		return refuse(CodeInvalid, "the policy of the fewest groups excludes Groups and PreferOneGroup")
	case c.GrowAfter < 0 || c.ShrinkAfter < 0:
		return refuse(CodeInvalid, "a delay cannot be negative")
	case c.CopyRate != 0 && c.CopyRate < MinCopyRate:
		return refuse(CodeInvalid, "a rate of %d bytes per second: want 1 MiB or more", c.CopyRate)
	}
	old, x := d.scale, &d.scale
	switch {
	case c.Groups > 0:
		x.Follow, x.Groups = false, c.Groups
	case c.Groups < 0, c.PreferOneGroup, c.fewestGroups:
		x.Follow, x.Groups, x.preferOne, x.fewest = true, 0, c.PreferOneGroup || c.fewestGroups, c.fewestGroups
		x.memoryOnly = c.memoryOnly
	}
	if c.Manual != nil {
		x.Manual = *c.Manual
	}
	x.pace = Pace{
		LostAfter: cmp.Or(c.LostAfter, x.pace.LostAfter), GrowAfter: cmp.Or(c.GrowAfter, x.pace.GrowAfter),
		ShrinkAfter: cmp.Or(c.ShrinkAfter, x.pace.ShrinkAfter), CopyRate: cmp.Or(c.CopyRate, x.pace.CopyRate),
	}
	d.changed = x.pace != old.pace || x.Follow != old.Follow || x.Groups != old.Groups || x.Manual != old.Manual ||
		x.preferOne != old.preferOne || x.fewest != old.fewest || x.memoryOnly != old.memoryOnly
	return Reply{}
}

// allowsPolicy refuses SetScale.PreferOneGroup below its level.
func (s *State) allowsPolicy(command Command) Reply {
	if c, ok := command.(*SetScale); !ok || !c.PreferOneGroup || s.Level >= space.LevelOnePhase {
		return Reply{}
	}
	reply := refuse(CodeLevel, "groups prefer-one needs level %d, and the grid is at %d", space.LevelOnePhase, s.Level)
	reply.Version = s.Version
	return reply
}

func (c *SetUneven) apply(d *draft) Reply {
	d.changed, d.scale.Uneven = d.scale.Uneven != c.Uneven, c.Uneven
	return Reply{}
}

// PrefersOneGroup reports whether the cluster keeps one group while every member holds all data. It
// reports the policy, whatever the present number of groups, and is false while that number is fixed.
// [KeepsFewestGroups] implies it.
func PrefersOneGroup(s *State) bool { return s.scale.Follow && s.scale.preferOne }

// WantedGroups returns how many groups the cluster should have. Load has no part in it, because a new
// group would start copies at the peak.
func WantedGroups(s *State) int {
	if !s.scale.Follow {
		return cmp.Or(s.scale.Groups, len(s.Groups))
	}
	if s.scale.fewest {
		return s.wantedFewest()
	}
	active := s.activeMembers()
	if s.scale.preferOne && active <= s.Copies {
		return 1
	}
	return max(1, min(active, GroupLimit, len(s.Table)))
}

func (c *AddGroup) apply(d *draft) Reply {
	n := len(d.Groups)
	if int(c.Group) <= n {
		return Reply{}
	}
	l := d.layout(n + 1)
	if int(c.Group) != n+1 || n >= WantedGroups(&d.State) || len(l.ids) == 0 {
		return refuse(CodeConflict, "group %d is not the next one wanted", c.Group)
	}
	l.fill(n, min(d.Copies, len(l.ids)))
	// The member that leads least begins it, which saves a change of leaders.
	leads := map[MemberID]int{}
	for i := range d.Groups {
		leads[d.Groups[i].Replicas[0].Member]++
	}
	rs := l.replicas(n)
	slices.SortStableFunc(rs, func(a, b Replica) int { return leads[a.Member] - leads[b.Member] })
	g := Group{ID: c.Group, Version: d.Version + 1, Durability: d.Groups[0].Durability, Stage: Unborn, Replicas: rs}
	if n < len(d.scale.lives) {
		g.Bootstrap.Attempt = d.scale.lives[n]
	}
	d.Groups = append(slices.Clip(d.Groups), g)
	d.scale.Uneven, d.changed, d.routed = true, true, true
	return Reply{}
}

func (c *RetireGroup) apply(d *draft) Reply {
	g, ok := d.Group(c.Group)
	if !ok {
		return Reply{}
	}
	if _, moving := d.scale.MoveOf(g.ID); moving || int(g.ID) != len(d.Groups) || slices.Contains(d.Table, g.ID) {
		return refuse(CodeBusy, "group %d is not the last one, or not empty", g.ID)
	}
	lives := make([]uint64, max(len(d.scale.lives), len(d.Groups)))
	copy(lives, d.scale.lives)
	lives[g.ID-1] = g.Bootstrap.Attempt
	for _, m := range g.Mended {
		lives[g.ID-1] = max(lives[g.ID-1], ReplicaLife(g, m.Member))
	}
	d.Groups, d.scale.lives = d.Groups[:g.ID-1], lives
	d.changed, d.routed = true, true
	return Reply{}
}

func (c *MovePartition) apply(d *draft) Reply {
	to, ok := d.Group(c.To)
	switch {
	case int(c.Partition) >= len(d.Table):
		return refuse(CodeInvalid, "there is no partition %d", c.Partition)
	case !ok:
		return refuse(CodeNoGroup, "%d", c.To)
	}
	from := &d.Groups[d.Table[c.Partition]-1]
	if m, ok := d.scale.MoveOf(to.ID); ok && m.Partition == c.Partition && m.To == to.ID || from == to && (!ok || m.Partition != c.Partition) {
		return Reply{}
	}
	for _, g := range []*Group{from, to} {
		if m, moving := d.scale.MoveOf(g.ID); moving {
			return refuse(CodeBusy, "partition %d is moving from group %d to %d", m.Partition, m.From, m.To)
		}
		if g.Stage != Serving || slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Role != Voter || !d.living(r) }) {
			return refuse(CodeBusy, "group %d does not have all its replicas", g.ID)
		}
	}
	if len(to.Replicas) < min(len(from.Replicas), d.Copies) {
		return refuse(CodeBusy, "group %d has fewer replicas than group %d", to.ID, from.ID)
	}
	for _, r := range to.Replicas {
		if why := d.whyNoCopy(r.Member); why != "" {
			return refuse(CodeBusy, "%s", why)
		}
	}
	d.scale.Moves = append(slices.Clip(d.scale.Moves), PartitionMove{ID: d.Version + 1, Partition: c.Partition, From: from.ID, To: to.ID})
	d.changed = true
	return Reply{}
}

func (c *DecideMove) apply(d *draft) Reply {
	i := d.moveAt(c.ID)
	if i < 0 {
		return refuse(CodeConflict, "move %d is over", c.ID)
	}
	x := &d.scale
	if x.Moves[i].Decided {
		return Reply{}
	}
	x.Moves, d.Table = slices.Clone(x.Moves), slices.Clone(d.Table)
	m := &x.Moves[i]
	m.Decided, m.Seq, d.Table[m.Partition] = true, c.Seq, m.To
	former := make([]uint64, len(d.Table))
	copy(former, x.former)
	former[m.Partition] |= groupBit(m.From) | groupBit(folded(m.To))
	x.former, x.GivenUp = former, GivenUp{}
	x.Moved++
	d.changed, d.routed = true, true
	return Reply{}
}

func (c *AbortMove) apply(d *draft) Reply {
	i := d.moveAt(c.ID)
	if i < 0 {
		return Reply{}
	}
	m := d.scale.Moves[i]
	if m.Decided {
		return refuse(CodeConflict, "partition %d belongs to group %d already", m.Partition, m.To)
	}
	d.scale.GivenUp = GivenUp{ID: m.ID, Partition: m.Partition, Reason: c.Reason}
	d.endMove(i)
	return Reply{}
}

func (c *CancelMove) apply(d *draft) Reply {
	for _, m := range d.scale.Moves {
		if m.Partition == c.Partition {
			return (&AbortMove{ID: m.ID, Reason: "an operator has cancelled it"}).apply(d)
		}
	}
	return Reply{}
}

func (c *FinishMove) apply(d *draft) Reply {
	if i := d.moveAt(c.ID); i >= 0 && d.scale.Moves[i].Decided {
		d.endMove(i)
	}
	return Reply{}
}

func (d *draft) endMove(i int) {
	d.scale.Moves = slices.Concat(d.scale.Moves[:i], d.scale.Moves[i+1:])
	d.changed = true
}
