package cluster

import (
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// groupFSM is the raft state machine of a group of partitions. It applies each command of a log entry
// to its partition. Apart from the partitions themselves, all of its state is derived from the log.
//
// The group calls Apply, Image and Restore from one goroutine at a time. Any goroutine may read the
// partitions, as far as space.Partition allows.
type groupFSM struct {
	group GroupID
	// partitions is replaced as a whole when a snapshot is restored, or a partition arrives or
	// leaves.
	partitions atomic.Pointer[map[space.PartitionID]*hostedPartition]
	// applied is called after a log entry with the partitions that it touched. It runs on the apply
	// goroutine and must not block.
	applied func([]space.PartitionID)
	// granted is called with the results of blocked commands, directly after the command that decided
	// them. It must not block.
	granted func(space.PartitionID, []space.Grant)
	// restored is called after a snapshot has replaced all partitions.
	restored func()
	// marked, if not nil, is called directly after a digest mark is applied, with the partition in
	// its state at that log position.
	marked func(*space.Partition)
	// settled is called when a snapshot has been saved with the content of partitions that were only
	// store references before.
	settled func()
	// spill is called with a partition's changelog while it is read from a snapshot, because it may
	// not fit in memory.
	spill func(*space.Changelog)
	// lacksMemoryFor reports whether the member has no room for so many bytes more. It may be nil.
	lacksMemoryFor func(bytes int64) bool
	// store resolves the store references of a snapshot. It is nil if the member has no store.
	store storeRefReader
	// loading is set while the partitions of the latest snapshot are being read from the store.
	loading atomic.Bool

	moves    fsmMoves
	touched  []space.PartitionID
	ahead    commandPrefetcher
	onePhase onePhaseScratch
	haltState
}

var _ replica.StateMachine = (*groupFSM)(nil)

// storeRefReader reads the partitions that a snapshot refers to from this member's store.
type storeRefReader interface {
	// pin keeps the store at the referenced positions. It fails with ErrStoreMoved if the store is
	// not at one of them.
	pin(places []storeRef) error
	// read yields the partitions in the order of places, and stops at the first error.
	read(places []storeRef) iter.Seq2[*space.Partition, error]
}

// hostedPartition is a partition together with what this replica tracks about it.
type hostedPartition struct {
	*space.Partition
	epochInfo atomic.Pointer[epochInfo]
	// arrived is the partition's epoch when it was loaded or restored here.
	arrived space.Epoch
	// storeBacked means that the latest local snapshot holds only a reference to the partition in
	// this member's store; see storeRef.
	storeBacked atomic.Bool
	// archiveStored means that this member's store has caught up with the archived entries at least
	// once.
	archiveStored atomic.Bool
	// unlogged is the seq of the first change that may not be in the log yet, or 0 if all are. See
	// unlogged.go.
	unlogged atomic.Uint64
	// commands counts the commands applied since the loadMeter last read it. It belongs to the apply
	// goroutine.
	commands uint64
	// commits tells readers how long ago a transaction across partitions committed here.
	commits snapshot.CommitTimer
}

// epochInfo is an immutable copy of partition state that any goroutine may read concurrently with
// Apply. It is replaced when the epoch or the wall-clock offset changes.
type epochInfo struct {
	origin space.Position
	epoch  space.Epoch
	// wall is the wall-clock time at which the partition's clock was zero, in Unix nanoseconds, as
	// estimated by the epoch's leader. 0 means unknown.
	wall int64
	past []pastZero // oldest first
}

func newHostedPartition(p *space.Partition) *hostedPartition {
	c := &hostedPartition{Partition: p, arrived: p.Epoch()}
	c.refreshEpochInfo()
	c.commits.Start(p.Observe(nil).Commits)
	return c
}

// refreshEpochInfo publishes the current epochInfo. Only the apply goroutine may call it.
func (c *hostedPartition) refreshEpochInfo() {
	st := c.Status()
	c.epochInfo.Store(&epochInfo{origin: st.Origin, epoch: st.Epoch, wall: c.Zero(), past: c.epochInfo.Load().pastZeros(st.Seq, c.Zero())})
}

func newGroupFSM(g GroupID, applied func([]space.PartitionID), restored func(), granted func(space.PartitionID, []space.Grant)) *groupFSM {
	h := &groupFSM{group: g, applied: applied, restored: restored, granted: granted, spill: func(*space.Changelog) {}}
	h.partitions.Store(&map[space.PartitionID]*hostedPartition{})
	return h
}

// partition returns a partition of the group, or nil.
func (h *groupFSM) partition(p space.PartitionID) *hostedPartition { return (*h.partitions.Load())[p] }

// all returns the partitions by number. The map must not be changed.
func (h *groupFSM) all() map[space.PartitionID]*hostedPartition { return *h.partitions.Load() }

// appendCommand appends a command in its log format: the partition, the leader's timestamp on the
// partition's clock, and the encoded command.
func appendCommand(dst []byte, p space.PartitionID, stamp space.Time, command []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(p))
	dst = binary.AppendVarint(dst, int64(stamp))
	return append(dst, command...)
}

// Apply implements replica.StateMachine. A command for a partition that is not in the group gets an
// empty reply.
func (h *groupFSM) Apply(_ uint64, commands [][]byte) [][]byte {
	replies := make([][]byte, len(commands))
	h.touched = h.touched[:0]
	partitions := h.all()
	defer h.ahead.forget()
	from, to := 0, 0 // the range of commands that has been prefetched
	for i, b := range commands {
		if h.err != nil {
			return replies
		}
		if i == to {
			from, to = i, i+h.ahead.scan(partitions, commands[i:])
		}
		parser := wire.NewParser(b)
		id, stamp := space.PartitionID(parser.Uvarint()), space.Time(parser.Varint())
		if parser.Err() != nil {
			// Every replica sees the same bytes, so every replica skips them.
			continue
		}
		p := partitions[id]
		if p == nil {
			switch id {
			case groupItself:
				replies[i] = h.applyStep(b[len(b)-parser.Len():])
				partitions = h.all()
			case severalPartitions:
				replies[i] = h.applyOnePhase(partitions, b[len(b)-parser.Len():])
			}
			continue
		}
		replies[i] = h.ahead.apply(i-from, p, stamp, b[len(b)-parser.Len():])
		h.applyDone(p, stamp, b[len(b)-parser.Len():])
	}
	if len(h.touched) > 0 {
		h.applied(h.touched)
	}
	return replies
}

// applyDone does the bookkeeping after each command of a partition.
func (h *groupFSM) applyDone(p *hostedPartition, stamp space.Time, command []byte) {
	if t := h.moves.tap.Load(); t != nil && t.partition == p.ID() {
		t.note(stamp, command)
	}
	h.noteApplied(p)
}

// noteApplied is applyDone without the copy of a moving partition.
func (h *groupFSM) noteApplied(p *hostedPartition) {
	id := p.ID()
	p.commands++
	if err := p.Unread(); err != nil {
		h.halt(err)
	}
	if grants := p.Granted(); len(grants) > 0 {
		h.granted(id, grants)
	}
	if h.marked != nil && p.Marked() != 0 {
		h.marked(p.Partition)
	}
	if f := p.epochInfo.Load(); p.Epoch() != f.epoch || p.Zero() != f.wall {
		p.refreshEpochInfo()
	}
	if n := len(h.touched); n == 0 || h.touched[n-1] != id {
		h.touched = append(h.touched, id)
	}
}

// Format of a group's snapshot: the format byte, then for each partition a marker followed by its
// export or its store reference, then the end marker. Exports have their own checksums.
const (
	hostFormat     = 2
	hostEnd        = 0
	hostPartition  = 1
	hostPlace      = 2 // a store reference; not in format 1
	hostMoving     = 3 // from space.LevelManaged on; see movesHead
	hostBasedPlace = 4 // a store reference with a base; from space.LevelAtomic on
	maxHostSection = MaxPartitions
)

// fsmSnapshot holds the snapshots of all partitions of a group.
type fsmSnapshot struct {
	fsm    *groupFSM
	images []*space.Image
	of     []*hostedPartition
	moves  *movesImage
}

// Image implements replica.StateMachine. All partitions are captured between the same two log
// entries, so they belong to one log position.
func (h *groupFSM) Image() (replica.Image, error) {
	if h.err != nil {
		return nil, h.err
	}
	img := fsmSnapshot{fsm: h, of: sortedPartitions(h.all()), moves: h.moves.image()}
	for _, p := range img.of {
		img.images = append(img.images, p.Image())
	}
	return &img, nil
}

func (i *fsmSnapshot) Export(w io.Writer) error {
	if _, err := w.Write([]byte{hostFormat}); err != nil {
		return err
	}
	for _, img := range i.images {
		if err := exportPartition(w, img); err != nil {
			return err
		}
	}
	if err := i.moves.export(w); err != nil {
		return err
	}
	_, err := w.Write([]byte{hostEnd})
	return err
}

func exportPartition(w io.Writer, img *space.Image) error {
	if _, err := w.Write([]byte{hostPartition}); err != nil {
		return err
	}
	return img.Export(w)
}

// Kept implements replica.KeptImage. Once the snapshot is saved, the group does not depend on the
// store's content.
func (i *fsmSnapshot) Kept() {
	leant := false
	for _, p := range i.of {
		leant = p.storeBacked.Swap(false) || leant
	}
	if leant {
		i.fsm.settled()
	}
}

func (i *fsmSnapshot) Close() { i.images, i.of, i.moves = nil, nil, nil }

// Restore implements replica.StateMachine.
func (h *groupFSM) Restore(r io.Reader) (rest func() error, err error) {
	var moves fsmMoves
	defer func() { moves.copy.Load().close() }()
	guard := newRestoreGuard(h, r)
	defer func() {
		if err != nil && guard.dropped { // there is no state to continue from
			h.haltFor(fmt.Errorf("cluster: restore group %d: %w (start the member again)", h.group, err))
		}
	}()
	m, places, err := h.readImage(guard, &moves)
	if err != nil {
		return nil, err
	}
	if len(places) == 0 {
		h.moves.replace(&moves)
		h.partitions.Store(&m)
		h.restored()
		return nil, nil
	}
	if h.store == nil {
		return nil, fmt.Errorf("%w: it has none", ErrStoreMoved)
	}
	if err := h.store.pin(places); err != nil {
		return nil, err
	}
	h.moves.replace(&moves)
	return h.fill(m, places), nil
}

// fill returns a function that loads the referenced partitions from the store and installs them
// together with those of m.
func (h *groupFSM) fill(m map[space.PartitionID]*hostedPartition, places []storeRef) (rest func() error) {
	h.loading.Store(true)
	return func() error {
		defer h.loading.Store(false)
		for p, err := range h.store.read(places) {
			if err != nil {
				return err
			}
			c := newHostedPartition(p)
			c.storeBacked.Store(true)
			m[p.ID()] = c
		}
		h.partitions.Store(&m)
		h.restored()
		return nil
	}
}

// readImage reads a snapshot. It returns the partitions that it contains and the store references of
// the others.
func (h *groupFSM) readImage(r io.Reader, moves *fsmMoves) (m map[space.PartitionID]*hostedPartition, places []storeRef, err error) {
	var b [1]byte
	next := func() (byte, error) {
		_, err := io.ReadFull(r, b[:])
		return b[0], err
	}
	format, err := next()
	if err != nil {
		return nil, nil, fmt.Errorf("cluster: snapshot of group %d: %w", h.group, err)
	}
	if format == 0 || format > hostFormat {
		return nil, nil, fmt.Errorf("cluster: snapshot of group %d has format %d, this program reads %d (use a newer program)", h.group, format, hostFormat)
	}
	m = map[space.PartitionID]*hostedPartition{}
	for {
		mark, err := next()
		if err != nil {
			return nil, nil, fmt.Errorf("cluster: snapshot of group %d: %w", h.group, err)
		}
		if mark != hostEnd && mark != hostMoving && len(m)+len(places) >= maxHostSection {
			return nil, nil, &CorruptError{What: "snapshot of a group"}
		}
		switch mark {
		case hostPartition:
			p, err := space.RestoreSpilling(r, h.spill)
			if err != nil {
				return nil, nil, err
			}
			m[p.ID()] = newHostedPartition(p)
		case hostPlace, hostBasedPlace:
			at, err := readPlace(r, mark)
			if err != nil {
				return nil, nil, err
			}
			places = append(places, at)
		case hostMoving:
			if err := moves.read(h, r); err != nil {
				return nil, nil, err
			}
		case hostEnd:
			return m, places, nil
		default:
			return nil, nil, &CorruptError{What: "snapshot of a group"}
		}
	}
}

func sortedPartitions(m map[space.PartitionID]*hostedPartition) []*hostedPartition {
	ps := make([]*hostedPartition, 0, len(m))
	for _, id := range slices.Sorted(maps.Keys(m)) {
		ps = append(ps, m[id])
	}
	return ps
}
