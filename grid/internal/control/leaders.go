package control

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Members that should not lead. This is a preference: raft may still elect such a member, which then transfers the
// leadership if another voter can take it. From space.LevelOnePhase on.

const (
	kindDrainLeaders commandKind = 130
	kindSetSlowDisk  commandKind = 131
	fieldExclusions  uint64      = 70
)

// Exclusion says why a member should not lead.
type Exclusion struct {
	Member MemberID
	// Drained is set by an operator, and outlasts the member's incarnation.
	Drained bool
	// SlowDisk is the incarnation whose disk is slow, or 0.
	SlowDisk uint64
}

func (x Exclusion) excludes() bool { return x.Drained || x.SlowDisk != 0 }

// DrainLeaders moves the leaderships off a member, or lets it lead again. Its replicas stay.
type DrainLeaders struct {
	Member MemberID
	Drain  bool
}

// SetSlowDisk records a member's own finding that its disk is much slower than its peers', or no longer is.
type SetSlowDisk struct {
	Member      MemberID
	Incarnation uint64
	Slow        bool
}

// ExclusionOf returns the reasons why a member should not lead, which may be none.
func ExclusionOf(s *State, id MemberID) Exclusion {
	if i := slices.IndexFunc(s.exclusions, func(x Exclusion) bool { return x.Member == id }); i >= 0 {
		return s.exclusions[i]
	}
	return Exclusion{Member: id}
}

// ShouldLead reports whether nothing speaks against a member as a leader.
func ShouldLead(s *State, id MemberID) bool { return !ExclusionOf(s, id).excludes() }

// Successors returns the voters to which a group's leader should transfer the leadership, best first. For a leader that
// should not lead these are all that should, and for any other only the preferred replica.
func Successors(s *State, g *Group, leader MemberID) (to []Replica) {
	preferred, _ := g.Preferred()
	stays := ShouldLead(s, leader)
	for _, r := range g.Replicas {
		if r.Role == Voter && r.Member != leader && ShouldLead(s, r.Member) && (!stays || r == preferred) {
			to = append(to, r)
		}
	}
	return to
}

func (c *DrainLeaders) apply(d *draft) Reply {
	m, ok := d.Member(c.Member)
	if !ok {
		return refuse(CodeNoMember, "%q", c.Member)
	}
	other := func(r Replica) bool {
		return r.Role == Voter && r.Member != m.ID && !ExclusionOf(&d.State, r.Member).Drained
	}
	for i := range d.Groups {
		g := &d.Groups[i]
		if _, holds := g.Replica(m.ID); c.Drain && holds && !slices.ContainsFunc(g.Replicas, other) {
			return refuse(CodeInvalid, "no other member could lead group %d, so nothing was changed: add a member, or undrain the leaders of one", g.ID)
		}
	}
	x := ExclusionOf(&d.State, m.ID)
	x.Drained = c.Drain
	d.setExclusion(x)
	return Reply{}
}

func (c *SetSlowDisk) apply(d *draft) Reply {
	if m, ok := d.Member(c.Member); ok && m.Incarnation == c.Incarnation {
		x := ExclusionOf(&d.State, m.ID)
		if x.SlowDisk = 0; c.Slow {
			x.SlowDisk = c.Incarnation
		}
		d.setExclusion(x)
	}
	return Reply{}
}

// setExclusion replaces a member's exclusion. tidyExclusions then puts the list in order.
func (d *draft) setExclusion(x Exclusion) {
	if x != ExclusionOf(&d.State, x.Member) {
		d.exclusions, d.changed = append([]Exclusion{x}, d.exclusions...), true
	}
}

// tidyExclusions keeps one exclusion for each member that has a reason, in the order of the members.
func (d *draft) tidyExclusions() {
	var kept []Exclusion
	for i := range d.Members {
		x := ExclusionOf(&d.State, d.Members[i].ID)
		if x.SlowDisk != d.Members[i].Incarnation {
			x.SlowDisk = 0
		}
		if x.excludes() {
			kept = append(kept, x)
		}
	}
	d.exclusions = kept
}

// allowsExclusion refuses the commands of this file below their level.
func (s *State) allowsExclusion(command Command) Reply {
	if k := command.kind(); k != kindDrainLeaders && k != kindSetSlowDisk || s.Level >= space.LevelOnePhase {
		return Reply{}
	}
	reply := refuse(CodeLevel, "moving leaders needs level %d, and the grid is at %d", space.LevelOnePhase, s.Level)
	reply.Version = s.Version
	return reply
}

func (*DrainLeaders) kind() commandKind { return kindDrainLeaders }
func (*SetSlowDisk) kind() commandKind  { return kindSetSlowDisk }

func (c *DrainLeaders) encode(e *codec.Encoder) {
	PutMemberID(e, &c.Member)
	e.Bool(c.Drain)
}

func (c *SetSlowDisk) encode(e *codec.Encoder) {
	PutMemberID(e, &c.Member)
	e.Uint(c.Incarnation)
	e.Bool(c.Slow)
}

func putExclusion(e *codec.Encoder, x *Exclusion) {
	PutMemberID(e, &x.Member)
	e.Bool(x.Drained)
	e.Uint(x.SlowDisk)
}

func readExclusion(d *codec.Decoder) Exclusion {
	return Exclusion{Member: ReadMemberID(d), Drained: d.Bool(), SlowDisk: readNumber(d)}
}
