package cluster

import (
	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Types of package [control], which documents them.
type (
	Control        = control.Control
	Reply          = control.Reply
	Command        = control.Command
	Form           = control.Form
	AdmitMember    = control.AdmitMember
	DrainMember    = control.DrainMember
	RemoveMember   = control.RemoveMember
	DeclareLost    = control.DeclareLost
	SetVoters      = control.SetVoters
	SetReplicas    = control.SetReplicas
	MendReplica    = control.MendReplica
	BeginBootstrap = control.BeginBootstrap
	EndBootstrap   = control.EndBootstrap
	CreateSpace    = control.CreateSpace
	DropSpace      = control.DropSpace
	AlterSpace     = control.AlterSpace
	SetSink        = control.SetSink
	DismissMember  = control.DismissMember
	SetScale       = control.SetScale
	ScaleTo        = control.ScaleTo
	DrainLeaders   = control.DrainLeaders
	MovePartition  = control.MovePartition
	CancelMove     = control.CancelMove
	RaiseLevel     = control.RaiseLevel
	Code           = control.Code
	Error          = control.Error
	CorruptError   = control.CorruptError
	Sink           = control.Sink
	AddSink        = control.AddSink
	AlterSink      = control.AlterSink
	RemoveSink     = control.RemoveSink
	Reader         = control.Reader
	AddReader      = control.AddReader
	RemoveReader   = control.RemoveReader
	MemberID       = control.MemberID
	GroupID        = control.GroupID
	ClusterID      = control.ClusterID
	Durability     = control.Durability
	MemberState    = control.MemberState
	Member         = control.Member
	Role           = control.Role
	Replica        = control.Replica
	Stage          = control.Stage
	SourceKind     = control.SourceKind
	Source         = control.Source
	Bootstrap      = control.Bootstrap
	Group          = control.Group
	Mended         = control.Mended
	State          = control.State
	Move           = control.Move
	StepKind       = control.StepKind
	Step           = control.Step
	Table          = control.Table
	TableGroup     = control.TableGroup
	TableReplica   = control.TableReplica
	SlotRange      = control.SlotRange
)

// Constants of package [control], which documents them.
const (
	MaxDetailBytes       = control.MaxDetailBytes
	OK                   = control.OK
	CodeInvalid          = control.CodeInvalid
	CodeNotFormed        = control.CodeNotFormed
	CodeFormed           = control.CodeFormed
	CodeStaleIncarnation = control.CodeStaleIncarnation
	CodeNoMember         = control.CodeNoMember
	CodeNoGroup          = control.CodeNoGroup
	CodeNoSpace          = control.CodeNoSpace
	CodeConflict         = control.CodeConflict
	CodeSpaceConflict    = control.CodeSpaceConflict
	CodeHasState         = control.CodeHasState
	CodeInUse            = control.CodeInUse
	CodeLimit            = control.CodeLimit
	CodeNotUpgraded      = control.CodeNotUpgraded
	CodeLevel            = control.CodeLevel
	CodeNoSink           = control.CodeNoSink
	CodeSinkConflict     = control.CodeSinkConflict
	MaxSinkConfigBytes   = control.MaxSinkConfigBytes
	MaxSnapshotBytes     = control.MaxSnapshotBytes
	MaxMemberIDBytes     = control.MaxMemberIDBytes
	MaxAddressBytes      = control.MaxAddressBytes
	MaxZoneBytes         = control.MaxZoneBytes
	MaxMembers           = control.MaxMembers
	CodeBusy             = control.CodeBusy
	CodeCopies           = control.CodeCopies
	CodeMajority         = control.CodeMajority
	MaxGroups            = control.MaxGroups
	MaxReplicas          = control.MaxReplicas
	MaxCopies            = control.MaxCopies
	MaxVoters            = control.MaxVoters
	MaxPartitions        = control.MaxPartitions
	DefaultPartitions    = control.DefaultPartitions
	DefaultCopies        = control.DefaultCopies
	ControlGroup         = control.ControlGroup
	Disk                 = control.Disk
	Memory               = control.Memory
	Active               = control.Active
	Leaving              = control.Leaving
	Lost                 = control.Lost
	Learner              = control.Learner
	Voter                = control.Voter
	Unborn               = control.Unborn
	Bootstrapping        = control.Bootstrapping
	Serving              = control.Serving
	FromNothing          = control.FromNothing
	FromStore            = control.FromStore
	FromReplica          = control.FromReplica
	AddLearner           = control.AddLearner
	Promote              = control.Promote
	Remove               = control.Remove
	Prefer               = control.Prefer
)

// Errors of package [control], which documents them.
var (
	ErrInvalid          = control.ErrInvalid
	ErrNotFormed        = control.ErrNotFormed
	ErrFormed           = control.ErrFormed
	ErrStaleIncarnation = control.ErrStaleIncarnation
	ErrNoMember         = control.ErrNoMember
	ErrNoGroup          = control.ErrNoGroup
	ErrNoSpace          = control.ErrNoSpace
	ErrConflict         = control.ErrConflict
	ErrSpaceConflict    = control.ErrSpaceConflict
	ErrHasState         = control.ErrHasState
	ErrInUse            = control.ErrInUse
	ErrLimit            = control.ErrLimit
	ErrNotUpgraded      = control.ErrNotUpgraded
	ErrLevel            = control.ErrLevel
	ErrNoSink           = control.ErrNoSink
	ErrSinkConflict     = control.ErrSinkConflict
	ErrTooNew           = control.ErrTooNew
)

// NewControl is [control.NewControl].
func NewControl() *Control { return control.NewControl() }

// EncodeReply is [control.EncodeReply].
func EncodeReply(r Reply) []byte { return control.EncodeReply(r) }

// DecodeReply is [control.DecodeReply].
func DecodeReply(b []byte) (Reply, error) { return control.DecodeReply(b) }

// EncodeCommand is [control.EncodeCommand].
func EncodeCommand(c Command) []byte { return control.EncodeCommand(c) }

// DecodeCommand is [control.DecodeCommand].
func DecodeCommand(b []byte) (Command, error) { return control.DecodeCommand(b) }

// CheckMemberID is [control.CheckMemberID].
func CheckMemberID(id MemberID) error { return control.CheckMemberID(id) }

// ParseDurability is [control.ParseDurability].
func ParseDurability(s string) (Durability, error) { return control.ParseDurability(s) }

// PartitionsFor is [control.PartitionsFor].
func PartitionsFor(members int) int { return control.PartitionsFor(members) }

// GroupsFor is [control.GroupsFor].
func GroupsFor(members, partitions int) int { return control.GroupsFor(members, partitions) }

// InitialVoters is [control.InitialVoters].
func InitialVoters(members []Member) []MemberID { return control.InitialVoters(members) }

// DesiredVoters is [control.DesiredVoters].
func DesiredVoters(s *State) []MemberID { return control.DesiredVoters(s) }

// InitialPlacement is [control.InitialPlacement].
func InitialPlacement(members []Member, partitions, copies, groups int) (replicas [][]Replica, table []GroupID) {
	return control.InitialPlacement(members, partitions, copies, groups)
}

// Desired is [control.Desired].
func Desired(s *State) []Move { return control.Desired(s) }

// NewTable is [control.NewTable].
func NewTable(s *State) *Table { return control.NewTable(s) }

// Types of package [gossip], which documents them.
type (
	Gossip        = gossip.Gossip
	GossipConfig  = gossip.GossipConfig
	Status        = gossip.Status
	Peer          = gossip.Peer
	ConflictError = gossip.ConflictError
	Flags         = gossip.Flags
	Meta          = gossip.Meta
	MemNet        = gossip.MemNet
	MemTransport  = gossip.MemTransport
)

// Constants of package [gossip], which documents them.
const (
	MaxSeeds        = gossip.MaxSeeds
	Alive           = gossip.Alive
	Suspect         = gossip.Suspect
	Dead            = gossip.Dead
	Left            = gossip.Left
	FlagAdmitted    = gossip.FlagAdmitted
	FlagDisk        = gossip.FlagDisk
	FlagDraining    = gossip.FlagDraining
	FlagLeaving     = gossip.FlagLeaving
	MaxVersionBytes = gossip.MaxVersionBytes
	MaxMetaBytes    = gossip.MaxMetaBytes
)

// Errors of package [gossip], which documents them.
var (
	ErrClosed = gossip.ErrClosed
)

// StartGossip is [gossip.StartGossip].
func StartGossip(cfg GossipConfig) (*Gossip, error) { return gossip.StartGossip(cfg) }

// NewMemNet is [gossip.NewMemNet].
func NewMemNet(seed uint64) *MemNet { return gossip.NewMemNet(seed) }

// Types of package [rpc], which documents them.
type (
	Remote         = rpc.Remote
	Aggregate      = rpc.Aggregate
	Aggregated     = rpc.Aggregated
	Browse         = rpc.Browse
	Browsed        = rpc.Browsed
	NotLeaderError = rpc.NotLeaderError
	HandlerError   = rpc.HandlerError
	HeldBackError  = rpc.HeldBackError
	Explained      = rpc.Explained
	Service        = rpc.Service
	Level          = rpc.Level
	Greeting       = rpc.Greeting
	Submission     = rpc.Submission
	Outcome        = rpc.Outcome
	Get            = rpc.Get
	Found          = rpc.Found
	Match          = rpc.Match
	Matched        = rpc.Matched
	Invocation     = rpc.Invocation
	FollowRequest  = rpc.FollowRequest
	FollowFrom     = rpc.FollowFrom
	FollowKind     = rpc.FollowKind
	FollowItem     = rpc.FollowItem
)

// Constants of package [rpc], which documents them.
const (
	Linearizable  = rpc.Linearizable
	Local         = rpc.Local
	Refused       = rpc.Refused
	FollowChanges = rpc.FollowChanges
	FollowEntries = rpc.FollowEntries
	FollowReady   = rpc.FollowReady
	FollowReset   = rpc.FollowReset
	FollowMoved   = rpc.FollowMoved
)

// Errors of package [rpc], which documents them.
var (
	ErrUnavailable    = rpc.ErrUnavailable
	ErrIndeterminate  = rpc.ErrIndeterminate
	ErrOverloaded     = rpc.ErrOverloaded
	ErrUnknownHandler = rpc.ErrUnknownHandler
	ErrLineFull       = rpc.ErrLineFull
	ErrHeldBack       = rpc.ErrHeldBack
	ErrRouterClosed   = rpc.ErrRouterClosed
)

// NewRemote is [rpc.NewRemote].
func NewRemote(conn *wire.Conn) *Remote { return rpc.NewRemote(conn) }

// Types of package [router], which documents them.
type (
	Topology        = router.Topology
	RouterConfig    = router.RouterConfig
	Router          = router.Router
	Call            = router.Call
	Lookup          = router.Lookup
	TxnPart         = router.TxnPart
	TxnRef          = router.TxnRef
	TxnUnknownError = router.TxnUnknownError
	RemoteTopology  = router.RemoteTopology
)

// Constants of package [router], which documents them.
const (
	DefaultTimeout = router.DefaultTimeout
	TxnTime        = router.TxnTime
)

// Errors of package [router], which documents them.
var (
	ErrTxnTooSlow   = router.ErrTxnTooSlow
	ErrTxnForgotten = router.ErrTxnForgotten
)

// NewRouter is [router.NewRouter].
func NewRouter(cfg RouterConfig) *Router { return router.NewRouter(cfg) }

// NewRemoteTopology is [router.NewRemoteTopology].
func NewRemoteTopology(dial wire.Dialer, addrs []string) *RemoteTopology {
	return router.NewRemoteTopology(dial, addrs)
}

// ErrStoreMoved is returned when a replica must load a partition from its member's store at a given
// position, but the store is at a different one.
var ErrStoreMoved = group.ErrStoreMoved

// Types of package [membership], which documents them.
type (
	StoredGrid      = membership.StoredGrid
	StoredPartition = membership.StoredPartition
)

// DefaultSpace is the name of the space that every new cluster starts with.
const DefaultSpace = membership.DefaultSpace

// Errors of package [membership], which documents them.
var (
	ErrDamaged   = membership.ErrDamaged
	ErrStoreLost = membership.ErrStoreLost
)

// Archive is a Store that can look up single entries. Package [capacity] documents it.
type Archive = capacity.Archive
