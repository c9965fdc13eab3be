package group

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// FSM is the raft state machine of a group of partitions. It applies each command of a log entry
// to its partition. Apart from the partitions themselves, all of its state is derived from the log.
//
// The group calls Apply, Image and Restore from one goroutine at a time. Any goroutine may read the
// partitions, as far as space.Partition allows.
type FSM struct {
	Hooks
	group control.GroupID
	// partitions is replaced as a whole when a snapshot is restored, or a partition arrives or
	// leaves.
	partitions partitionTable
	// Loading is set while the partitions of the latest snapshot are being read from the store.
	Loading atomic.Bool

	moves fsmMoves
	// touched lists the partitions of the entry that is being applied, and touchedSet has the same ones.
	touched    []space.PartitionID
	touchedSet partitionSet
	ahead      commandPrefetcher
	onePhase   onePhaseScratch
	batch      batchScratch
	commits    commitSampler
	HaltState
}

// Hooks connect a state machine with its member.
type Hooks struct {
	// Applied is called after a log entry with the partitions that it touched. It runs on the apply
	// goroutine and must not block.
	Applied func([]space.PartitionID)
	// Granted is called with the results of blocked commands, directly after the command that decided
	// them. It must not block.
	Granted func(space.PartitionID, []space.Grant)
	// Restored is called after a snapshot has replaced all partitions.
	Restored func()
	// Marked, if not nil, is called directly after a digest mark is applied, with the partition in
	// its state at that log position.
	Marked func(*space.Partition)
	// Settled is called when a snapshot has been saved with the content of partitions that were only
	// store references before.
	Settled func()
	// Spill is called with a partition's changelog while it is read from a snapshot, because it may
	// not fit in memory.
	Spill func(*space.Changelog)
	// LacksMemoryFor reports whether the member has no room for so many bytes more. It may be nil.
	LacksMemoryFor func(bytes int64) bool
	// Store resolves the store references of a snapshot. It is nil if the member has no store.
	Store StoreRefReader
	// Moved is called on the apply goroutine when a step of a move has changed a partition's status.
	Moved func(space.PartitionID)
	// Ordered returns the spaces whose commands get commit stamps. It must not block, and is nil if the replica never leads.
	Ordered func() *OrderedSpaces
	// Stop is called once, when the state machine cannot go on.
	Stop func(error)
}

var _ replica.StateMachine = (*FSM)(nil)

// NewFSM returns the state machine of a group, without partitions.
func NewFSM(g control.GroupID, hooks Hooks) *FSM {
	h := &FSM{Hooks: hooks, group: g, HaltState: HaltState{End: hooks.Stop}}
	h.partitions.Store(map[space.PartitionID]*Hosted{})
	return h
}

// Partition returns a partition of the group, or nil.
func (h *FSM) Partition(p space.PartitionID) *Hosted { return h.partitions.get(p) }

// All returns the partitions by number. The map must not be changed.
func (h *FSM) All() map[space.PartitionID]*Hosted { return h.partitions.current.Load().all }

// PartitionSet is All as a pointer, which changes whenever a partition arrives, leaves or is replaced.
func (h *FSM) PartitionSet() *map[space.PartitionID]*Hosted { return &h.partitions.current.Load().all } //nolint:gocritic // callers compare the pointer

// AppendCommand appends a command in its log format: the partition, the leader's timestamp on the
// partition's clock, and the encoded command.
func AppendCommand(dst []byte, p space.PartitionID, stamp space.Time, command []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(p))
	dst = binary.AppendVarint(dst, int64(stamp))
	return append(dst, command...)
}

// Apply implements replica.StateMachine. A command for a partition that is not in the group gets an
// empty reply.
func (h *FSM) Apply(_ uint64, commands [][]byte) [][]byte {
	replies := make([][]byte, len(commands))
	h.touched, h.touchedSet = h.touched[:0], partitionSet{}
	defer h.ahead.forget()
	from, to := 0, 0 // the range of commands that has been prefetched
	for i, b := range commands {
		if h.Err != nil {
			return replies
		}
		if i == to {
			from, to = i, i+h.ahead.scan(&h.partitions, commands[i:])
		}
		parser := wire.NewParser(b)
		id, stamp := space.PartitionID(parser.Uvarint()), space.Time(parser.Varint())
		if parser.Err() != nil {
			// Every replica sees the same bytes, so every replica skips them.
			continue
		}
		h.commits.note(id, b[len(b)-parser.Len():])
		p := h.Partition(id)
		if p == nil {
			switch id {
			case Itself:
				replies[i] = h.applyStep(b[len(b)-parser.Len():])
			case severalPartitions:
				replies[i] = h.applyOnePhase(&h.ahead.commands[i-from], b[len(b)-parser.Len():])
			case batched:
				replies[i] = h.applyBatch(b[len(b)-parser.Len():])
			}
			continue
		}
		replies[i] = h.ahead.apply(i-from, p, stamp, b[len(b)-parser.Len():])
		h.applyDone(p, stamp, b[len(b)-parser.Len():])
	}
	if len(h.touched) > 0 {
		h.publishDeadlines(h.touched)
		h.Applied(h.touched)
	}
	return replies
}

// applyDone does the bookkeeping after each command of a partition.
func (h *FSM) applyDone(p *Hosted, stamp space.Time, command []byte) {
	if t := h.moves.tap.Load(); t != nil && t.Partition == p.ID() {
		t.note(stamp, append(private.Space.AppendCheckResults(nil, p.Partition), command...))
	}
	h.noteApplied(p)
}

// noteApplied is applyDone without the copy of a moving partition.
func (h *FSM) noteApplied(p *Hosted) {
	id := p.ID()
	p.Commands++
	if err := p.Unread(); err != nil {
		h.Halt(err)
	}
	if grants := p.Granted(); len(grants) > 0 {
		h.Granted(id, grants)
	}
	if h.Marked != nil && p.Marked() != 0 {
		h.Marked(p.Partition)
	}
	if f := p.EpochInfo(); p.Epoch() != f.Epoch || p.Zero() != f.Wall {
		p.refreshEpochInfo()
	}
	if h.touchedSet.add(id) {
		h.touched = append(h.touched, id)
	}
}

// Format of a group's snapshot: the format byte, then for each partition a marker followed by its
// export or its store reference, then the end marker. Exports have their own checksums.
const (
	hostEnd        = 0
	hostPartition  = 1
	hostPlace      = 2 // a store reference; not in format 1
	hostMoving     = 3 // from space.LevelManaged on; see movesHead
	hostBasedPlace = 4 // a store reference with a base; from space.LevelAtomic on
	maxHostSection = control.MaxPartitions
)
