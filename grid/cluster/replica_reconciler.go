package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// keepEvery is how often a member reconciles its replicas with the table when the control state
	// does not change.
	keepEvery = 2 * time.Second
	// keepAgain is the initial retry delay after a failure. It doubles up to keepEvery.
	keepAgain = 50 * time.Millisecond
	// raiseTime is how long a new group waits for its replicas before it serves with those it has.
	raiseTime = 5 * time.Second
)

// errRaising says that a group waits for its other replicas.
var errRaising = errors.New("cluster: a new group waits for its other replicas")

// replicaReconciler is the reconciliation loop that makes a member's replicas match the table. It
// runs on one goroutine.
type replicaReconciler struct {
	n     *localNode
	bound *StoredGrid // what was last passed to Store.Bind
}

// run opens and closes replicas until they match the table, and bootstraps the groups that are
// assigned to this member.
func (k *replicaReconciler) run() {
	again := keepAgain
	for k.n.Ctx.Err() == nil {
		states := k.n.States.Changed()
		wait := keepEvery
		if err := k.n.outlived(); err != nil {
			k.n.dismissal.end(err)
			return
		}
		switch err := k.reconcileAll(k.n.Cluster.State()); {
		case err == nil:
			again = keepAgain
		case errors.Is(err, errRaising), errors.Is(err, errLookAgain):
			wait = keepAgain
		default:
			if k.n.Ctx.Err() == nil {
				k.n.Log.Warn("a replica is not as the table says yet", "err", err)
			}
			wait, again = again, min(2*again, keepEvery)
		}
		k.n.Sleep(wait, states, nil)
	}
}

func (k *replicaReconciler) reconcileAll(s *State) error {
	failed := k.bindStore(s)
	if failed != nil && k.bound == nil {
		return failed // do not feed a store that could belong to another cluster
	}
	for id := GroupID(1); id <= max(GroupID(len(s.Groups)), control.ScaleOf(s).Retired()); id++ {
		g, ok := s.Group(id)
		if !ok {
			g = &Group{ID: id} // retired: it has no replicas
		}
		switch err := k.reconcileGroup(g); {
		case errors.Is(err, errLookAgain):
			return err // s may be stale
		case err != nil:
			failed = errors.Join(failed, fmt.Errorf("group %d: %w", id, err))
		}
	}
	return failed
}

// ErrOutlived is the reason why a member stops when the cluster knows a later incarnation or boot
// of it, or has declared it lost.
var ErrOutlived = errors.New("cluster: this life of the member is over (start it with an empty data directory; it takes its state from the others)")

// outlived returns an error if the cluster has moved on from this incarnation or boot of the
// member, because its disk was rolled back or copied, or it was declared lost.
//
// The member does not wait for this check before it votes and acknowledges entries. The others
// learn of a boot only when the control group commits it, which takes a leader. When all members
// start at once, as after a power failure, no boot is committed yet, so waiting would deadlock the
// cluster. The check also could not distinguish a copy made during the last boot from an ordinary
// restart, since both start under the next boot number. Such a copy is detected by what the member
// had acknowledged; see replica.Group.RolledBack.
func (n *localNode) outlived() error {
	m, ok := n.Cluster.State().Member(n.ID)
	switch {
	case !ok || m.Incarnation < n.Incarnation:
		return nil
	case m.Incarnation > n.Incarnation, m.Boot > n.Boot:
		return fmt.Errorf("%w: incarnation %d, boot %d, was seen, this is %d, %d", ErrOutlived, m.Incarnation, m.Boot, n.Incarnation, n.Boot)
	case m.State == Lost:
		return fmt.Errorf("%w: it was declared lost", ErrOutlived)
	}
	return nil
}

// bindStore writes the grid's metadata to the store whenever it has changed. It fails for a store
// that belongs to another cluster.
func (k *replicaReconciler) bindStore(s *State) error {
	b := k.bound
	members, begun := membership.KeptMembers(s), membership.AllBegun(s)
	if k.n.cfg.Store == nil || !s.Formed() ||
		b != nil && (b.Begun && b.Moment == "" || !begun) && b.Level == s.Level && b.Access == control.Access(s) && sameList(b.Spaces, s.Spaces) && sameList(b.Sinks, s.Sinks) &&
			sameList(b.Readers, s.Readers) && b.Settings == s.Settings() && slices.Equal(b.Members, members) {
		return nil
	}
	if b == nil {
		has, err := k.n.Stored(k.n.Ctx)
		if err != nil && !errors.Is(err, ErrStoreLost) {
			return fmt.Errorf("cluster: look into the store: %w", err)
		}
		if !has.Cluster.IsZero() && has.Cluster != s.Cluster {
			return fmt.Errorf("cluster: the store belongs to cluster %s, this member to %s (move the store's directory away)", has.Cluster, s.Cluster)
		}
		if has.Version > s.Version {
			// The store is ahead of this member's control state, which is replayed only once the control
			// group has a leader. Do not overwrite the store: if no leader appears, a cold start needs
			// its contents.
			return nil
		}
		b = &has
	}
	moment := b.Moment
	if begun {
		moment = ""
	}
	// Begun is never reset, not even during a cold start.
	begun = begun || b.Begun
	b = &StoredGrid{
		Cluster: s.Cluster, Version: s.Version, Level: s.Level, Owner: k.n.ID, Members: members, Count: len(s.Table),
		Begun: begun, Spaces: s.Spaces, LastSpace: s.LastSpace, Sinks: s.Sinks, Access: control.Access(s), Readers: s.Readers,
		Moment: moment, Settings: s.Settings(),
	}
	if err := k.n.cfg.Store.Bind(k.n.Ctx, *b); err != nil {
		return fmt.Errorf("cluster: bind the store: %w", err)
	}
	k.bound = b
	return nil
}

// reconcileGroup makes this member's replica of one group match the table.
func (k *replicaReconciler) reconcileGroup(g *Group) error {
	k.n.holding <- struct{}{}
	defer func() { <-k.n.holding }()
	if k.n.Ctx.Err() != nil {
		return k.n.Ctx.Err()
	}
	mine := slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Member == k.n.ID && r.Incarnation == k.n.Incarnation })
	h := k.n.groups[g.ID].Load()
	b := &g.Bootstrap
	first := g.Stage == Bootstrapping && b.Member == k.n.ID && b.Incarnation == k.n.Incarnation
	switch {
	case g.Stage == Unborn:
		return nil
	case !mine && h == nil:
		return k.dropStored(g.ID)
	case h != nil && (!mine || h.life < control.ReplicaLife(g, k.n.ID)):
		// The replica has moved away or was restarted from scratch, so the local state is obsolete.
		if err := k.discard(h); err != nil || !mine {
			return err
		}
		h = nil
	}
	if h == nil {
		if err := k.dropOutdated(g); err != nil {
			return err
		}
		var err error
		if h, err = k.n.openReplica(g); err != nil {
			return k.n.Damaged(err)
		}
		k.n.groups[g.ID].Store(h)
	}
	if control.ScaleOf(k.n.Cluster.State()).Moved > 0 && !h.FSM.Loading.Load() {
		h.offerToStore(false)
	}
	if first {
		return k.bootstrap(h, g)
	}
	return nil
}

// errNotSure postpones an irreversible action until the table is known to be current.
var errNotSure = errors.New("cluster: this member does not know yet whether its table is the newest one")

// errLookAgain restarts reconciliation after the table has been refreshed.
var errLookAgain = errors.New("cluster: the table is looked at again")

// caughtUp returns nil if this member's control state has caught up with the cluster since the
// start. Right after a restart the state may be older than before, and must not be a reason to
// delete anything.
func (k *replicaReconciler) caughtUp() error {
	if k.n.CaughtUp.Load() {
		return nil
	}
	if err := k.n.Refresh(k.n.Ctx); err != nil {
		return fmt.Errorf("%w: %w", errNotSure, err)
	}
	k.n.CaughtUp.Store(true)
	return errLookAgain
}

// discard closes a replica and deletes its data.
func (k *replicaReconciler) discard(h *groupReplica) error {
	if err := k.caughtUp(); err != nil {
		return err
	}
	k.n.groups[h.ID].Store(nil)
	return errors.Join(h.close(), k.dropStored(h.ID))
}

// dropStored deletes the log and snapshots of a group that this member does not host.
func (k *replicaReconciler) dropStored(g GroupID) error {
	if k.n.Logs == nil {
		return nil
	}
	ids, err := k.n.Logs.Groups()
	if err != nil || !slices.Contains(ids, uint32(g)) {
		return err
	}
	if err := k.caughtUp(); err != nil {
		return err
	}
	if err := k.n.Logs.DropGroup(uint32(g)); err != nil {
		return err
	}
	return replica.RemoveSnapshots(k.n.Snapshots(g))
}

// dropOutdated deletes the on-disk data of an earlier generation of a group's local replica, and
// records the current generation (control.ReplicaLife).
func (k *replicaReconciler) dropOutdated(g *Group) error {
	if k.n.Logs == nil {
		return nil
	}
	life := control.ReplicaLife(g, k.n.ID)
	name := metaAttempt + strconv.Itoa(int(g.ID))
	kept, err := k.n.KeptNumber(name, 0)
	if err != nil || kept == life {
		return err
	}
	if kept > life {
		return errNotSure
	}
	if err := k.dropStored(g.ID); err != nil {
		return err
	}
	return k.n.Logs.SetMeta(name, binary.AppendUvarint(nil, life))
}

// bootstrap builds a group's initial state, unless an interrupted bootstrap already has, and then
// lets the group serve.
func (k *replicaReconciler) bootstrap(h *groupReplica, g *Group) error {
	empty, err := h.Raft.Empty()
	if err != nil {
		return err
	}
	if empty {
		// The control log is being replayed, and may be at the bootstrap of a group that has since
		// moved to other members.
		if k.n.Boot > 1 {
			if err := k.caughtUp(); err != nil {
				return err
			}
		}
		places, others, err := k.n.storeRefs(g.Bootstrap.Sources)
		if err != nil {
			return err
		}
		coming := k.firstPartitions(others, k.n.emptyBase(k.n.Ctx, g))
		if err := h.Found(places, coming); err != nil {
			return err
		}
		h.attach()
	}
	if h.Quarantined.Load() {
		return fmt.Errorf("%w: its first state cannot be read from the store of this member", ErrDamaged)
	}
	// A group that serves with a single replica is lost with it, so wait for the others. After
	// raiseTime it serves without them.
	if h.founded.IsZero() {
		h.founded = time.Now()
	}
	if h.FSM.Loading.Load() || !(h.votersPromoted(g) && h.storeKnowsPartitions(g)) && time.Since(h.founded) < raiseTime {
		return errRaising
	}
	ctx, cancel := context.WithTimeout(k.n.Ctx, membership.CallTime)
	defer cancel()
	if h.Raft.Status().Leader.Member != "" {
		return k.n.DecideOrFail(ctx, &EndBootstrap{Group: g.ID, Attempt: g.Bootstrap.Attempt})
	}
	if !h.quorumLost() {
		return errRaising
	}
	// Voters are added one at a time, so the loss of the second one costs the quorum. The group has acknowledged
	// nothing yet, and can start again without that member.
	k.n.Log.Info("a new group has lost its quorum, and is bootstrapped again", "group", g.ID)
	return k.n.DecideOrFail(ctx, &control.BeginBootstrap{
		Group: g.ID, Version: g.Version, Member: k.n.ID, Incarnation: k.n.Incarnation, Sources: g.Bootstrap.Sources,
	})
}

// quorumLost reports whether gossip has declared half of the group's voters dead, or more.
func (h *groupReplica) quorumLost() bool {
	voters, dead := 0, 0
	for id, votes := range h.Members() {
		if !votes {
			continue
		}
		voters++
		if id != h.Self && !h.n.SeemsAlive(MemberID(id.Member)) {
			dead++
		}
	}
	return dead > 0 && 2*dead >= voters
}

// storeKnowsPartitions reports whether the local store has a record of the partitions that started
// empty. Once the group serves, a partition that no store has counts as lost.
func (h *groupReplica) storeKnowsPartitions(g *Group) bool {
	if h.n.cfg.Store == nil {
		return true
	}
	marks := h.n.cfg.Store.Watermarks()
	return !slices.ContainsFunc(g.Bootstrap.Sources, func(src Source) bool {
		_, has := marks[src.Partition]
		return src.Kind == FromNothing && !has
	})
}

// firstPartitions builds partitions from their sources. Each starts a new history, the empty ones
// at emptyBase.
func (k *replicaReconciler) firstPartitions(sources []Source, emptyBase space.Seq) iter.Seq2[*space.Partition, error] {
	return parallelInOrder(k.n.Ctx, runtime.GOMAXPROCS(0), len(sources), func(ctx context.Context, i int) (*space.Partition, error) {
		src := &sources[i]
		p, err := k.firstPartition(ctx, src, emptyBase)
		if err != nil {
			err = fmt.Errorf("partition %d from the %s of %q: %w", src.Partition, src.Kind, src.Member, err)
		}
		return p, err
	})
}

// parallelInOrder builds count partitions with the given number of workers, and yields them in
// order. It stops at the first error.
func parallelInOrder(ctx context.Context, workers, count int, one func(ctx context.Context, i int) (*space.Partition, error)) iter.Seq2[*space.Partition, error] {
	return func(yield func(*space.Partition, error) bool) {
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		made := make([]chan *space.Partition, count)
		for i := range made {
			made[i] = make(chan *space.Partition, 1)
		}
		var next atomic.Int64
		for range min(workers, count) {
			wg.Go(func() {
				for i := next.Add(1) - 1; int(i) < count && ctx.Err() == nil; i = next.Add(1) - 1 {
					p, err := one(ctx, int(i))
					if err != nil {
						cancel(err)
						return
					}
					made[i] <- p
				}
			})
		}
		for _, c := range made {
			select {
			case p := <-c:
				if !yield(p, nil) {
					return
				}
			case <-ctx.Done():
				yield(nil, context.Cause(ctx))
				return
			}
		}
	}
}

func (k *replicaReconciler) firstPartition(ctx context.Context, src *Source, emptyBase space.Seq) (*space.Partition, error) {
	var h space.History
	rand.Read(h[:])
	switch {
	case src.Kind == FromNothing:
		return space.NewLoader(space.Loaded{ID: src.Partition, History: h, Base: emptyBase}).Partition()
	case k.n.cfg.Store == nil:
		return nil, errors.New("this member has no store to read with (open it with one)")
	case src.Member == k.n.ID || src.Member == "":
		return k.n.cfg.Store.Load(ctx, src.Partition, k.beginning(src, h))
	}
	return k.n.ImportFrom(ctx, src.Member, src.Partition, k.beginning(src, h))
}

func (k *replicaReconciler) beginning(src *Source, h space.History) space.Beginning {
	b := space.Beginning{History: h, Above: src.Epoch, Base: k.n.baseAfter(src.Seq)}
	s := k.n.Cluster.State()
	g, _ := s.Group(s.Table[src.Partition])
	// Archived entries are later read only from the stores of replicas. From any other store
	// everything is loaded into memory, and is archived once the replicas' stores have it.
	if _, stays := g.Replica(src.Member); stays || src.Member == "" {
		b.Partitions = len(s.Table)
	}
	return b
}
