package group

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// ErrStoreMoved is returned when a replica must load a partition from its member's store at a given
// position, but the store is at a different one.
var ErrStoreMoved = errors.New("cluster: the store is not where the group's first snapshot says (the replica needs a whole snapshot from another member)")

// StoreRef replaces a partition in a group's first snapshot when the stores of all replicas have
// that partition at the same position. Each replica then loads it from its own store. A cold start
// therefore neither rewrites data that is already on disk nor sends it to members that have it, and
// the group can commit entries while its replicas are still loading.
//
// The log builds on the store's contents, so the store must not change until a snapshot contains
// the partition itself. It is not fed before then.
type StoreRef struct {
	Partition space.PartitionID
	Count     uint16         // the grid's partition count
	Origin    space.Position // the position of the stores
	// History is the new history that starts at Origin, with this Epoch and Clock.
	History space.History
	Epoch   space.Epoch
	Clock   space.Time
	// Base is the seq at which the history starts. It is encoded last, and only if it is not 0.
	Base space.Seq
}

// storeRefBaseBytes is the encoded size of StoreRef.Base.
const storeRefBaseBytes = 8

func exportPlace(w io.Writer, at StoreRef) error {
	b, err := binary.Append([]byte{hostBasedPlace}, binary.BigEndian, &at)
	if err != nil {
		return err
	}
	if at.Base == 0 {
		b[0], b = hostPlace, b[:len(b)-storeRefBaseBytes]
	}
	_, err = w.Write(b)
	return err
}

// readPlace reads the StoreRef that follows a mark, which is hostPlace or hostBasedPlace.
func readPlace(r io.Reader, mark byte) (at StoreRef, err error) {
	if mark == hostPlace {
		var noBase [storeRefBaseBytes]byte
		r = io.MultiReader(io.LimitReader(r, int64(binary.Size(&at)-len(noBase))), bytes.NewReader(noBase[:]))
	}
	if err = binary.Read(r, binary.BigEndian, &at); err != nil {
		err = fmt.Errorf("cluster: snapshot of a group: %w", err)
	}
	return at, err
}

// Check verifies that the partition loaded from a member's store is at the referenced position.
func (at *StoreRef) Check(m control.MemberID, p *space.Partition, err error) (*space.Partition, error) {
	if err != nil {
		return nil, fmt.Errorf("partition %d from the store of %q: %w", at.Partition, m, err)
	}
	if is := p.Status().Origin; is != at.Origin {
		return nil, fmt.Errorf("%w: partition %d: that of %q is at %v, not %v", ErrStoreMoved, at.Partition, m, is, at.Origin)
	}
	return p, nil
}

// initialSnapshot is a group's first snapshot. It is written while its partitions are being built.
type initialSnapshot struct {
	fsm    *FSM
	places []StoreRef                         // the partitions that every replica loads from its own store
	coming iter.Seq2[*space.Partition, error] // all other partitions
	made   map[space.PartitionID]*Hosted      // filled by Export
}

// Export writes the partitions as they become ready. If there are no store references, it then
// installs them in the state machine.
func (i *initialSnapshot) Export(w io.Writer) error {
	if _, err := w.Write([]byte{hostFormat}); err != nil {
		return err
	}
	for _, at := range i.places {
		if err := exportPlace(w, at); err != nil {
			return err
		}
	}
	clear(i.made)
	for p, err := range i.coming {
		if err != nil {
			return err
		}
		if err := exportPartition(w, p.Image()); err != nil {
			return err
		}
		i.made[p.ID()] = newHostedPartition(p)
	}
	if _, err := w.Write([]byte{hostEnd}); err != nil {
		return err
	}
	if len(i.places) == 0 {
		i.fsm.partitions.Store(i.made)
	}
	return nil
}

// Close implements replica.Image.
func (i *initialSnapshot) Close() {}

// Found bootstraps the group with its first state: the partitions that every replica loads from its own store, and all
// others. It blocks until the latter are written.
func (h *Group) Found(places []StoreRef, coming iter.Seq2[*space.Partition, error]) error {
	first := &initialSnapshot{fsm: h.FSM, places: places, coming: coming, made: map[space.PartitionID]*Hosted{}}
	var rest func() error
	if len(places) > 0 {
		rest = h.FSM.fill(first.made, places)
	}
	err := h.Raft.FoundWith(first, rest)
	if err != nil {
		h.FSM.Loading.Store(false)
	}
	return err
}
