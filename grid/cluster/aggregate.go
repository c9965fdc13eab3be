package cluster

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

const (
	// aggregateTurn is the time slice for one answer to an Aggregate. Partitions that have been
	// started by then are finished. It limits the work that a lost answer wastes.
	aggregateTurn = 500 * time.Millisecond
	// aggregateLook is the number of entries between two checks of the context, and of whether the
	// partition has changed.
	aggregateLook = 512
	// viewTries is the number of optimistic scans of a partition, concurrent with its commands,
	// before the scan falls back to a snapshot taken between two commands.
	viewTries = 2
)

func (n *localNode) Aggregate(ctx context.Context, g GroupID, level Level, q Aggregate) (Aggregated, error) {
	if err := n.refuseSealed(); err != nil {
		return Aggregated{}, err
	}
	h := n.replicaOf(g)
	if h == nil {
		return Aggregated{}, &NotLeaderError{Group: g}
	}
	n.monitor.Usage.Read(q.Space, nil)
	l := h.serving()
	if level == Linearizable && l == nil {
		return Aggregated{}, h.NotLeader()
	}
	if len(q.Partitions) == 0 {
		return Aggregated{}, &space.Error{Code: space.CodeInvalid, Detail: "an aggregate of no partition"}
	}
	for _, id := range q.Partitions {
		p := h.FSM.Partition(id)
		if p == nil {
			return Aggregated{}, &NotLeaderError{Group: g}
		}
		if l != nil {
			if err := h.ensureDefined(ctx, l, p, q.Space); err != nil {
				return Aggregated{}, err
			}
		}
		if _, code := p.Get(q.Space, nil); code == space.CodeNoSpace || code == space.CodeLoading {
			return Aggregated{Code: code}, nil
		}
		if q.Whole && !rpc.CountsAll(&q) && p.ArchivesSpace(q.Space) {
			return Aggregated{Code: space.CodeArchived}, nil
		}
	}
	if level == Local {
		l = nil // use the applied state, regardless of the leader's clock
	} else if rpc.CountsAll(&q) || q.Archive || n.Cluster.State().Level < space.LevelSnapshots { // otherwise the client turns to a snapshot
		if err := h.awaitMatches(ctx, q.Partitions, q.Space, q.Template, q.Predicate); err != nil {
			return Aggregated{}, err
		}
	}
	total, done, err := h.aggregate(ctx, l, &q)
	if err == nil {
		err = h.confirm(ctx, l)
	}
	if err != nil {
		return Aggregated{}, err
	}
	return Aggregated{Done: done, Partial: total.Append(nil)}, nil
}

// aggregate aggregates as many leading partitions of q as fit into one time slice.
func (h *groupReplica) aggregate(ctx context.Context, l *leadership, q *Aggregate) (total *aggregate.Partial, done int, err error) {
	pass, err := h.n.Cluster.State().NewFilter(q.Space, q.Template, q.Predicate)
	if err != nil {
		return nil, 0, err
	}
	if total, err = aggregate.New(q.Spec); err != nil {
		return nil, 0, err
	}
	if q.Spec.CountsOnly() && pass.All() {
		n, err := h.count(ctx, l, q)
		if err == nil {
			total.AddCount(n)
		}
		return total, len(q.Partitions), err
	}
	turn := aggregateScheduler{begun: time.Now(), of: q.Partitions, pass: &pass}
	turn.scan.Store(pass.All())
	// Leave one core for applying commands.
	workers := min(max(1, runtime.GOMAXPROCS(0)-1), len(q.Partitions))
	parts := make([]*aggregate.Partial, workers)
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			var slice admission.Slice
			defer slice.End()
			mine, err := aggregate.New(q.Spec)
			for err == nil {
				id, ok := turn.next()
				if !ok {
					break
				}
				if turn.scan.Load() || time.Since(turn.begun) >= longSearchTime {
					if err = beginLong(ctx, h.n.monitor.Admission.LongWork(), &slice); err != nil {
						break
					}
				}
				var part *aggregate.Partial
				if part, err = h.aggregatePartition(ctx, l, q, &turn, id); err == nil {
					err = mine.Merge(part)
				}
			}
			parts[w] = mine
			turn.end(err)
		})
	}
	wg.Wait()
	if turn.mu.err != nil {
		return nil, 0, turn.mu.err
	}
	for _, part := range parts {
		if err := total.Merge(part); err != nil {
			return nil, 0, err
		}
	}
	return total, turn.mu.given, nil
}

// aggregateScheduler distributes the partitions of one answer among the workers.
type aggregateScheduler struct {
	begun time.Time
	of    []space.PartitionID
	pass  *space.Filter
	scan  atomic.Bool // no index serves the filter, so the remaining partitions are scanned

	mu struct {
		sync.Mutex
		given int // number of leading partitions handed out
		err   error
	}
}

// next returns the next partition to work on. It returns false if none is left, a worker has
// failed, or the time slice is over.
func (t *aggregateScheduler) next() (space.PartitionID, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.err != nil || t.mu.given == len(t.of) || t.mu.given > 0 && time.Since(t.begun) > aggregateTurn {
		return 0, false
	}
	t.mu.given++
	return t.of[t.mu.given-1], true
}

// end records a worker's result. After a failure, the other workers stop.
func (t *aggregateScheduler) end(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.err == nil {
		t.mu.err = err
	}
}

// aggregatePartition aggregates one partition at a single point in time. If an index serves the
// filter, it collects the candidates between two commands. Otherwise it scans optimistically,
// concurrent with the commands, and falls back to a snapshot of the space if they keep invalidating
// the scan. If l is not nil, entries whose leases have expired on its clock are removed first, as
// in read.
func (h *groupReplica) aggregatePartition(ctx context.Context, l *leadership, q *Aggregate, turn *aggregateScheduler, id space.PartitionID) (*aggregate.Partial, error) {
	p := h.FSM.Partition(id)
	if p == nil {
		return nil, &NotLeaderError{Group: h.ID}
	}
	now := space.Never
	if l != nil {
		now = l.Now(id)
	}
	for tries := 0; ; tries++ {
		w := aggregateScan{ctx: ctx, pass: turn.pass, now: now}
		var err error
		if w.part, err = aggregate.New(q.Spec); err != nil {
			return nil, err
		}
		done := false
		if !turn.scan.Load() {
			done, err = h.walkGathered(ctx, &w, turn, id, q.Space)
		}
		if err == nil && !done && tries >= viewTries {
			done, err = true, h.walkCut(ctx, &w, id, q.Space)
		}
		if err != nil {
			return nil, err
		}
		if !done && !p.ViewLong(func(steady func() bool) {
			w.steady = steady
			w.code = p.Scan(q.Space, 0, w.entry)
		}) {
			continue
		}
		switch {
		case w.err != nil:
			return nil, w.err
		case w.code != space.OK:
			return nil, w.code.Err()
		case !w.ended:
			return w.part, nil
		}
		if err := l.Tick(ctx, id); err != nil {
			return nil, err
		}
		if now, err = h.ended(ctx, id, now); err != nil {
			return nil, err
		}
	}
}

// ended returns space.Never if the partition has expired every lease that was due at the time by,
// and by otherwise. In the first case, an entry that remains past its lease is waiting for the
// outcome of a transaction, and counts until then.
func (h *groupReplica) ended(ctx context.Context, id space.PartitionID, by space.Time) (space.Time, error) {
	err := h.Raft.Inspect(ctx, func() {
		if p := h.FSM.Partition(id); p == nil || p.NextDeadline() > by || p.NextDeadline() == space.Never {
			by = space.Never
		}
	})
	if err != nil {
		return by, h.Closing(err)
	}
	return by, nil
}

// walkGathered aggregates the candidates from an index, and reports whether the index delivered
// them all in one step.
func (h *groupReplica) walkGathered(ctx context.Context, w *aggregateScan, turn *aggregateScheduler, id space.PartitionID, of space.ID) (bool, error) {
	var found []space.Entry
	reach := space.Unindexed
	err := h.Raft.Inspect(ctx, func() {
		if p := h.FSM.Partition(id); p != nil {
			found, reach = p.Gather(nil, of, turn.pass)
		}
	})
	if err != nil {
		return false, h.Closing(err)
	}
	if reach == space.Unindexed {
		turn.scan.Store(true) // all partitions have the same indexes
	}
	for _, e := range found {
		if !w.entry(e) {
			break
		}
	}
	return reach == space.Indexed, nil
}

// walkCut aggregates a snapshot of a space, taken between two commands.
func (h *groupReplica) walkCut(ctx context.Context, w *aggregateScan, id space.PartitionID, of space.ID) error {
	var content *space.Content
	err := h.Raft.Inspect(ctx, func() {
		if p := h.FSM.Partition(id); p != nil {
			content, w.code = p.Content(of)
		}
	})
	switch {
	case err != nil:
		return h.Closing(err)
	case content != nil:
		content.Scan(w.entry)
	case w.code == space.OK:
		return &NotLeaderError{Group: h.ID}
	}
	return nil
}

// aggregateScan accumulates the entries of one partition.
type aggregateScan struct {
	ctx    context.Context
	pass   *space.Filter
	part   *aggregate.Partial
	steady func() bool // reports that the partition is unchanged; nil for immutable input
	now    space.Time  // leases due by this time have expired; Never: count every entry

	seen  int
	code  space.Code
	ended bool // the scan found an expired lease
	err   error
}

// entry adds one entry. It returns false to stop the scan.
func (w *aggregateScan) entry(e space.Entry) bool {
	if w.seen++; w.seen%aggregateLook == 0 {
		if w.err = w.ctx.Err(); w.err != nil {
			w.err = fmt.Errorf("%w: %w", ErrUnavailable, w.err)
			return false
		}
		if w.steady != nil && !w.steady() {
			return false
		}
	}
	if e.Claimed {
		return true
	}
	if w.now != space.Never && past(&e, w.now) {
		w.ended = true
		return false
	}
	if !w.pass.Matches(e.Kind, e.Value) {
		return true
	}
	w.err = w.part.Add(e.Key, group.FieldsOf(&e))
	return w.err == nil
}

// count returns the number of entries in q's partitions without reading them. If l is not nil,
// leases and claims that are due on its clock are expired first.
func (h *groupReplica) count(ctx context.Context, l *leadership, q *Aggregate) (int, error) {
	for {
		n, gone := 0, false
		var due []group.SystemCommand
		look := func() {
			for _, id := range q.Partitions {
				p := h.FSM.Partition(id)
				if p == nil {
					gone = true
					return
				}
				if l != nil {
					if d := p.NextDeadline(); d != space.Never && d <= l.Now(id) {
						due = append(due, group.SystemCommand{Partition: id, Command: space.TickCommand()})
					}
				}
				n += p.Count(q.Space)
			}
		}
		if l == nil {
			look()
		} else if err := h.Raft.Inspect(ctx, look); err != nil {
			return 0, h.Closing(err)
		}
		switch {
		case gone:
			return 0, &NotLeaderError{Group: h.ID}
		case len(due) == 0:
			return n, nil
		}
		if err := l.ProposeSystem(ctx, due); err != nil {
			return 0, fmt.Errorf("%w: %w", ErrUnavailable, rpc.WithoutDoubt(err))
		}
	}
}
