package control

import (
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Command asks the control group for one change. The types below are all there
// are. Commands may be repeated: each either finds its effect in place and
// answers OK without a change, or is refused because it compares a version.
type Command interface {
	kind() commandKind
	encode(*codec.Encoder)
	apply(*draft) Reply
}

// Form makes a cluster out of its first members. Groups and table follow from
// the command by [InitialPlacement]. It is the first command of a cluster.
type Form struct {
	Cluster    ClusterID  // drawn at random by whoever forms the cluster
	Partitions int        // 1 to MaxPartitions, for the cluster's life; 0: DefaultPartitions
	Copies     int        // 1 to MaxCopies; 0: DefaultCopies
	Durability Durability // of every group
	// Members are the first members, in any order. Voter marks those that vote
	// in the control group; when none is marked, [InitialVoters] chooses.
	Members []Member
	// Spaces, LastSpace and Sinks are those of the cluster whose stores the
	// members start from, with the numbers they had. Sinks empty: the embedded
	// store.
	Spaces    []space.Definition
	LastSpace space.ID // 0: the greatest in Spaces
	Sinks     []Sink
	// Version is the highest control state that those stores have heard of; the
	// new one counts on from it.
	Version uint64
	// Groups that carry the partitions, 1 to MaxGroups, until an operator says otherwise; 0: see
	// [GroupsFor], and from then on as many as there are members. The member that forms a new
	// cluster also applies [WithGroupsForMemory].
	Groups int
}

// AdmitMember makes a process a member, or brings what is known of a returning
// one up to date. Voter and State of Member are not looked at.
type AdmitMember struct{ Member Member }

// DrainMember asks for a member's replicas to be moved elsewhere, or takes that
// back.
type DrainMember struct {
	Member MemberID
	Drain  bool
}

// RemoveMember forgets a member that holds no replica and no vote.
type RemoveMember struct{ Member MemberID }

// DeclareLost states that an incarnation of a member never returns. What only
// it held is lost.
type DeclareLost struct {
	Member      MemberID
	Incarnation uint64
}

// SetVoters records who votes in the control group, after its raft
// configuration has been changed.
type SetVoters struct{ Members []MemberID }

// SetReplicas replaces the replicas of a group, if the group is still at
// Version.
type SetReplicas struct {
	Group    GroupID
	Version  uint64
	Replicas []Replica // preferred leader first
}

// MendReplica takes a replica whose state must not be used out of a group that
// serves, and begins another one in its place: a learner under a new identity, which
// gets its state from the others and its vote once it has caught up. Times is how
// often the member's replica of the group has been mended with this one; what was
// carried out already is answered as if it had just been.
type MendReplica struct {
	Group       GroupID
	Member      MemberID
	Incarnation uint64
	Times       uint64
}

// BeginBootstrap lets one replica's member make the first state of a group, if
// the group is still at Version. It may be repeated to let another member try;
// then Attempt in the reply is greater. A group that is serving begins anew
// only when every replica's member is declared lost or named in Stateless.
type BeginBootstrap struct {
	Group       GroupID
	Version     uint64
	Member      MemberID
	Incarnation uint64
	// Stateless are members that were asked and hold nothing of the group.
	Stateless []MemberID
	// Sources has one element for each partition of the group, in order.
	Sources []Source
}

// EndBootstrap makes a group serve, if Attempt is still the newest one.
type EndBootstrap struct {
	Group   GroupID
	Attempt uint64
}

// CreateSpace defines a space. The ID of the definition is not looked at; the
// reply has the one that was given. An equal definition of that name is
// answered as if it had just been created.
type CreateSpace struct{ Definition space.Definition }

// DropSpace removes a definition. Its ID is never given again.
type DropSpace struct{ Space space.ID }

// AlterSpace changes what may change of a definition while there are entries.
// Name, shape, mode, key, group and routing stay for a space's life.
type AlterSpace struct {
	Space       space.ID
	AddIndexes  []space.Index
	DropIndexes []string      // names; those that are absent are no error
	AddFields   []space.Field // a field that is declared already has the new type
	DropFields  []string      // paths
	// nil leaves each of these as it is.
	ClaimLease  *time.Duration
	MaxAttempts *int
	DeadLetter  *space.ID // 0: none
	MemoryLimit *int64    // 0: none
	// MaxSize and OfflineFor need space.LevelOrigins.
	MaxSize    *int64
	OfflineFor *time.Duration
	// Lease and LargeHashes need space.LevelStructures. A Lease of 0 is none.
	Lease       *time.Duration
	LargeHashes *bool
	// Evict needs space.LevelEviction.
	Evict *space.Eviction

	schema SchemaChange
}

// SetSink adds the sink of that name, the embedded store, or changes whether it
// is required.
type SetSink struct {
	Name     string
	Required bool
}

// RaiseLevel raises the level of the cluster. Version is that of the state whose members
// were all found to know it: one that has joined since may not.
type RaiseLevel struct {
	Level   space.Level
	Version uint64
}

type commandKind uint8

// The numbers are part of the log: never reused or reordered.
const (
	kindForm           commandKind = 1
	kindAdmitMember    commandKind = 2
	kindDrainMember    commandKind = 3
	kindRemoveMember   commandKind = 4
	kindDeclareLost    commandKind = 5
	kindSetVoters      commandKind = 6
	kindSetReplicas    commandKind = 7
	kindBeginBootstrap commandKind = 8
	kindEndBootstrap   commandKind = 9
	kindCreateSpace    commandKind = 10
	kindDropSpace      commandKind = 11
	kindAlterSpace     commandKind = 12
	kindSetSink        commandKind = 13
	kindMendReplica    commandKind = 14
	kindRaiseLevel     commandKind = 15
	kindAddSink        commandKind = 20
	kindAlterSink      commandKind = 21
	kindRemoveSink     commandKind = 22
)

func (*Form) kind() commandKind           { return kindForm }
func (*AdmitMember) kind() commandKind    { return kindAdmitMember }
func (*DrainMember) kind() commandKind    { return kindDrainMember }
func (*RemoveMember) kind() commandKind   { return kindRemoveMember }
func (*DeclareLost) kind() commandKind    { return kindDeclareLost }
func (*SetVoters) kind() commandKind      { return kindSetVoters }
func (*SetReplicas) kind() commandKind    { return kindSetReplicas }
func (*BeginBootstrap) kind() commandKind { return kindBeginBootstrap }
func (*EndBootstrap) kind() commandKind   { return kindEndBootstrap }
func (*CreateSpace) kind() commandKind    { return kindCreateSpace }
func (*DropSpace) kind() commandKind      { return kindDropSpace }
func (*AlterSpace) kind() commandKind     { return kindAlterSpace }
func (*SetSink) kind() commandKind        { return kindSetSink }
func (*MendReplica) kind() commandKind    { return kindMendReplica }
func (*RaiseLevel) kind() commandKind     { return kindRaiseLevel }

const commandFormat = 1

// EncodeCommand returns the binary form of c: format, kind, fields. The caller
// owns the result. A command beyond the bounds of this package encodes, and is
// refused when it is decoded.
func EncodeCommand(c Command) []byte {
	e := &codec.Encoder{}
	e.Byte(commandFormat)
	e.Byte(byte(c.kind()))
	c.encode(e)
	return e.B
}

// DecodeCommand reads what EncodeCommand wrote. It keeps no reference to b and
// allocates no more than a small multiple of len(b).
func DecodeCommand(b []byte) (Command, error) {
	d := &codec.Decoder{B: b}
	if f := d.Byte(); d.Err == nil && f != commandFormat {
		d.Fail(fmt.Errorf("format %d is unknown", f))
	}
	c := decodeFields(d, commandKind(d.Byte()))
	if err := d.Done(); err != nil {
		return nil, &CorruptError{What: "control command", Err: err}
	}
	return c, nil
}

func decodeFields(d *codec.Decoder, kind commandKind) Command {
	if kind.scales() {
		return decodeScaling(d, kind)
	}
	switch kind {
	case kindForm:
		c := &Form{}
		d.Fixed(c.Cluster[:])
		c.Partitions = int(d.Uint(MaxPartitions))
		c.Copies = int(d.Uint(MaxCopies))
		c.Durability = Durability(d.Byte())
		c.Members = codec.List(d, MaxMembers, ReadMember)
		c.Spaces = codec.List(d, space.MaxSpaces, ReadDefinition)
		c.LastSpace = space.ID(d.Uint(uint64(^space.ID(0))))
		c.Sinks = codec.List(d, space.MaxSinks, ReadSink)
		c.Version = d.Uint(codec.NoLimit)
		ReadSinkSettings(d, c.Sinks)
		if d.More() { // clusters formed before it could be chosen have none
			c.Groups = int(d.Uint(MaxGroups))
		}
		return c
	case kindAdmitMember:
		return &AdmitMember{Member: ReadMember(d)}
	case kindDrainMember:
		return &DrainMember{Member: ReadMemberID(d), Drain: d.Bool()}
	case kindRemoveMember:
		return &RemoveMember{Member: ReadMemberID(d)}
	case kindDeclareLost:
		return &DeclareLost{Member: ReadMemberID(d), Incarnation: d.Uint(codec.NoLimit)}
	case kindSetVoters:
		return &SetVoters{Members: codec.List(d, MaxVoters, ReadMemberID)}
	case kindSetReplicas:
		return &SetReplicas{
			Group:    readGroupID(d),
			Version:  d.Uint(codec.NoLimit),
			Replicas: codec.List(d, MaxReplicas, readReplica),
		}
	case kindBeginBootstrap:
		return &BeginBootstrap{
			Group:       readGroupID(d),
			Version:     d.Uint(codec.NoLimit),
			Member:      ReadMemberID(d),
			Incarnation: d.Uint(codec.NoLimit),
			Stateless:   codec.List(d, MaxReplicas, ReadMemberID),
			Sources:     codec.List(d, MaxPartitions, source),
		}
	case kindEndBootstrap:
		return &EndBootstrap{Group: readGroupID(d), Attempt: d.Uint(codec.NoLimit)}
	case kindCreateSpace:
		return &CreateSpace{Definition: ReadDefinition(d)}
	case kindDropSpace:
		return &DropSpace{Space: space.ID(d.Uint(uint64(^space.ID(0))))}
	case kindAlterSpace:
		c := &AlterSpace{
			Space:       spaceID(d),
			AddIndexes:  codec.List(d, space.MaxIndexes, index),
			DropIndexes: codec.List(d, space.MaxIndexes, spaceName),
			AddFields:   codec.List(d, space.MaxWideFields, field),
			DropFields:  codec.List(d, space.MaxWideFields, spaceName),
			ClaimLease:  codec.Optional(d, func(d *codec.Decoder) time.Duration { return time.Duration(d.Int()) }),
			MaxAttempts: codec.Optional(d, func(d *codec.Decoder) int { return int(d.Int()) }),
			DeadLetter:  codec.Optional(d, spaceID),
		}
		if len(d.B) > 0 { // not in logs from before there were limits
			c.MemoryLimit = codec.Optional(d, (*codec.Decoder).Int)
		}
		if len(d.B) > 0 {
			c.MaxSize = codec.Optional(d, (*codec.Decoder).Int)
			c.OfflineFor = codec.Optional(d, func(d *codec.Decoder) time.Duration { return time.Duration(d.Int()) })
		}
		if len(d.B) > 0 {
			c.Lease = codec.Optional(d, func(d *codec.Decoder) time.Duration { return time.Duration(d.Int()) })
			c.LargeHashes = codec.Optional(d, (*codec.Decoder).Bool)
		}
		if len(d.B) > 0 {
			c.Evict = codec.Optional(d, readEviction)
		}
		if len(d.B) > 0 {
			added := ReadDefinition(d)
			c.schema.AddAliases, c.schema.AddConstraints, c.schema.DropConstraints = added.Aliases, added.Constraints, codec.List(d, space.MaxConstraints, spaceName)
		}
		return c
	case kindSetDatabaseMemory:
		return &SetDatabaseMemory{Limit: codec.Optional(d, (*codec.Decoder).Int), Evict: codec.Optional(d, readEviction)}
	case kindSetSink:
		return &SetSink{Name: d.String(space.MaxNameBytes), Required: d.Bool()}
	case kindMendReplica:
		return &MendReplica{
			Group: readGroupID(d), Member: ReadMemberID(d), Incarnation: d.Uint(codec.NoLimit), Times: d.Uint(codec.NoLimit),
		}
	case kindRaiseLevel:
		return &RaiseLevel{Level: codec.Level(d), Version: d.Uint(codec.NoLimit)}
	case kindSetAccess:
		return decodeSetAccess(d)
	case kindSetDiverged:
		return &SetDiverged{Partition: readPartition(d), Diverged: d.Bool()}
	case kindDrainLeaders:
		return &DrainLeaders{Member: ReadMemberID(d), Drain: d.Bool()}
	case kindSetSlowDisk:
		return &SetSlowDisk{Member: ReadMemberID(d), Incarnation: readNumber(d), Slow: d.Bool()}
	case kindScaleTo:
		return &ScaleTo{Members: int(d.Int()), CopiesMayShrink: d.Bool()}
	case kindSetKeyEvents:
		return &SetKeyEvents{Flags: d.String(maxKeyEventsBytes)}
	case kindSetBackups:
		return decodeSetBackups(d)
	case kindClaimHost:
		return &ClaimHost{Host: readHost(d), Before: d.Uint(maxTerm)}
	case kindReleaseHost:
		return &ReleaseHost{Connector: d.String(MaxConnectorBytes), Term: d.Uint(maxTerm)}
	case kindAddReader:
		return decodeAddReader(d)
	case kindAlterReader:
		return decodeAlterReader(d)
	case kindRemoveReader:
		return &RemoveReader{Number: d.Uint(codec.NoLimit), Finish: d.Bool()}
	case kindAddSink:
		return decodeAddSink(d)
	case kindSetLimits:
		return decodeSetLimits(d)
	case kindVerifyConstraint:
		return decodeVerifyConstraint(d)
	case kindAlterSink:
		return decodeAlterSink(d)
	case kindRemoveSink:
		return &RemoveSink{Name: d.String(space.MaxNameBytes)}
	}
	d.Fail(fmt.Errorf("kind %d is unknown", kind))
	return nil
}

func (c *Form) encode(e *codec.Encoder) {
	e.B = append(e.B, c.Cluster[:]...)
	e.Uint(uint64(c.Partitions))
	e.Uint(uint64(c.Copies))
	e.Byte(byte(c.Durability))
	codec.PutList(e, c.Members, PutMember)
	codec.PutList(e, c.Spaces, PutDefinition)
	e.Uint(uint64(c.LastSpace))
	codec.PutList(e, c.Sinks, PutSink)
	e.Uint(c.Version)
	PutSinkSettings(e, c.Sinks)
	if c.Groups != 0 {
		e.Uint(uint64(c.Groups))
	}
}

func (c *AdmitMember) encode(e *codec.Encoder)  { PutMember(e, &c.Member) }
func (c *RemoveMember) encode(e *codec.Encoder) { PutMemberID(e, &c.Member) }

func (c *DrainMember) encode(e *codec.Encoder) {
	PutMemberID(e, &c.Member)
	e.Bool(c.Drain)
}

func (c *DeclareLost) encode(e *codec.Encoder) {
	PutMemberID(e, &c.Member)
	e.Uint(c.Incarnation)
}

func (c *SetVoters) encode(e *codec.Encoder) { codec.PutList(e, c.Members, PutMemberID) }

func (c *SetReplicas) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Group))
	e.Uint(c.Version)
	codec.PutList(e, c.Replicas, putReplica)
}

func (c *BeginBootstrap) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Group))
	e.Uint(c.Version)
	PutMemberID(e, &c.Member)
	e.Uint(c.Incarnation)
	codec.PutList(e, c.Stateless, PutMemberID)
	codec.PutList(e, c.Sources, putSource)
}

func (c *EndBootstrap) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Group))
	e.Uint(c.Attempt)
}

func (c *CreateSpace) encode(e *codec.Encoder) { PutDefinition(e, &c.Definition) }
func (c *DropSpace) encode(e *codec.Encoder)   { e.Uint(uint64(c.Space)) }

func (c *AlterSpace) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Space))
	codec.PutList(e, c.AddIndexes, putIndex)
	codec.PutList(e, c.DropIndexes, (*codec.Encoder).Text)
	codec.PutList(e, c.AddFields, putField)
	codec.PutList(e, c.DropFields, (*codec.Encoder).Text)
	codec.PutOptional(e, c.ClaimLease, func(e *codec.Encoder, v *time.Duration) { e.Int(int64(*v)) })
	codec.PutOptional(e, c.MaxAttempts, func(e *codec.Encoder, v *int) { e.Int(int64(*v)) })
	codec.PutOptional(e, c.DeadLetter, func(e *codec.Encoder, v *space.ID) { e.Uint(uint64(*v)) })
	if c.MemoryLimit != nil || c.altersDistribution() || c.needsStructures() {
		codec.PutOptional(e, c.MemoryLimit, func(e *codec.Encoder, v *int64) { e.Int(*v) })
	}
	if c.altersDistribution() || c.needsStructures() {
		codec.PutOptional(e, c.MaxSize, func(e *codec.Encoder, v *int64) { e.Int(*v) })
		codec.PutOptional(e, c.OfflineFor, func(e *codec.Encoder, v *time.Duration) { e.Int(int64(*v)) })
	}
	if c.needsStructures() {
		codec.PutOptional(e, c.Lease, func(e *codec.Encoder, v *time.Duration) { e.Int(int64(*v)) })
		codec.PutOptional(e, c.LargeHashes, func(e *codec.Encoder, v *bool) { e.Bool(*v) })
	}
	if c.Evict != nil || c.altersConstraints() {
		codec.PutOptional(e, c.Evict, putEviction)
	}
	if c.altersConstraints() {
		c.encodeConstraints(e)
	}
}

// needsStructures reports whether the alteration needs space.LevelStructures or a later one.
func (c *AlterSpace) needsStructures() bool {
	return c.Lease != nil || c.LargeHashes != nil || c.Evict != nil || c.altersConstraints()
}

func (c *SetSink) encode(e *codec.Encoder) {
	e.String(c.Name)
	e.Bool(c.Required)
}

func (c *MendReplica) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Group))
	PutMemberID(e, &c.Member)
	e.Uint(c.Incarnation)
	e.Uint(c.Times)
}

func (c *RaiseLevel) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Level))
	e.Uint(c.Version)
}
