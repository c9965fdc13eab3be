package replica

import (
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxAppendEntries limits the entries in one request. Raft allocates room for this many on
	// every append, and each entry is already a batch of commands.
	maxAppendEntries = 64

	// trailingEntries is the number of entries kept in the log after a snapshot, so that a follower
	// that lags slightly does not need the snapshot.
	trailingEntries = 2048

	// DefaultSnapshotLogBytes is the default amount of log applied between snapshots. It bounds
	// both the replay at startup and the log's size on disk.
	DefaultSnapshotLogBytes = 64 << 20
)

// Timing holds a group's timeouts. All replicas should use the same values. A zero field means its
// default.
type Timing struct {
	// Heartbeat is the heartbeat timeout: a follower that has not heard from its leader for this
	// long starts an election, in the worst case after three times as long. If a quorum has lost
	// the leader, the election starts earlier: immediately if the leader's process is gone, and
	// after 0.8 × Heartbeat if it is silent. Default 500 ms.
	Heartbeat time.Duration
	// Election is how long a candidate waits for votes. Default 500 ms.
	Election time.Duration
	// Lease is how long a leader stays in office without contact to a quorum; at most Heartbeat. It
	// only makes an isolated leader step down sooner. Safety does not depend on it, so it need not
	// be short, and values of 250 ms or less can cause spurious elections when the CPUs are
	// overloaded. Default Heartbeat.
	Lease time.Duration
	// CommitTimeout determines when followers learn that the last entry is committed if no
	// further entry follows: after at most twice this time. A shorter value costs more messages
	// in an idle group. Default 50 ms; use 250 ms if many groups are idle.
	CommitTimeout time.Duration
}

// GroupConfig describes one replica of a group.
type GroupConfig struct {
	// ID identifies the group. It is the same on every member.
	ID uint32
	// Self identifies this replica. Its Member must be the Transport's Self.
	Self ServerID
	// Storage holds the log, the vote and the snapshots: see DiskStorage and MemoryStorage. It
	// serves one Group at a time, and the caller keeps ownership.
	Storage GroupStorage
	// Transport carries the group's messages. The caller keeps ownership and closes it after the
	// Group. Its Confirm handler must call the Group's AtTerm.
	Transport *Transport
	// StateMachine is the replicated state machine. Until Close, only the Group may use it, except
	// for concurrent reads that the StateMachine itself supports.
	StateMachine StateMachine
	// Timing holds the timeouts.
	Timing Timing
	// SnapshotLogBytes is the amount of log applied between snapshots. If half the size of the last
	// snapshot is larger, that is used instead. An in-memory log caps the amount at a quarter of
	// its limit, regardless of the snapshot size. Default DefaultSnapshotLogBytes.
	SnapshotLogBytes int64
	// TrailingBytes limits the log that is kept after a snapshot, judging by the mean size of the entries since the
	// snapshot before. With 0, only their number is limited.
	TrailingBytes int64
	// Observer is notified of leadership changes. It may be nil.
	Observer Observer
	// Opening returns the first commands of this replica's leadership in term. They are committed
	// in one entry, at no extra round trip, before the Observer is notified. Opening is called
	// while no entry is being applied, and may be called more than once in a term. It may be nil.
	Opening func(term uint64) [][]byte
	// Packs reports whether log entries may be compressed. All replicas, including any that may
	// join later, must run a release that can read them. It must not block. Nil disables
	// compression.
	Packs func() bool
	// ReadIndexNote appends to dst what the readers of Transport.ReadIndex need to know from this
	// replica, which leads in term. It returns false if they must not read, and must not block. Nil
	// means that they never may.
	ReadIndexNote func(dst []byte, term uint64) ([]byte, bool)
	// OnRolledBack is called when a follower is found to be rolled back: see Group.RolledBack. It
	// must not block, and may be nil.
	OnRolledBack func()
	// OnStateLost is called when the background part of StateMachine.Restore fails. The replica
	// then applies nothing more and has to be replaced. It must not block, and may be nil.
	OnStateLost func(error)
	// OnUnread is called instead of StateMachine.Apply for a committed entry that only a later
	// release can read. The StateMachine must ignore all further commands, because it would apply
	// them to a different state than the other replicas. If OnUnread is nil, such an entry causes a
	// panic.
	OnUnread func(error)
	// OnTail enables EnterLogging; nil disables it. It is called when the unsynced tail, all
	// commands that callers have applied so far, is put into a log entry. The function it returns
	// is called when that entry is on disk, before the commands' Receipt is done. Both run with
	// exclusive access to the state and must not block.
	OnTail func() (logged func())
	// OnTailLost is required with OnTail. It is called once if raft rejects commands that callers
	// have already applied, although the disk has not failed and the group is not closing. The
	// replica is then unusable until it is reopened with a new StateMachine. No acknowledged
	// command is lost.
	OnTailLost func(error)
	// OnCommit receives the latency of each entry that this replica proposes, until it is committed
	// and applied. It must not block, and may be nil.
	OnCommit func(time.Duration)
	// OnBacklog is called when queued commands do not fit into an entry, with the time for which the first of them has
	// waited. It must not block, and may be nil.
	OnBacklog func(time.Duration)
	// Logger receives one line for each state change; nil discards them.
	Logger *slog.Logger
}

// Observer is notified of a group's leadership as one replica sees it. The Group's run loop calls
// the methods one at a time and does nothing else meanwhile, so they must return quickly and must
// not call Close. Two calls of Leading always have a call of Following between them. No calls are
// made after Close has returned.
type Observer interface {
	// Leading reports that this replica leads in term and has applied every command that an earlier
	// leader acknowledged. It may serve requests.
	Leading(term uint64)
	// Following reports that this replica does not lead. leader is zero if no leader is known.
	Following(leader ServerID, term uint64)
}

// noopObserver is the default Observer.
type noopObserver struct{}

func (noopObserver) Leading(uint64)             {}
func (noopObserver) Following(ServerID, uint64) {}

func (c GroupConfig) withDefaults() (GroupConfig, error) {
	if err := c.Self.validate(); err != nil {
		return c, err
	}
	if c.Storage.log == nil || c.Transport == nil || c.StateMachine == nil {
		return c, errors.New("replica: GroupConfig needs Storage, Transport and StateMachine")
	}
	setDefault(&c.Timing.Heartbeat, defaultHeartbeatTimeout)
	setDefault(&c.Timing.Election, defaultHeartbeatTimeout)
	setDefault(&c.Timing.Lease, c.Timing.Heartbeat)
	setDefault(&c.Timing.CommitTimeout, 50*time.Millisecond)
	setDefault(&c.SnapshotLogBytes, DefaultSnapshotLogBytes)
	if r := c.Storage.ring; r != nil {
		c.SnapshotLogBytes = min(c.SnapshotLogBytes, r.Limit()/4)
	}
	if c.SnapshotLogBytes < 0 {
		return c, errors.New("replica: GroupConfig.SnapshotLogBytes is negative")
	}
	if c.Observer == nil {
		c.Observer = noopObserver{}
	}
	if c.Opening == nil {
		c.Opening = func(uint64) [][]byte { return nil }
	}
	if c.OnStateLost == nil {
		c.OnStateLost = func(error) {}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Logger = c.Logger.With("self", c.Self.String())
	return c, nil
}

// raftConfig returns raft's settings.
func (c *GroupConfig) raftConfig(leads chan<- bool) *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = c.Self.raftID()
	r.HeartbeatTimeout = c.Timing.Heartbeat
	r.ElectionTimeout = c.Timing.Election
	r.LeaderLeaseTimeout = c.Timing.Lease
	r.CommitTimeout = c.Timing.CommitTimeout
	r.MaxAppendEntries = maxAppendEntries
	r.TrailingLogs = c.trailing()
	// Disable raft's own snapshot trigger, which counts entries. The Group counts bytes.
	r.SnapshotInterval = math.MaxInt64 / 4
	r.SnapshotThreshold = math.MaxUint64
	// A removed replica keeps running until its owner closes it.
	r.ShutdownOnRemove = false
	r.RestoreCommittedLogs = true
	r.NoLegacyTelemetry = true
	r.NotifyCh = leads
	r.Logger = newRaftLogger(c.Logger)
	return r
}

// trailing returns the number of entries to keep after a snapshot. For an in-memory log, that many
// entries of maxEntryBytes must fit into a quarter of its limit.
func (c *GroupConfig) trailing() uint64 {
	if c.Storage.ring == nil {
		return trailingEntries
	}
	return uint64(min(trailingEntries, c.Storage.ring.Limit()/4/maxEntryBytes))
}
