package control

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	kindScaleTo commandKind = 113
	fieldTarget uint64      = 62
)

// ScaleTo sets the target number of members, in a cluster whose members are named like the pods of a
// StatefulSet: PREFIX-0, PREFIX-1 and so on. The prefix is that of the member named PREFIX-0. Members
// with an ordinal of Members or more are drained and removed, and are not admitted again until the
// target is raised. Members with other names are not affected. It needs space.LevelOperations.
type ScaleTo struct {
	Members int // 1 to 256
	// CopiesMayShrink accepts that fewer members remain than there are to be copies.
	CopiesMayShrink bool
}

// Target is the result of the last ScaleTo. The zero value excludes no member.
type Target struct {
	Members int
	Prefix  string
	// removed lists the members within the target that an operator has removed since. Without it, a
	// process that waits to be wanted again would undo its own removal.
	removed []MemberID
}

// TargetOf returns the target of a state. It must not be changed.
func TargetOf(s *State) *Target { return &s.target }

// Excludes reports whether a name has an ordinal beyond the target.
func (t *Target) Excludes(id MemberID) bool { return t.Members > 0 && t.ordinal(id) >= t.Members }

// ordinal returns the number in a name of the form PREFIX-N, and a negative one for any other name.
func (t *Target) ordinal(id MemberID) int {
	n, err := strconv.Atoi(strings.TrimPrefix(string(id), t.Prefix+"-"))
	if err != nil || id != t.name(n) {
		return -1
	}
	return n
}

func (t *Target) name(ordinal int) MemberID { return MemberID(t.Prefix + "-" + strconv.Itoa(ordinal)) }

// Awaited returns the names that the target asks for and that are not members.
func Awaited(s *State) (ids []MemberID) {
	for i := range s.target.Members {
		id := s.target.name(i)
		if _, there := s.Member(id); !there && !slices.Contains(s.target.removed, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (c *ScaleTo) apply(d *draft) Reply {
	if c.Members < 1 || c.Members > MaxMembers {
		return refuse(CodeInvalid, "%d members: want 1 to %d", c.Members, MaxMembers)
	}
	old := d.target
	prefix, ok := d.ordinalPrefix()
	if !ok {
		return refuse(CodeInvalid, "the members must be named PREFIX-0, PREFIX-1 and so on, with one prefix (for other names, use spacegrid member leave)")
	}
	d.target = Target{Members: c.Members, Prefix: prefix}
	d.changed = old.Members != c.Members || old.Prefix != prefix || len(old.removed) > 0
	for i, m := range d.Members {
		if m.State == Leaving && old.Excludes(m.ID) && !d.target.Excludes(m.ID) {
			m.State = Active
			d.setMember(i, m)
		}
	}
	for _, m := range d.Members {
		if m.State != Active || !d.target.Excludes(m.ID) {
			continue
		}
		if reply := (&DismissMember{Member: m.ID, Incarnation: m.Incarnation, CopiesMayShrink: c.CopiesMayShrink}).apply(d); reply.Code != OK {
			return reply
		}
	}
	return Reply{}
}

// ordinalPrefix returns the prefix of the one member named PREFIX-0. While that member is being
// replaced, it returns the prefix of the current target.
func (s *State) ordinalPrefix() (prefix string, ok bool) {
	found := 0
	for _, m := range s.Members {
		if p, first := strings.CutSuffix(string(m.ID), "-0"); first {
			prefix, found = p, found+1
		}
	}
	if found == 0 {
		return s.target.Prefix, s.target.Members > 0
	}
	return prefix, found == 1
}

// enforceTarget keeps every excluded member on its way out. It runs after each change, because a
// member that restarts with an empty disk is admitted as active.
func (d *draft) enforceTarget() {
	for i, m := range d.Members {
		if !d.target.Excludes(m.ID) {
			continue
		}
		if m.State == Active {
			m.State = Leaving
			d.setMember(i, m)
		}
		d.scale.Departing = append(slices.Clip(d.scale.Departing), m.ID) // tidyScale drops duplicates
	}
}

// noteRemoval records that a member was removed, if the target would otherwise ask for it.
func (t *Target) noteRemoval(id MemberID) {
	if n := t.ordinal(id); n >= 0 && n < t.Members && !slices.Contains(t.removed, id) {
		t.removed = append(slices.Clip(t.removed), id)
	}
}

// refusal is the reply to a command that would bring an excluded member back.
func (t *Target) refusal(id MemberID) Reply {
	return refuse(CodeInvalid, "the cluster is scaled to %d members, which excludes %s (spacegrid scale to %d brings it back)", t.Members, id, t.ordinal(id)+1)
}

// allowsTarget refuses ScaleTo below its level.
func (s *State) allowsTarget(command Command) Reply {
	if command.kind() != kindScaleTo || s.Level >= space.LevelOperations {
		return Reply{}
	}
	reply := refuse(CodeLevel, "a target needs level %d, and the grid is at %d until spacegrid upgrade finish", space.LevelOperations, s.Level)
	reply.Version = s.Version
	return reply
}

func (*ScaleTo) kind() commandKind { return kindScaleTo }

func (c *ScaleTo) encode(e *codec.Encoder) {
	e.Int(int64(c.Members))
	e.Bool(c.CopiesMayShrink)
}

func (t *Target) encode(e *codec.Encoder) {
	e.Uint(uint64(t.Members))
	e.String(t.Prefix)
	codec.PutList(e, t.removed, PutMemberID)
}

func readTarget(d *codec.Decoder) Target {
	return Target{Members: int(d.Uint(MaxMembers)), Prefix: d.String(MaxMemberIDBytes), removed: codec.List(d, MaxMembers, ReadMemberID)}
}
