package control

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Dismissal returns the plain command that c comes to in a state, or the refusal. Programs of
// every level know that one.
func Dismissal(s *State, c *DismissMember) (Command, Reply) {
	var plain Command = &DrainMember{Member: c.Member, Drain: true}
	if c.Lost {
		plain = &DeclareLost{Member: c.Member, Incarnation: c.Incarnation}
	}
	m, ok := s.Member(c.Member)
	switch {
	case !ok:
		return nil, refuse(CodeNoMember, "%q", c.Member)
	case m.Incarnation != c.Incarnation:
		return nil, refuse(CodeConflict, "member %s has a new incarnation", m.ID)
	case m.State == Lost, m.State == Leaving && !c.Lost:
		return plain, Reply{}
	}
	if g := s.dependsOn(m.ID); c.Lost && g != 0 {
		return nil, refuse(CodeMajority, "group %d has none without member %s", g, m.ID)
	}
	switch left := s.othersThere(m.ID); {
	case left == 0:
		return nil, refuse(CodeInvalid, "no other member could take what %s holds", m.ID)
	case left < s.Copies && !c.CopiesMayShrink:
		return nil, refuse(CodeCopies, "without %s there are members for %d of %d", m.ID, left, s.Copies)
	}
	return plain, Reply{}
}

func (c *DismissMember) apply(d *draft) Reply {
	plain, reply := Dismissal(&d.State, c)
	if plain == nil {
		return reply
	}
	if c.Leave && !slices.Contains(d.scale.Departing, c.Member) {
		d.scale.Departing, d.changed = append(slices.Clip(d.scale.Departing), c.Member), true
	}
	return plain.apply(d)
}

// othersThere counts the active members, but for one and for those that are away.
func (s *State) othersThere(but MemberID) (n int) {
	for _, m := range s.Members {
		if m.ID != but && m.State == Active && !IsAway(s, m.ID) {
			n++
		}
	}
	return n
}

// living reports whether a replica can answer, as far as is agreed.
func (s *State) living(r Replica) bool {
	m, ok := s.Member(r.Member)
	return ok && m.State != Lost && m.Incarnation == r.Incarnation && !IsAway(s, m.ID)
}

// HasMajority reports whether most voters of a group live, not counting one member's.
func HasMajority(s *State, g *Group, without MemberID) bool {
	voters, living := 0, 0
	for _, r := range g.Replicas {
		if r.Role == Voter {
			voters++
			if r.Member != without && s.living(r) {
				living++
			}
		}
	}
	return 2*living > voters
}

// dependsOn returns a serving group that has no majority without a member, or 0.
func (s *State) dependsOn(id MemberID) GroupID {
	for i := range s.Groups {
		g := &s.Groups[i]
		if r, holds := g.Replica(id); holds && r.Role == Voter && g.Stage == Serving && !HasMajority(s, g, id) {
			return g.ID
		}
	}
	return 0
}

// Repairing returns a group that lacks a copy since a member or its disk was lost, or 0.
func Repairing(s *State) GroupID {
	want := min(s.Copies, s.othersThere(""))
	for _, g := range s.Groups {
		voters := 0
		for _, r := range g.Replicas {
			m, ok := s.Member(r.Member)
			if !ok || m.State == Lost {
				return g.ID
			}
			// The repair of a member that is away has to wait for it, or for its loss.
			if r.Role == Voter && m.Incarnation == r.Incarnation || IsAway(s, m.ID) {
				voters++
			}
		}
		if voters < want {
			return g.ID
		}
	}
	return 0
}

// Urgent reports whether copies have no time to lose: one is missing or may soon be, memory is
// running short, or the operator has asked for more than the usual rate.
func Urgent(s *State) bool {
	return s.scale.Pace().CopyRate > defaultCopyRate || len(s.scale.Away) > 0 || Repairing(s) != 0 || s.splitsForMemory()
}

// WhyKept says why a member is not declared lost however long it is away, or nothing.
func WhyKept(s *State, id MemberID) string {
	switch {
	case !IsAway(s, id):
		return "it answers"
	case s.scale.pace.LostAfter < 0:
		return "the cluster is set never to do that"
	case s.dependsOn(id) != 0:
		return fmt.Sprintf("group %d has no majority without it", s.dependsOn(id))
	case s.othersThere(id) < s.Copies:
		return fmt.Sprintf("the others cannot hold %d copies (start it again, or add a member)", s.Copies)
	case Repairing(s) != 0:
		return fmt.Sprintf("group %d is being repaired first", Repairing(s))
	}
	return ""
}

func (c *GiveUpMember) apply(d *draft) Reply {
	m, ok := d.Member(c.Member)
	if !ok || m.State == Lost {
		return Reply{}
	}
	if why := WhyKept(&d.State, c.Member); why != "" {
		return refuse(CodeBusy, "%s", why)
	}
	return (&DeclareLost{Member: m.ID, Incarnation: m.Incarnation}).apply(d)
}

func (c *SetAbsence) apply(d *draft) Reply {
	if m, ok := d.Member(c.Member); !ok || m.Incarnation != c.Incarnation || m.State == Lost {
		return Reply{} // of a life that is over
	}
	old, absent := AbsenceOf(&d.State, c.Member)
	// That a member does not answer goes before any other problem.
	if c.Over && !absent || !c.Over && absent && (old.Problem == "" || c.Problem != "") {
		return Reply{}
	}
	d.scale.Away = slices.DeleteFunc(slices.Clone(d.scale.Away), func(a Absence) bool { return a.Member == c.Member })
	if !c.Over {
		d.scale.Away = append(d.scale.Away, c.Absence)
	}
	d.changed = true
	return Reply{}
}

// tidyScale forgets what a command has made untrue of members.
func (d *draft) tidyScale() {
	d.enforceTarget()
	var away []Absence
	var departing []MemberID
	for _, m := range d.Members {
		if a, ok := AbsenceOf(&d.State, m.ID); ok {
			away = append(away, a)
		}
		if m.State != Active && slices.Contains(d.scale.Departing, m.ID) {
			departing = append(departing, m.ID)
		}
	}
	d.scale.Away, d.scale.Departing = away, departing
}

// Returns reports whether a replica takes the place of one that its member has lost with its
// disk or memory. Such a copy neither waits for its turn nor is it slowed.
func Returns(g *Group, r Replica) bool {
	return slices.ContainsFunc(g.Replicas, func(o Replica) bool { return o.Member == r.Member && o.Incarnation < r.Incarnation })
}

// whyNoCopy says why a member cannot begin to receive a copy now, or nothing. What a group
// without a majority has begun does not count: it may never end.
func (s *State) whyNoCopy(to MemberID) string {
	if a, absent := AbsenceOf(s, to); absent {
		return fmt.Sprintf("member %s takes no copies: %s", to, cmp.Or(a.Problem, "it is away"))
	}
	copying := 0
	for i := range s.Groups {
		g := &s.Groups[i]
		if !HasMajority(s, g, "") {
			continue
		}
		for _, r := range g.Replicas {
			if r.Role != Learner || !s.living(r) {
				continue
			}
			if copying++; r.Member == to {
				return fmt.Sprintf("member %s is receiving group %d", to, g.ID)
			}
		}
		if m, ok := s.scale.MoveOf(g.ID); ok && m.From == g.ID && !m.Decided {
			copying++
			if _, receives := s.Groups[m.To-1].Replica(to); receives {
				return fmt.Sprintf("member %s is receiving partition %d", to, m.Partition)
			}
		}
	}
	if copying >= MaxCopying {
		return fmt.Sprintf("%d other copies are under way", copying)
	}
	return ""
}

// admitReplicas refuses a change of a group's replicas whose turn has not come.
func (s *State) admitReplicas(g *Group, rs []Replica) Reply {
	if s.Level < space.LevelManaged || g.Stage != Serving {
		return Reply{}
	}
	for _, r := range rs {
		if _, had := g.Replica(r.Member); !had {
			if why := s.whyNoCopy(r.Member); why != "" {
				return refuse(CodeBusy, "%s", why)
			}
		}
	}
	// The stores of the source may be the only ones that have what is archived.
	if m, moving := s.scale.MoveOf(g.ID); moving && m.From == g.ID {
		for _, r := range g.Replicas {
			if r.Role == Voter && s.living(r) && !slices.Contains(rs, r) {
				return refuse(CodeBusy, "partition %d is leaving group %d", m.Partition, g.ID)
			}
		}
	}
	return Reply{}
}
