// Package replica has aliases of the raft layer of the grid, for programs that import it under this path. Applications
// use package grid.
//
// Deprecated: It is internal to the grid.
package replica

import "github.com/spacegrid/spacegrid/grid/internal/replica"

// Types of package [replica], which documents them.
type (
	Caller               = replica.Caller
	ConfirmHandler       = replica.ConfirmHandler
	ConfirmItem          = replica.ConfirmItem
	CorruptError         = replica.CorruptError
	Group                = replica.Group
	GroupConfig          = replica.GroupConfig
	GroupLog             = replica.GroupLog
	GroupMember          = replica.GroupMember
	GroupStatus          = replica.GroupStatus
	GroupStorage         = replica.GroupStorage
	GroupTransport       = replica.GroupTransport
	GroupTransportConfig = replica.GroupTransportConfig
	Image                = replica.Image
	KeptImage            = replica.KeptImage
	LinkEvent            = replica.LinkEvent
	LogStorage           = replica.LogStorage
	LogStorageConfig     = replica.LogStorageConfig
	LogStorageStats      = replica.LogStorageStats
	MemoryStable         = replica.MemoryStable
	MemoryStorageConfig  = replica.MemoryStorageConfig
	NotLeaderError       = replica.NotLeaderError
	Observer             = replica.Observer
	Receipt              = replica.Receipt
	Ring                 = replica.Ring
	Role                 = replica.Role
	ServerID             = replica.ServerID
	SnapshotCorruptError = replica.SnapshotCorruptError
	SnapshotStore        = replica.SnapshotStore
	SnapshotStoreConfig  = replica.SnapshotStoreConfig
	StateMachine         = replica.StateMachine
	StorageFailedError   = replica.StorageFailedError
	Timing               = replica.Timing
	Transport            = replica.Transport
	TransportConfig      = replica.TransportConfig
)

// Constants of package [replica], which documents them.
const (
	Candidate               = replica.Candidate
	Closed                  = replica.Closed
	DefaultLogCacheBytes    = replica.DefaultLogCacheBytes
	DefaultMemTableBytes    = replica.DefaultMemTableBytes
	DefaultRecentBytes      = replica.DefaultRecentBytes
	DefaultRecentEntries    = replica.DefaultRecentEntries
	DefaultRingBytes        = replica.DefaultRingBytes
	DefaultSnapshotBytes    = replica.DefaultSnapshotBytes
	DefaultSnapshotLogBytes = replica.DefaultSnapshotLogBytes
	DefaultSnapshotsKept    = replica.DefaultSnapshotsKept
	Follower                = replica.Follower
	Leader                  = replica.Leader
	LinkBroken              = replica.LinkBroken
	LinkRefused             = replica.LinkRefused
	LinkUnreachable         = replica.LinkUnreachable
	LinkUp                  = replica.LinkUp
	MaxCommandBytes         = replica.MaxCommandBytes
)

// Errors of package [replica], which documents them.
var (
	ErrChanging         = replica.ErrChanging
	ErrCommandTooLarge  = replica.ErrCommandTooLarge
	ErrCorrupt          = replica.ErrCorrupt
	ErrDoubleVote       = replica.ErrDoubleVote
	ErrDropped          = replica.ErrDropped
	ErrGroupBusy        = replica.ErrGroupBusy
	ErrGroupClosed      = replica.ErrGroupClosed
	ErrGroupRestarting  = replica.ErrGroupRestarting
	ErrIndeterminate    = replica.ErrIndeterminate
	ErrLocked           = replica.ErrLocked
	ErrLogGap           = replica.ErrLogGap
	ErrLogHole          = replica.ErrLogHole
	ErrNewerFormat      = replica.ErrNewerFormat
	ErrNoGroup          = replica.ErrNoGroup
	ErrNoMeta           = replica.ErrNoMeta
	ErrNoSnapshot       = replica.ErrNoSnapshot
	ErrNotCaughtUp      = replica.ErrNotCaughtUp
	ErrNotEmpty         = replica.ErrNotEmpty
	ErrNotFound         = replica.ErrNotFound
	ErrNotLeader        = replica.ErrNotLeader
	ErrNotLogFolder     = replica.ErrNotLogFolder
	ErrOtherIncarnation = replica.ErrOtherIncarnation
	ErrOverloaded       = replica.ErrOverloaded
	ErrRingFull         = replica.ErrRingFull
	ErrSnapshotCorrupt  = replica.ErrSnapshotCorrupt
	ErrSnapshotTooLarge = replica.ErrSnapshotTooLarge
	ErrSnapshotVersion  = replica.ErrSnapshotVersion
	ErrStaleReply       = replica.ErrStaleReply
	ErrStateLost        = replica.ErrStateLost
	ErrStorageClosed    = replica.ErrStorageClosed
	ErrStorageFailed    = replica.ErrStorageFailed
	ErrTransportClosed  = replica.ErrTransportClosed
	ErrVoteOrder        = replica.ErrVoteOrder
	ErrWrongIncarnation = replica.ErrWrongIncarnation
)

type alignedLog = replica.AlignedLog

// AlignLog is [replica.AlignLog].
func AlignLog(log alignedLog, snapshotIndex, snapshotTerm uint64) (emptied bool, err error) {
	return replica.AlignLog(log, snapshotIndex, snapshotTerm)
}

// Aside is [replica.Aside].
func Aside(cfg LogStorageConfig, root string) (string, error) {
	return replica.Aside(cfg, root)
}

// DiskStorage is [replica.DiskStorage].
func DiskStorage(logs *LogStorage, snapshots SnapshotStoreConfig, group uint32) (GroupStorage, error) {
	return replica.DiskStorage(logs, snapshots, group)
}

// IsDamage is [replica.IsDamage].
func IsDamage(err error) bool {
	return replica.IsDamage(err)
}

// MemoryStorage is [replica.MemoryStorage].
func MemoryStorage(cfg MemoryStorageConfig, group uint32) (GroupStorage, error) {
	return replica.MemoryStorage(cfg, group)
}

// NewMemorySnapshotStore is [replica.NewMemorySnapshotStore].
func NewMemorySnapshotStore(limit int64) SnapshotStore {
	return replica.NewMemorySnapshotStore(limit)
}

// NewMemoryStable is [replica.NewMemoryStable].
func NewMemoryStable() *MemoryStable {
	return replica.NewMemoryStable()
}

// NewRing is [replica.NewRing].
func NewRing(limit int64) *Ring {
	return replica.NewRing(limit)
}

// OpenCheckedLogStorage is [replica.OpenCheckedLogStorage].
func OpenCheckedLogStorage(cfg LogStorageConfig, root SnapshotStoreConfig, identity string) (*LogStorage, error) {
	return replica.OpenCheckedLogStorage(cfg, root, identity)
}

// OpenGroup is [replica.OpenGroup].
func OpenGroup(cfg GroupConfig) (*Group, error) {
	return replica.OpenGroup(cfg)
}

// OpenLogStorage is [replica.OpenLogStorage].
func OpenLogStorage(cfg LogStorageConfig) (*LogStorage, error) {
	return replica.OpenLogStorage(cfg)
}

// OpenSnapshotStore is [replica.OpenSnapshotStore].
func OpenSnapshotStore(cfg SnapshotStoreConfig) (SnapshotStore, error) {
	return replica.OpenSnapshotStore(cfg)
}

// OpenTransport is [replica.OpenTransport].
func OpenTransport(cfg TransportConfig) (*Transport, error) {
	return replica.OpenTransport(cfg)
}

// ParseServerID is [replica.ParseServerID].
func ParseServerID(s string) (ServerID, error) {
	return replica.ParseServerID(s)
}

// RemoveSnapshots is [replica.RemoveSnapshots].
func RemoveSnapshots(cfg SnapshotStoreConfig) error {
	return replica.RemoveSnapshots(cfg)
}

// RestartAfterSnapshot is [replica.RestartAfterSnapshot].
func RestartAfterSnapshot(lastBefore, snapIndex uint64) bool {
	return replica.RestartAfterSnapshot(lastBefore, snapIndex)
}

// SetAside is [replica.SetAside].
func SetAside(cfg LogStorageConfig, root string) (aside string, err error) {
	return replica.SetAside(cfg, root)
}
