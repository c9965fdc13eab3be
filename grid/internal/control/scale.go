package control

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// GroupLimit bounds the groups that a cluster grows to. It is formed with MaxGroups at most,
	// which is also all that programs below space.LevelManaged can read.
	GroupLimit = 64
	// MaxCopying bounds the replicas and partitions that are being copied in a cluster. A member
	// receives one at a time.
	MaxCopying = 2
	// MinCopyRate is the lowest rate that can be set, in bytes per second. Below it a sender
	// would take the receiver for dead.
	MinCopyRate = 1 << 20
)

// Defaults of Pace.
const (
	defaultLostAfter   = 5 * time.Minute
	defaultGrowAfter   = 30 * time.Second
	defaultShrinkAfter = 10 * time.Minute
	defaultCopyRate    = 64 << 20
)

// Scale is the part of a State that is about changes of the cluster's size. It is zero below
// space.LevelManaged.
type Scale struct {
	// Follow lets the number of groups follow that of the members. Otherwise Groups is the
	// number wanted, 0 for as many as there are.
	Follow bool
	Groups int
	// preferOne limits Follow to clusters with more active members than copies, and keeps one group
	// in the others. A fixed number of groups leaves it set, so that a cold start, which forgets that
	// number, returns to this policy. From space.LevelOnePhase on.
	preferOne bool
	// fewest replaces the rule of preferOne, which is set with it: see WithFewestGroups. planned is
	// the number of the last PlanGroups until it is carried out, and otherwise 0. From space.LevelGroups on.
	fewest  bool
	planned int
	// memoryOnly is set only with fewest: see WithGroupsForMemory. From space.LevelIndexChecks on.
	memoryOnly bool
	// Manual leaves groups and partitions where they are, but for what an operator moves.
	Manual bool
	pace   Pace

	Away []Absence
	// Departing are the members that are removed once they hold nothing.
	Departing []MemberID

	// Moves are under way; a group has a part in one at most.
	Moves []PartitionMove
	Moved uint64 // moves that were decided
	// GivenUp is the last move that was given up, until another one succeeds.
	GivenUp GivenUp
	// Uneven says that partitions are being spread over the groups anew.
	Uneven bool

	// former has for each partition a bit for every group that a client may look for it in,
	// the lowest for group 1. It is empty until the first move.
	former []uint64
	// lives has for each group that was retired the last ReplicaLife in it. A group that takes
	// its number goes on above, so that no replica's identity is used twice.
	lives []uint64
}

// Pace is how soon and how fast a cluster changes.
type Pace struct {
	LostAfter              time.Duration // negative: never
	GrowAfter, ShrinkAfter time.Duration
	CopyRate               int64 // bytes per second and receiving member
}

// Absence says that an incarnation of a member gets no new copies.
type Absence struct {
	Member      MemberID
	Incarnation uint64
	Since       int64 // seconds since 1970, for people
	// Problem is what is wrong with a member that answers. Empty: it does not answer.
	Problem string
}

// PartitionMove is a partition on its way to another group.
type PartitionMove struct {
	ID        uint64 // the Version of the state that it began with
	Partition space.PartitionID
	From, To  GroupID
	// Decided says that the table names To. Seq is the partition's last change in From then.
	Decided bool
	Seq     space.Seq
}

// GivenUp is a move that ended with the partition where it was.
type GivenUp struct {
	ID        uint64
	Partition space.PartitionID
	Reason    string
}

// ScaleOf returns that part of a state. It must not be changed.
func ScaleOf(s *State) *Scale { return &s.scale }

// Pace returns the settings, with defaults for those that were never set.
func (x *Scale) Pace() Pace {
	return Pace{
		LostAfter: cmp.Or(x.pace.LostAfter, defaultLostAfter), GrowAfter: cmp.Or(x.pace.GrowAfter, defaultGrowAfter),
		ShrinkAfter: cmp.Or(x.pace.ShrinkAfter, defaultShrinkAfter), CopyRate: cmp.Or(x.pace.CopyRate, defaultCopyRate),
	}
}

// MoveOf returns the move that a group has a part in.
func (x *Scale) MoveOf(g GroupID) (PartitionMove, bool) {
	for _, m := range x.Moves {
		if m.From == g || m.To == g {
			return m, true
		}
	}
	return PartitionMove{}, false
}

// HasMoved reports whether a partition has ever changed its group.
func (x *Scale) HasMoved(p space.PartitionID) bool { return int(p) < len(x.former) && x.former[p] != 0 }

// SoughtIn reports whether a client with an old table may look for a partition that has moved
// in a group.
func (x *Scale) SoughtIn(p space.PartitionID, g GroupID) bool {
	return x.HasMoved(p) && x.former[p]&groupBit(g) != 0
}

// Retired returns the highest number of a group that was ever retired, or 0.
func (x *Scale) Retired() GroupID { return GroupID(len(x.lives)) }

func groupBit(g GroupID) uint64 { return 1 << (g - 1) }

// MoveIsOver reports whether a move has ended. It has not in a state from before it began.
func MoveIsOver(s *State, id uint64) bool { return s.Version >= id && s.moveAt(id) < 0 }

func (s *State) moveAt(id uint64) int {
	return slices.IndexFunc(s.scale.Moves, func(m PartitionMove) bool { return m.ID == id })
}

// AbsenceOf returns why the present incarnation of a member gets no new copies.
func AbsenceOf(s *State, id MemberID) (Absence, bool) {
	if m, ok := s.Member(id); ok && m.State != Lost {
		for _, a := range s.scale.Away {
			if a.Member == id && a.Incarnation == m.Incarnation {
				return a, true
			}
		}
	}
	return Absence{}, false
}

// IsAway reports whether the members have agreed that one does not answer.
func IsAway(s *State, id MemberID) bool {
	a, ok := AbsenceOf(s, id)
	return ok && a.Problem == ""
}

// folded returns the group that stands for g to programs that know MaxGroups of them.
func folded(g GroupID) GroupID { return (g-1)%MaxGroups + 1 }

// foldGroups makes s a state that programs below space.LevelManaged can route by. They read no
// more than MaxGroups groups, and keep asking a group that is retired. Whichever member they
// ask passes the request on.
func (s *State) foldGroups() {
	if len(s.Groups) > MaxGroups {
		s.Groups, s.Table = s.Groups[:MaxGroups], slices.Clone(s.Table)
		for p, g := range s.Table {
			s.Table[p] = folded(g)
		}
	}
	for len(s.Groups) < min(len(s.scale.lives), MaxGroups) {
		g := s.Groups[0]
		g.ID = GroupID(len(s.Groups) + 1)
		s.Groups = append(slices.Clip(s.Groups), g)
	}
	s.scale = Scale{}
}

// Numbers of the state's fields that hold the Scale.
const (
	fieldScale     = 20
	fieldPreferOne = 65 // present if Scale.preferOne is set
)

func (x *Scale) encode(e *codec.Encoder) {
	e.Bool(x.Follow)
	e.Uint(uint64(x.Groups))
	e.Bool(x.Manual)
	putPace(e, x.pace)
	codec.PutList(e, x.Away, putAbsence)
	codec.PutList(e, x.Departing, PutMemberID)
	codec.PutList(e, x.Moves, func(e *codec.Encoder, m *PartitionMove) {
		e.Uint(m.ID)
		e.Uint(uint64(m.Partition))
		e.Uint(uint64(m.From))
		e.Uint(uint64(m.To))
		e.Bool(m.Decided)
		e.Uint(uint64(m.Seq))
	})
	e.Uint(x.Moved)
	e.Uint(x.GivenUp.ID)
	e.Uint(uint64(x.GivenUp.Partition))
	e.String(x.GivenUp.Reason)
	e.Bool(x.Uneven)
	for _, list := range [][]uint64{x.former, x.lives} {
		codec.PutList(e, list, func(e *codec.Encoder, v *uint64) { e.Uint(*v) })
	}
}

func readScale(d *codec.Decoder) Scale {
	return Scale{
		Follow: d.Bool(), Groups: int(d.Uint(GroupLimit)), Manual: d.Bool(), pace: readPace(d),
		Away:      codec.List(d, MaxMembers, readAbsence),
		Departing: codec.List(d, MaxMembers, ReadMemberID),
		Moves: codec.List(d, GroupLimit, func(d *codec.Decoder) PartitionMove {
			return PartitionMove{
				ID: readNumber(d), Partition: readPartition(d), From: readGroupID(d), To: readGroupID(d),
				Decided: d.Bool(), Seq: space.Seq(readNumber(d)),
			}
		}),
		Moved:   readNumber(d),
		GivenUp: GivenUp{ID: readNumber(d), Partition: readPartition(d), Reason: d.String(MaxDetailBytes)},
		Uneven:  d.Bool(),
		former:  codec.List(d, MaxPartitions, readNumber),
		lives:   codec.List(d, GroupLimit, readNumber),
	}
}

func readNumber(d *codec.Decoder) uint64   { return d.Uint(codec.NoLimit) }
func readGroupID(d *codec.Decoder) GroupID { return GroupID(d.Uint(GroupLimit)) }

func readPartition(d *codec.Decoder) space.PartitionID {
	return space.PartitionID(d.Uint(MaxPartitions - 1))
}

func putDetail(e *codec.Encoder, text string) { e.String(text[:min(len(text), MaxDetailBytes)]) }

func putPace(e *codec.Encoder, p Pace) {
	for _, v := range []int64{int64(p.LostAfter), int64(p.GrowAfter), int64(p.ShrinkAfter), p.CopyRate} {
		e.Int(v)
	}
}

func readPace(d *codec.Decoder) Pace {
	return Pace{time.Duration(d.Int()), time.Duration(d.Int()), time.Duration(d.Int()), d.Int()}
}

func putAbsence(e *codec.Encoder, a *Absence) {
	PutMemberID(e, &a.Member)
	e.Uint(a.Incarnation)
	e.Int(a.Since)
	putDetail(e, a.Problem)
}

func readAbsence(d *codec.Decoder) Absence {
	return Absence{Member: ReadMemberID(d), Incarnation: readNumber(d), Since: d.Int(), Problem: d.String(MaxDetailBytes)}
}

// checkScale makes sure that what the moves refer to is there.
func (s *State) checkScale() error {
	if n := len(s.scale.former); n != 0 && n != len(s.Table) {
		return errors.New("former groups are not known of every partition")
	}
	for _, m := range s.scale.Moves {
		_, from := s.Group(m.From)
		_, to := s.Group(m.To)
		if !from || !to || int(m.Partition) >= len(s.Table) {
			return fmt.Errorf("move %d is not in order", m.ID)
		}
	}
	return nil
}
