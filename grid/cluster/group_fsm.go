package cluster

import (
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// groupFSM is the state machine of one group that carries partitions: it takes the
// commands of a log entry apart and applies each to its partition. Everything
// but the partitions themselves follows from the log.
//
// The group calls Apply, Image and Restore from one goroutine at a time. The
// partitions may be read by any goroutine, as space.Partition allows.
type groupFSM struct {
	group GroupID
	// partitions is replaced as a whole when a snapshot is restored, or one comes or goes.
	partitions atomic.Pointer[map[space.PartitionID]*hostedPartition]
	// applied is called after a log entry with the partitions that it touched.
	// It runs on the applying goroutine and must not block.
	applied func([]space.PartitionID)
	// granted is called with what became of commands that had been waiting, right
	// after the command that decided it. It must not block.
	granted func(space.PartitionID, []space.Grant)
	// restored is called after a snapshot has replaced all partitions.
	restored func()
	// marked is called right after a command that marks its place in the log for
	// digests, with the partition as it is there. nil: nobody wants them.
	marked func(*space.Partition)
	// settled is called when there is a snapshot with partitions of which there was only
	// the place in the store.
	settled func()
	// spill is called with the changes of a partition while they are read from a snapshot:
	// they may be more than memory has room for.
	spill func(*space.Changelog)
	// store is where the partitions of places are read from. nil: there is no store.
	store storeRefReader
	// loading says that the partitions of the newest snapshot are still being read.
	loading atomic.Bool

	moves   fsmMoves
	touched []space.PartitionID
	ahead   commandPrefetcher
	haltState
}

var _ replica.StateMachine = (*groupFSM)(nil)

// storeRefReader is this member's store, as a group reads partitions from it.
type storeRefReader interface {
	// pin fails with ErrStoreMoved if the store is not at one of the places. From then
	// on it stands still there.
	pin(places []storeRef) error
	// read returns the partitions in the order of places, until there is an error.
	read(places []storeRef) iter.Seq2[*space.Partition, error]
}

// hostedPartition is one partition of a group.
type hostedPartition struct {
	*space.Partition
	epochInfo atomic.Pointer[epochInfo]
	// arrived is the epoch that it had when it was loaded or restored here.
	arrived space.Epoch
	// storeBacked says that the newest snapshot here has no more of the partition than its
	// place in this member's store; see storeRef.
	storeBacked atomic.Bool
	// archiveStored says that this member's store has had all that is in the archive.
	archiveStored atomic.Bool
	// unlogged is the seq of the first change that the log may not have yet, 0 if it has all: see
	// unlogged.go.
	unlogged atomic.Uint64
	// commands were applied since a weigher has looked. It belongs to the goroutine that applies.
	commands uint64
}

// epochInfo are what any goroutine may know of a partition beside Apply. They change
// with its epoch, and when it is told the time of day.
type epochInfo struct {
	origin space.Position
	epoch  space.Epoch
	// wall is the wall clock, in nanoseconds since 1970, at zero on the
	// partition's clock, as the leader of the epoch estimated it; 0: unknown.
	wall int64
}

func newHostedPartition(p *space.Partition) *hostedPartition {
	c := &hostedPartition{Partition: p, arrived: p.Epoch()}
	c.refreshEpochInfo()
	return c
}

// refreshEpochInfo takes note of a new epoch. Only the goroutine that applies may call it.
func (c *hostedPartition) refreshEpochInfo() {
	st := c.Status()
	c.epochInfo.Store(&epochInfo{origin: st.Origin, epoch: st.Epoch, wall: c.Zero()})
}

func newGroupFSM(g GroupID, applied func([]space.PartitionID), restored func(), granted func(space.PartitionID, []space.Grant)) *groupFSM {
	h := &groupFSM{group: g, applied: applied, restored: restored, granted: granted, spill: func(*space.Changelog) {}}
	h.partitions.Store(&map[space.PartitionID]*hostedPartition{})
	return h
}

// partition returns a partition that the group carries, or nil.
func (h *groupFSM) partition(p space.PartitionID) *hostedPartition { return (*h.partitions.Load())[p] }

// all returns the partitions by number. The map must not be changed.
func (h *groupFSM) all() map[space.PartitionID]*hostedPartition { return *h.partitions.Load() }

// appendCommand appends what the group's log holds of one command: the
// partition, the leader's stamp on its clock, the command.
func appendCommand(dst []byte, p space.PartitionID, stamp space.Time, command []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(p))
	dst = binary.AppendVarint(dst, int64(stamp))
	return append(dst, command...)
}

// Apply implements replica.StateMachine. A command for a partition that the group
// does not carry has an empty reply.
func (h *groupFSM) Apply(_ uint64, commands [][]byte) [][]byte {
	replies := make([][]byte, len(commands))
	h.touched = h.touched[:0]
	partitions := h.all()
	defer h.ahead.forget()
	from, to := 0, 0 // the commands that have been looked at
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
			if id == groupItself {
				replies[i] = h.applyStep(b[len(b)-parser.Len():])
				partitions = h.all()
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

// applyDone does what follows every command of a partition.
func (h *groupFSM) applyDone(p *hostedPartition, stamp space.Time, command []byte) {
	id := p.ID()
	p.commands++
	if t := h.moves.tap.Load(); t != nil && t.partition == id {
		t.note(stamp, command)
	}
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

// Format of a group's image: the format byte, then for each partition a marker and its
// export, or the place in the stores that it is to be read from, then the end marker. The
// exports carry their own checksums.
const (
	hostFormat     = 2
	hostEnd        = 0
	hostPartition  = 1
	hostPlace      = 2 // not in format 1
	hostMoving     = 3 // from space.LevelManaged on; see movesHead
	hostBasedPlace = 4 // a place with a base; from space.LevelAtomic on
	maxHostSection = MaxPartitions
)

// fsmSnapshot is the images of all partitions of a group.
type fsmSnapshot struct {
	fsm    *groupFSM
	images []*space.Image
	of     []*hostedPartition
	moves  *movesImage
}

// Image implements replica.StateMachine. Partitions are cut one after the other,
// between two log entries, so they belong to one log position.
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

// Kept implements replica.KeptImage: the group does not lean on the store any more.
func (i *fsmSnapshot) Kept() {
	leant := false
	for _, p := range i.of {
		leant = p.storeBacked.Swap(false) || leant
	}
	if leant {
		i.fsm.settled()
	}
}

func (i *fsmSnapshot) Close() { i.images, i.moves = nil, nil }

// Restore implements replica.StateMachine.
func (h *groupFSM) Restore(r io.Reader) (rest func() error, err error) {
	var moves fsmMoves
	defer func() { moves.copy.Load().close() }()
	m, places, err := h.readImage(r, &moves)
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

// fill returns what reads the partitions of places, to carry them beside those of m.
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

// readImage reads the partitions that an image holds, and the places of the others.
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
