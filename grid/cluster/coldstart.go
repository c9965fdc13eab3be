package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"runtime"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

// storeRef stands in a group's first snapshot for a partition that the stores of all
// replicas have, at one position: each replica reads its own. So a cold start neither
// writes down what is on disk already nor sends it to members that have it, and the group
// agrees on things while its replicas still read.
//
// Until there is a snapshot with the partition itself, the store must stand still: it is
// what the log goes on from. So it is not fed before that; see held.snapshotLoaded.
type storeRef struct {
	Partition space.PartitionID
	Count     uint16         // partitions of the grid
	Origin    space.Position // where the stores stand
	// History begins there, in this epoch and at this time.
	History space.History
	Epoch   space.Epoch
	Clock   space.Time
	// Base is the seq that it begins at. It comes last, and is written only if it is not 0.
	Base space.Seq
}

// storeRefBaseBytes is the encoded size of storeRef.Base.
const storeRefBaseBytes = 8

// storeRefs returns the references that a group begins with, and the sources of the partitions
// that have none.
func (n *Node) storeRefs(sources []Source) (places []storeRef, others []Source, err error) {
	stands := map[space.PartitionID]StoredPartition{}
	if slices.ContainsFunc(sources, fromEveryStore) {
		stored, err := n.stored(n.ctx)
		if err != nil {
			return nil, nil, fmt.Errorf("cluster: look into the store: %w", err)
		}
		for _, p := range stored.Partitions {
			stands[p.ID] = p
		}
	}
	count, base := uint16(len(n.control.State().Table)), n.historyBase()
	for _, src := range sources {
		at := stands[src.Partition]
		if !fromEveryStore(src) || at.Position != (space.Position{History: src.History, Seq: src.Seq}) {
			others = append(others, src)
			continue
		}
		one := storeRef{Partition: src.Partition, Count: count, Origin: at.Position, Epoch: src.Epoch + space.EpochGap, Clock: at.Clock, Base: base}
		rand.Read(one.History[:])
		places = append(places, one)
	}
	return places, others, nil
}

func exportPlace(w io.Writer, at storeRef) error {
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

// readPlace reads the storeRef behind a mark, which is hostPlace or hostBasedPlace.
func readPlace(r io.Reader, mark byte) (at storeRef, err error) {
	if mark == hostPlace {
		var noBase [storeRefBaseBytes]byte
		r = io.MultiReader(io.LimitReader(r, int64(binary.Size(&at)-len(noBase))), bytes.NewReader(noBase[:]))
	}
	if err = binary.Read(r, binary.BigEndian, &at); err != nil {
		err = fmt.Errorf("cluster: snapshot of a group: %w", err)
	}
	return at, err
}

// ErrStoreMoved is returned when a replica is to begin with what its member's store
// held at a position, and the store does not stand there.
var ErrStoreMoved = errors.New("cluster: the store is not where the group's first snapshot says (the replica needs a whole snapshot from another member)")

// ownStore is a member's store as one of its groups reads it.
type ownStore struct{ h *groupReplica }

var _ storeRefReader = ownStore{}

func (s ownStore) pin(places []storeRef) error {
	for i := range places {
		s.h.n.cfg.Store.Detach(places[i].Partition) // what is fed does not stand still
	}
	stored, err := s.h.n.stored(s.h.ctx)
	if g, ok := s.h.n.control.State().Group(s.h.id); ok && len(g.Replicas) > 1 && errors.Is(err, ErrStoreLost) {
		// It would be rebuilt from this replica, which cannot begin without it. The only one waits for an operator.
		return fmt.Errorf("%w: it was set aside as damaged", ErrStoreMoved)
	}
	if err != nil {
		return fmt.Errorf("cluster: look into the store: %w", err)
	}
	at := map[space.PartitionID]space.Position{}
	for i := range stored.Partitions {
		at[stored.Partitions[i].ID] = stored.Partitions[i].Position
	}
	for i := range places {
		if is := at[places[i].Partition]; is != places[i].Origin {
			return fmt.Errorf("%w: partition %d: it is at %v, not %v", ErrStoreMoved, places[i].Partition, is, places[i].Origin)
		}
	}
	return nil
}

// read reads several partitions at a time, first those of the groups that this member
// begins. Where there are other members it leaves a processor for what they say: without
// one their messages wait for so long that they elect each other. When all groups serve,
// the other replicas take half of the processors.
func (s ownStore) read(places []storeRef) iter.Seq2[*space.Partition, error] {
	workers := runtime.GOMAXPROCS(0)
	switch {
	case !s.h.founding():
		workers /= 2
		s.h.awaitOthers(followLatest)
	case len(s.h.n.control.State().Members) > 1:
		workers--
	}
	return parallelInOrder(s.h.ctx, max(workers, 1), len(places), func(ctx context.Context, i int) (*space.Partition, error) {
		return s.load(ctx, &places[i])
	})
}

// load reads a partition, from the store of another replica if this member's cannot be
// read: that one stands at the same place.
func (s ownStore) load(ctx context.Context, at *storeRef) (*space.Partition, error) {
	n := s.h.n
	begins := space.Beginning{History: at.History, Epoch: at.Epoch, Clock: at.Clock, Partitions: int(at.Count), Base: at.Base}
	p, err := n.cfg.Store.Load(ctx, at.Partition, begins)
	if p, err = at.check(n.name, p, err); err == nil || ctx.Err() != nil {
		return p, err
	}
	g, _ := n.control.State().Group(s.h.id)
	for _, r := range g.Replicas {
		if r.Member == n.name {
			continue
		}
		p, failed := n.importFrom(ctx, r.Member, at.Partition, begins)
		if p, failed = at.check(r.Member, p, failed); failed == nil {
			s.h.suspectStores.Store(at.Partition, struct{}{})
			s.h.log.Error("a partition cannot be read from this member's store and was taken from another one's; the store is to have it anew", "from", r.Member, "err", err)
			return p, nil
		}
		err = errors.Join(err, failed)
	}
	return nil, err
}

// check makes sure that what was read from a member's store is the partition at the place.
func (at *storeRef) check(m MemberID, p *space.Partition, err error) (*space.Partition, error) {
	if err != nil {
		return nil, fmt.Errorf("partition %d from the store of %q: %w", at.Partition, m, err)
	}
	if is := p.Status().Origin; is != at.Origin {
		return nil, fmt.Errorf("%w: partition %d: that of %q is at %v, not %v", ErrStoreMoved, at.Partition, m, is, at.Origin)
	}
	return p, nil
}

// founding reports whether this replica makes the first state of the group.
func (h *groupReplica) founding() bool {
	g, ok := h.n.control.State().Group(h.id)
	return ok && g.Stage == Bootstrapping && g.Bootstrap.Attempt == h.attempt && g.Bootstrap.Member == h.n.name
}

// awaitOthers waits until all groups serve, for so long at most.
func (h *groupReplica) awaitOthers(latest time.Duration) {
	ctx, cancel := context.WithTimeout(h.ctx, latest)
	defer cancel()
	for {
		changed := h.n.states.Heard()
		if allBegun(h.n.control.State()) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// initialSnapshot is the first state of a group, written while it is made.
type initialSnapshot struct {
	fsm    *groupFSM
	places []storeRef                             // of what every replica reads from its own store
	coming iter.Seq2[*space.Partition, error]     // all others
	made   map[space.PartitionID]*hostedPartition // by Export
}

// Export writes the partitions as they come. If there are no places the host carries them
// then.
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
		i.fsm.partitions.Store(&i.made)
	}
	return nil
}

// Close implements replica.Image.
func (i *initialSnapshot) Close() {}

const (
	// snapshotAfter is how long a group that began with what the stores hold serves at least
	// before it writes a snapshot of its own: right after a cold start there is enough to do.
	snapshotAfter = time.Second
	// snapshotLatest is how long it waits for all other groups to serve, and for all replicas
	// here to have read the store.
	snapshotLatest = 30 * time.Second
	// followLatest is how long a replica that does not begin its group waits for all other
	// groups to serve, before it reads the store.
	followLatest = 5 * time.Second
)

// storeBacked reports whether the newest snapshot here leans on the store.
func (h *groupReplica) storeBacked() bool {
	for _, c := range h.fsm.all() {
		if c.storeBacked.Load() {
			return true
		}
	}
	return false
}

// snapshotAfterColdStart takes a snapshot each time that it begins with what the store holds.
func (h *groupReplica) snapshotAfterColdStart() {
	for {
		select {
		case <-h.fromStore:
		case <-h.ctx.Done():
			return
		}
		for began := time.Now(); h.storeBacked(); {
			if !backoff.Pause(h.ctx, snapshotAfter+h.n.cfg.snapshotLate) {
				return
			}
			if (!allBegun(h.n.control.State()) || h.n.loadingFromStore()) && time.Since(began) < snapshotLatest {
				continue
			}
			if err := h.snapshotLoaded(h.ctx); err != nil && h.ctx.Err() == nil {
				h.log.Warn("the store is not fed yet: no snapshot could be taken, which is tried again", "err", err)
			}
		}
	}
}

// loadingFromStore reports whether a replica here is still reading the store.
func (n *Node) loadingFromStore() bool {
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.fsm.loading.Load() {
			return true
		}
	}
	return false
}

// snapshotLoaded takes a snapshot if the newest one leans on the store, which is fed from then on.
// It does nothing while the group's first state is not approved.
func (h *groupReplica) snapshotLoaded(ctx context.Context) error {
	if !h.approved() || !h.storeBacked() {
		return nil
	}
	return h.group.Snapshot(ctx)
}

// Settle has the store fed from every group that this member holds, also from those that
// have just begun with what the store holds. What it holds when Flush returns after that
// is everything. It blocks while snapshots are written.
func (n *Node) Settle(ctx context.Context) error {
	var failed error
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil {
			failed = errors.Join(failed, h.snapshotLoaded(ctx))
		}
	}
	return failed
}

// fromEveryStore reports whether each replica takes the partition from its own store.
func fromEveryStore(s Source) bool { return s.Kind == FromStore && s.Member == "" }
