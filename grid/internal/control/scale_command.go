package control

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

// DismissMember drains a member, or declares it lost, unless that would leave fewer members
// than there are to be copies. Unlike [DrainMember] and [DeclareLost] it also refuses to give
// up a member without which a group has no majority.
type DismissMember struct {
	Member      MemberID
	Incarnation uint64
	// Lost says that the incarnation never returns. Otherwise its replicas move to others
	// first, and with Leave it is removed from the cluster then.
	Lost, Leave bool
	// CopiesMayShrink accepts that groups go on with fewer replicas.
	CopiesMayShrink bool
}

// SetScale changes how a cluster follows its members. A zero field stays as it is.
type SetScale struct {
	// Groups is how many there are to be, up to 64; negative: one for each member.
	Groups int
	// Manual keeps the cluster from moving partitions and changing the groups by itself.
	Manual *bool
	// LostAfter is how long a member may be away before its replicas are being rebuilt elsewhere;
	// negative: for ever. At first 5 minutes.
	LostAfter time.Duration
	// GrowAfter and ShrinkAfter are how long the number of members must be steady before that
	// of the groups follows. At first 30 seconds and 10 minutes.
	GrowAfter, ShrinkAfter time.Duration
	// CopyRate bounds what a member receives of copies, in bytes per second, from 1 MiB up. At
	// first 64 MiB. Above that, copies do not give way to requests: see Urgent.
	CopyRate int64
	// PreferOneGroup keeps one group while there are no more active members than copies, and one for
	// each member beyond that. It excludes Groups, and needs space.LevelOnePhase.
	PreferOneGroup bool

	fewestGroups bool // see WithFewestGroups
	memoryOnly   bool // see WithGroupsForMemory; set only with fewestGroups
}

// WithFewestGroups returns c with the policy that keeps one group for each whole set of as many members as copies, and at
// least one. The other members hold no data until one is lost, or needs half of its memory. Groups merge only if every
// member stays below a third of its memory. It excludes Groups and PreferOneGroup, and needs space.LevelGroups.
func WithFewestGroups(c *SetScale) *SetScale {
	fewest := *c
	fewest.fewestGroups, fewest.memoryOnly = true, false
	return &fewest
}

// WithGroupsForMemory is [WithFewestGroups] without the group for each set of members: only memory splits the data, because
// transactions across groups cost more than most applications gain from further leaders. New clusters start with it. It needs
// space.LevelIndexChecks.
func WithGroupsForMemory(c *SetScale) *SetScale {
	set := WithFewestGroups(c)
	set.memoryOnly = true
	return set
}

// MovePartition begins to move a partition to another group. It is refused with [CodeBusy]
// while either group, or a member of the target, has a part in another change.
type MovePartition struct {
	Partition space.PartitionID
	To        GroupID
}

// CancelMove gives up the move of a partition, unless the table names its new group already.
type CancelMove struct{ Partition space.PartitionID }

// DecideMove makes the table name the target of a move, whose log has all of the frozen
// partition. It and AbortMove exclude each other.
type DecideMove struct {
	ID  uint64
	Seq space.Seq
}

// AbortMove ends a move that is not decided.
type AbortMove struct {
	ID     uint64
	Reason string
}

// FinishMove ends a move whose source has dropped the partition.
type FinishMove struct{ ID uint64 }

// SetAbsence notes that a member gets no new copies, or with Over that it does again.
type SetAbsence struct {
	Absence
	Over bool
}

// GiveUpMember declares a member lost that is away, if nothing speaks against it: see WhyKept.
type GiveUpMember struct{ Member MemberID }

// AddGroup adds a group without partitions, behind the last one.
type AddGroup struct{ Group GroupID }

// RetireGroup removes the last group, which has no partitions.
type RetireGroup struct{ Group GroupID }

// SetUneven begins or ends the spreading of partitions.
type SetUneven struct{ Uneven bool }

// The commands of space.LevelManaged about scale. From kindDecideMove on they are the members' own.
const (
	kindDismissMember commandKind = 60
	kindSetScale      commandKind = 61
	kindMovePartition commandKind = 62
	kindCancelMove    commandKind = 63
	kindDecideMove    commandKind = 64
	kindAbortMove     commandKind = 65
	kindFinishMove    commandKind = 66
	kindSetAbsence    commandKind = 67
	kindGiveUpMember  commandKind = 68
	kindAddGroup      commandKind = 69
	kindRetireGroup   commandKind = 70
	kindSetUneven     commandKind = 71
	kindPlanGroups    commandKind = 72 // of space.LevelGroups
)

func (*DismissMember) kind() commandKind { return kindDismissMember }
func (*SetScale) kind() commandKind      { return kindSetScale }
func (*MovePartition) kind() commandKind { return kindMovePartition }
func (*CancelMove) kind() commandKind    { return kindCancelMove }
func (*DecideMove) kind() commandKind    { return kindDecideMove }
func (*AbortMove) kind() commandKind     { return kindAbortMove }
func (*FinishMove) kind() commandKind    { return kindFinishMove }
func (*SetAbsence) kind() commandKind    { return kindSetAbsence }
func (*GiveUpMember) kind() commandKind  { return kindGiveUpMember }
func (*AddGroup) kind() commandKind      { return kindAddGroup }
func (*RetireGroup) kind() commandKind   { return kindRetireGroup }
func (*SetUneven) kind() commandKind     { return kindSetUneven }

func (k commandKind) scales() bool { return k >= kindDismissMember && k <= kindPlanGroups }

// MembersOwn reports whether a command is a step of scaling that no client may ask for.
func MembersOwn(c Command) bool { return c.kind().scales() && c.kind() >= kindDecideMove }

func (c *DismissMember) encode(e *codec.Encoder) {
	PutMemberID(e, &c.Member)
	e.Uint(c.Incarnation)
	e.Bool(c.Lost)
	e.Bool(c.Leave)
	e.Bool(c.CopiesMayShrink)
}

func (c *SetScale) encode(e *codec.Encoder) {
	putPace(e, Pace{c.LostAfter, c.GrowAfter, c.ShrinkAfter, c.CopyRate})
	e.Int(int64(c.Groups))
	codec.PutOptional(e, c.Manual, func(e *codec.Encoder, v *bool) { e.Bool(*v) })
	if c.PreferOneGroup || c.fewestGroups { // earlier releases reject the extra bytes
		e.Bool(c.PreferOneGroup)
	}
	if c.fewestGroups {
		e.Bool(true)
	}
	if c.memoryOnly {
		e.Bool(true)
	}
}

func (c *MovePartition) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Partition))
	e.Uint(uint64(c.To))
}

func (c *DecideMove) encode(e *codec.Encoder) {
	e.Uint(c.ID)
	e.Uint(uint64(c.Seq))
}

func (c *AbortMove) encode(e *codec.Encoder) {
	e.Uint(c.ID)
	putDetail(e, c.Reason)
}

func (c *SetAbsence) encode(e *codec.Encoder) {
	putAbsence(e, &c.Absence)
	e.Bool(c.Over)
}

func (c *CancelMove) encode(e *codec.Encoder)   { e.Uint(uint64(c.Partition)) }
func (c *FinishMove) encode(e *codec.Encoder)   { e.Uint(c.ID) }
func (c *GiveUpMember) encode(e *codec.Encoder) { PutMemberID(e, &c.Member) }
func (c *AddGroup) encode(e *codec.Encoder)     { e.Uint(uint64(c.Group)) }
func (c *RetireGroup) encode(e *codec.Encoder)  { e.Uint(uint64(c.Group)) }
func (c *SetUneven) encode(e *codec.Encoder)    { e.Bool(c.Uneven) }

// decodeScaling reads a command of a kind that scales.
func decodeScaling(d *codec.Decoder, kind commandKind) Command {
	switch kind {
	case kindDismissMember:
		return &DismissMember{Member: ReadMemberID(d), Incarnation: readNumber(d), Lost: d.Bool(), Leave: d.Bool(), CopiesMayShrink: d.Bool()}
	case kindSetScale:
		p := readPace(d)
		c := &SetScale{
			LostAfter: p.LostAfter, GrowAfter: p.GrowAfter, ShrinkAfter: p.ShrinkAfter, CopyRate: p.CopyRate,
			Groups: int(d.Int()), Manual: codec.Optional(d, (*codec.Decoder).Bool), PreferOneGroup: d.More() && d.Bool(),
			fewestGroups: d.More() && d.Bool(),
		}
		c.memoryOnly = c.fewestGroups && d.More() && d.Bool()
		return c
	case kindMovePartition:
		return &MovePartition{Partition: readPartition(d), To: readGroupID(d)}
	case kindCancelMove:
		return &CancelMove{Partition: readPartition(d)}
	case kindDecideMove:
		return &DecideMove{ID: readNumber(d), Seq: space.Seq(readNumber(d))}
	case kindAbortMove:
		return &AbortMove{ID: readNumber(d), Reason: d.String(MaxDetailBytes)}
	case kindFinishMove:
		return &FinishMove{ID: readNumber(d)}
	case kindSetAbsence:
		return &SetAbsence{Absence: readAbsence(d), Over: d.Bool()}
	case kindGiveUpMember:
		return &GiveUpMember{Member: ReadMemberID(d)}
	case kindAddGroup:
		return &AddGroup{Group: readGroupID(d)}
	case kindRetireGroup:
		return &RetireGroup{Group: readGroupID(d)}
	case kindPlanGroups:
		return &PlanGroups{Groups: int(d.Uint(GroupLimit)), Version: readNumber(d)}
	default:
		return &SetUneven{Uneven: d.Bool()}
	}
}

// Try returns the reply that a command would get in a state.
func Try(s *State, c Command) Reply {
	_, reply := s.after(c)
	return reply
}
