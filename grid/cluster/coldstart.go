package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// storeRefs returns the references for a group's first snapshot, and the sources of the partitions
// that cannot use one.
func (n *localNode) storeRefs(sources []Source) (places []group.StoreRef, others []Source, err error) {
	stands := map[space.PartitionID]StoredPartition{}
	if slices.ContainsFunc(sources, fromEveryStore) {
		stored, err := n.Stored(n.Ctx)
		if err != nil {
			return nil, nil, fmt.Errorf("cluster: look into the store: %w", err)
		}
		for _, p := range stored.Partitions {
			stands[p.ID] = p
		}
	}
	count := uint16(len(n.Cluster.State().Table))
	for _, src := range sources {
		at := stands[src.Partition]
		if !fromEveryStore(src) || at.Position != (space.Position{History: src.History, Seq: src.Seq}) {
			others = append(others, src)
			continue
		}
		one := group.StoreRef{Partition: src.Partition, Count: count, Origin: at.Position, Epoch: src.Epoch + space.EpochGap, Clock: at.Clock, Base: n.baseAfter(src.Seq)}
		rand.Read(one.History[:])
		places = append(places, one)
	}
	return places, others, nil
}

// ownStore reads the member's store on behalf of one of its groups.
type ownStore struct{ h *groupReplica }

var _ group.StoreRefReader = ownStore{}

func (s ownStore) Pin(places []group.StoreRef) error {
	for i := range places {
		s.h.n.cfg.Store.Detach(places[i].Partition) // stop feeding it, so that its position stays fixed
	}
	stored, err := s.h.n.Stored(s.h.Ctx)
	if g, ok := s.h.n.Cluster.State().Group(s.h.ID); ok && len(g.Replicas) > 1 && errors.Is(err, ErrStoreLost) {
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

// Read loads partitions in parallel. Groups that this member bootstraps go first. In a cluster of
// several members it leaves one processor free for their messages, which would otherwise be delayed
// long enough to trigger elections. The other replicas wait until all groups serve (followLatest at
// most), and then use half of the processors.
func (s ownStore) Read(places []group.StoreRef) iter.Seq2[*space.Partition, error] {
	workers := runtime.GOMAXPROCS(0)
	switch {
	case !s.h.founding():
		workers /= 2
		s.h.awaitOthers(followLatest)
	case len(s.h.n.Cluster.State().Members) > 1:
		workers--
	}
	return parallelInOrder(s.h.Ctx, max(workers, 1), len(places), func(ctx context.Context, i int) (*space.Partition, error) {
		return s.load(ctx, &places[i])
	})
}

// load loads a partition from this member's store. If that fails, it falls back to the store of
// another replica, which is at the same position.
func (s ownStore) load(ctx context.Context, at *group.StoreRef) (*space.Partition, error) {
	n := s.h.n
	begins := space.Beginning{History: at.History, Epoch: at.Epoch, Clock: at.Clock, Partitions: int(at.Count), Base: at.Base}
	p, err := n.cfg.Store.Load(ctx, at.Partition, begins)
	if p, err = at.Check(n.ID, p, err); err == nil || ctx.Err() != nil {
		return p, err
	}
	g, _ := n.Cluster.State().Group(s.h.ID)
	for _, r := range g.Replicas {
		if r.Member == n.ID {
			continue
		}
		p, failed := n.ImportFrom(ctx, r.Member, at.Partition, begins)
		if p, failed = at.Check(r.Member, p, failed); failed == nil {
			s.h.suspectStores.Store(at.Partition, struct{}{})
			s.h.Log.Error("a partition cannot be read from this member's store and was taken from another one's; this store will be refilled", "from", r.Member, "err", err)
			return p, nil
		}
		err = errors.Join(err, failed)
	}
	return nil, err
}

// founding reports whether this replica is bootstrapping the group.
func (h *groupReplica) founding() bool {
	g, ok := h.n.Cluster.State().Group(h.ID)
	return ok && g.Stage == Bootstrapping && g.Bootstrap.Attempt == h.Attempt && g.Bootstrap.Member == h.n.ID
}

// awaitOthers waits until all groups serve, or until latest has passed.
func (h *groupReplica) awaitOthers(latest time.Duration) {
	ctx, cancel := context.WithTimeout(h.Ctx, latest)
	defer cancel()
	for {
		changed := h.n.States.Changed()
		if membership.AllBegun(h.n.Cluster.State()) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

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
	for _, c := range h.FSM.All() {
		if c.StoreBacked.Load() {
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
		case <-h.Ctx.Done():
			return
		}
		for began := time.Now(); h.storeBacked(); {
			if !backoff.Pause(h.Ctx, snapshotAfter+h.n.cfg.snapshotLate) {
				return
			}
			if (!membership.AllBegun(h.n.Cluster.State()) || h.n.loadingFromStore()) && time.Since(began) < snapshotLatest {
				continue
			}
			if err := h.snapshotLoaded(h.Ctx); err != nil && h.Ctx.Err() == nil {
				h.Log.Warn("the store is not fed yet: taking a snapshot failed, and will be retried", "err", err)
			}
		}
	}
}

// loadingFromStore reports whether a replica here is still reading the store.
func (n *localNode) loadingFromStore() bool {
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.FSM.Loading.Load() {
			return true
		}
	}
	return false
}

// snapshotLoaded takes a full snapshot if the newest one depends on the store, which lets feeding
// of the store resume. It does nothing until the group's initial state is approved.
func (h *groupReplica) snapshotLoaded(ctx context.Context) error {
	if !h.Approved() || !h.storeBacked() {
		return nil
	}
	return h.Raft.Snapshot(ctx)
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
