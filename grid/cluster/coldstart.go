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
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// storeRef replaces a partition in a group's first snapshot when the stores of all replicas have
// that partition at the same position. Each replica then loads it from its own store. A cold start
// therefore neither rewrites data that is already on disk nor sends it to members that have it, and
// the group can commit entries while its replicas are still loading.
//
// The log builds on the store's contents, so the store must not change until a snapshot contains
// the partition itself. It is not fed before then; see groupReplica.snapshotLoaded.
type storeRef struct {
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

// storeRefBaseBytes is the encoded size of storeRef.Base.
const storeRefBaseBytes = 8

// storeRefs returns the references for a group's first snapshot, and the sources of the partitions
// that cannot use one.
func (n *localNode) storeRefs(sources []Source) (places []storeRef, others []Source, err error) {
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
	count := uint16(len(n.control.State().Table))
	for _, src := range sources {
		at := stands[src.Partition]
		if !fromEveryStore(src) || at.Position != (space.Position{History: src.History, Seq: src.Seq}) {
			others = append(others, src)
			continue
		}
		one := storeRef{Partition: src.Partition, Count: count, Origin: at.Position, Epoch: src.Epoch + space.EpochGap, Clock: at.Clock, Base: n.baseAfter(src.Seq)}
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

// readPlace reads the storeRef that follows a mark, which is hostPlace or hostBasedPlace.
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

// ErrStoreMoved is returned when a replica must load a partition from its member's store at a given
// position, but the store is at a different one.
var ErrStoreMoved = errors.New("cluster: the store is not where the group's first snapshot says (the replica needs a whole snapshot from another member)")

// ownStore reads the member's store on behalf of one of its groups.
type ownStore struct{ h *groupReplica }

var _ storeRefReader = ownStore{}

func (s ownStore) pin(places []storeRef) error {
	for i := range places {
		s.h.n.cfg.Store.Detach(places[i].Partition) // stop feeding it, so that its position stays fixed
	}
	stored, err := s.h.n.stored(s.h.ctx)
	if g, ok := s.h.n.control.State().Group(s.h.id); ok && len(g.Replicas) > 1 && errors.Is(err, ErrStoreLost) {
		// The store would be rebuilt from this replica, which cannot start without the store. A group's
		// only replica waits for an operator instead.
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

// read loads partitions in parallel. Groups that this member bootstraps go first. In a cluster of
// several members it leaves one processor free for their messages, which would otherwise be delayed
// long enough to trigger elections. The other replicas wait until all groups serve (followLatest at
// most), and then use half of the processors.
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

// load loads a partition from this member's store. If that fails, it falls back to the store of
// another replica, which is at the same position.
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
			s.h.log.Error("a partition cannot be read from this member's store and was taken from another one's; this store will be refilled", "from", r.Member, "err", err)
			return p, nil
		}
		err = errors.Join(err, failed)
	}
	return nil, err
}

// check verifies that the partition loaded from a member's store is at the referenced position.
func (at *storeRef) check(m MemberID, p *space.Partition, err error) (*space.Partition, error) {
	if err != nil {
		return nil, fmt.Errorf("partition %d from the store of %q: %w", at.Partition, m, err)
	}
	if is := p.Status().Origin; is != at.Origin {
		return nil, fmt.Errorf("%w: partition %d: that of %q is at %v, not %v", ErrStoreMoved, at.Partition, m, is, at.Origin)
	}
	return p, nil
}

// founding reports whether this replica is bootstrapping the group.
func (h *groupReplica) founding() bool {
	g, ok := h.n.control.State().Group(h.id)
	return ok && g.Stage == Bootstrapping && g.Bootstrap.Attempt == h.attempt && g.Bootstrap.Member == h.n.name
}

// awaitOthers waits until all groups serve, or until latest has passed.
func (h *groupReplica) awaitOthers(latest time.Duration) {
	ctx, cancel := context.WithTimeout(h.ctx, latest)
	defer cancel()
	for {
		changed := h.n.states.Changed()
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

// initialSnapshot is a group's first snapshot. It is written while its partitions are being built.
type initialSnapshot struct {
	fsm    *groupFSM
	places []storeRef                             // the partitions that every replica loads from its own store
	coming iter.Seq2[*space.Partition, error]     // all other partitions
	made   map[space.PartitionID]*hostedPartition // filled by Export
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
		i.fsm.partitions.Store(&i.made)
	}
	return nil
}

// Close implements replica.Image.
func (i *initialSnapshot) Close() {}

const (
	// snapshotAfter is the minimum time that a group loaded from the stores serves before it writes a
	// full snapshot, because members are busy right after a cold start.
	snapshotAfter = time.Second
	// snapshotLatest limits how long that snapshot waits for all other groups to serve, and for all
	// replicas on this member to finish loading.
	snapshotLatest = 30 * time.Second
	// followLatest limits how long a replica that does not bootstrap its group waits for all groups
	// to serve before it loads from the store.
	followLatest = 5 * time.Second
)

// storeBacked reports whether the replica's newest snapshot depends on the store.
func (h *groupReplica) storeBacked() bool {
	for _, c := range h.fsm.all() {
		if c.storeBacked.Load() {
			return true
		}
	}
	return false
}

// snapshotAfterColdStart takes a full snapshot each time the replica has loaded from the store.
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
				h.log.Warn("the store is not fed yet: taking a snapshot failed, and will be retried", "err", err)
			}
		}
	}
}

// loadingFromStore reports whether a replica here is still reading the store.
func (n *localNode) loadingFromStore() bool {
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.fsm.loading.Load() {
			return true
		}
	}
	return false
}

// snapshotLoaded takes a full snapshot if the newest one depends on the store, which lets feeding
// of the store resume. It does nothing until the group's initial state is approved.
func (h *groupReplica) snapshotLoaded(ctx context.Context) error {
	if !h.approved() || !h.storeBacked() {
		return nil
	}
	return h.group.Snapshot(ctx)
}

func (n *localNode) Settle(ctx context.Context) error {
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
