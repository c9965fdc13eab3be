package group

import (
	"fmt"
	"io"
	"iter"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

const hostFormat = 2

// StoreRefReader reads the partitions that a snapshot refers to from this member's store.
type StoreRefReader interface {
	// Pin keeps the store at the referenced positions. It fails with ErrStoreMoved if the store is
	// not at one of them.
	Pin(places []StoreRef) error
	// Read yields the partitions in the order of places, and stops at the first error.
	Read(places []StoreRef) iter.Seq2[*space.Partition, error]
}

// fsmSnapshot holds the snapshots of all partitions of a group.
type fsmSnapshot struct {
	fsm    *FSM
	images []*space.Image
	of     []*Hosted
	moves  *movesImage
}

// Image implements replica.StateMachine. All partitions are captured between the same two log
// entries, so they belong to one log position.
func (h *FSM) Image() (replica.Image, error) {
	if h.Err != nil {
		return nil, h.Err
	}
	img := fsmSnapshot{fsm: h, of: SortedPartitions(h.All()), moves: h.moves.image()}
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
		leant = p.StoreBacked.Swap(false) || leant
	}
	if leant {
		i.fsm.Settled()
	}
}

func (i *fsmSnapshot) Close() { i.images, i.of, i.moves = nil, nil, nil }

// Restore implements replica.StateMachine.
func (h *FSM) Restore(r io.Reader) (rest func() error, err error) {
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
		h.partitions.Store(m)
		h.Restored()
		return nil, nil
	}
	if h.Store == nil {
		return nil, fmt.Errorf("%w: it has none", ErrStoreMoved)
	}
	if err := h.Store.Pin(places); err != nil {
		return nil, err
	}
	h.moves.replace(&moves)
	return h.fill(m, places), nil
}

// fill returns a function that loads the referenced partitions from the store and installs them
// together with those of m.
func (h *FSM) fill(m map[space.PartitionID]*Hosted, places []StoreRef) (rest func() error) {
	h.Loading.Store(true)
	return func() error {
		defer h.Loading.Store(false)
		for p, err := range h.Store.Read(places) {
			if err != nil {
				return err
			}
			c := newHostedPartition(p)
			c.StoreBacked.Store(true)
			m[p.ID()] = c
		}
		h.partitions.Store(m)
		h.Restored()
		return nil
	}
}

// readImage reads a snapshot. It returns the partitions that it contains and the store references of
// the others.
func (h *FSM) readImage(r io.Reader, moves *fsmMoves) (m map[space.PartitionID]*Hosted, places []StoreRef, err error) {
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
	m = map[space.PartitionID]*Hosted{}
	for {
		mark, err := next()
		if err != nil {
			return nil, nil, fmt.Errorf("cluster: snapshot of group %d: %w", h.group, err)
		}
		if mark != hostEnd && mark != hostMoving && len(m)+len(places) >= maxHostSection {
			return nil, nil, &control.CorruptError{What: "snapshot of a group"}
		}
		switch mark {
		case hostPartition:
			p, err := space.RestoreSpilling(r, h.Spill)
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
			return nil, nil, &control.CorruptError{What: "snapshot of a group"}
		}
	}
}
