package router

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// Lookup is one read by key, and its result.
type Lookup struct {
	rpc.Get
	// Found is valid if Err is nil.
	Found rpc.Found
	Err   error

	fromFollower bool
}

// Read runs the lookups, and blocks until each has an answer or ctx ends. If a Local read reaches a
// member that does not know the space yet, because it has just started, the read is retried on the
// leader.
func (r *Router) Read(ctx context.Context, level rpc.Level, lookups []*Lookup) {
	if level == rpc.Local && ctx.Err() == nil && r.peek(lookups) {
		return
	}
	if level == rpc.Speculative {
		if level, lookups = rpc.Tentative, r.speculate(ctx, lookups); len(lookups) == 0 {
			return
		}
	}
	end := deadline(ctx)
	if level == rpc.Linearizable && r.readReplicas != nil && r.batchable(ctx, lookups) {
		if lookups = r.readReplicas(ctx, lookups); len(lookups) == 0 {
			return
		}
	}
	if level != rpc.Local {
		if lookups = r.readBatched(ctx, level, lookups, end); len(lookups) == 0 {
			return
		}
	}
	ctx, cancel := until(ctx, end)
	defer cancel()
	r.read(ctx, level, lookups)
	if level != rpc.Local {
		return
	}
	var behind []*Lookup
	for _, l := range lookups {
		if l.Err == nil && l.Found.Code == space.CodeNoSpace {
			behind = append(behind, l)
		}
	}
	if len(behind) > 0 {
		r.read(ctx, rpc.Linearizable, behind)
	}
}

// ReadFromReplicas makes r try linearizable reads on the replicas in its process first. read returns
// the lookups that it has not answered. Call it before r is used. It is not a part of RouterConfig,
// which is public.
func ReadFromReplicas(r *Router, read func(context.Context, []*Lookup) []*Lookup) {
	r.readReplicas = read
}

// peek is the fast path of Local reads. It answers lookups directly from the replicas in this
// process, and reports whether it answered them all.
func (r *Router) peek(lookups []*Lookup) bool {
	if r.cfg.Peek == nil || r.closed.Load() {
		return false
	}
	table := r.State().Table
	for _, l := range lookups {
		if int(l.Partition) >= len(table) || !r.holds(table[l.Partition]) || !r.cfg.Peek(table[l.Partition], &l.Get, &l.Found) {
			return false
		}
		l.Err = nil
	}
	return true
}

func (r *Router) read(ctx context.Context, level rpc.Level, lookups []*Lookup) {
	eachGroup(r, lookups, func(l *Lookup) space.PartitionID { return l.Partition }, func(g control.GroupID, of []*Lookup) {
		gets := make([]rpc.Get, len(of))
		for i, l := range of {
			gets[i] = l.Get
		}
		for done := 0; done < len(gets); {
			batch := gets[done:min(len(gets), done+rpc.MaxSubmissions)]
			found, err := Ask(ctx, r, g, level, func(ctx context.Context, svc rpc.Service) ([]rpc.Found, error) {
				return svc.Read(ctx, g, level, batch)
			})
			if err != nil {
				for _, l := range of[done:] {
					l.Err = err
				}
				return
			}
			for i := range found {
				of[done+i].Found, of[done+i].Err = found[i], nil
			}
			done += len(found)
		}
	})
}

// Match returns matching entries from the group of the first partition in q. Partitions of other
// groups need separate calls. It searches the partitions in order until it has found Limit entries
// or searched them all. With q.Sort, the partitions may be of any groups, and all are searched.
func (r *Router) Match(ctx context.Context, level rpc.Level, q rpc.Match) (rpc.Matched, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	table := r.State().Table
	if len(q.Partitions) == 0 || int(q.Partitions[0]) >= len(table) {
		return rpc.Matched{}, fmt.Errorf("%w: no such partitions", rpc.ErrUnavailable)
	}
	if q.Sort != nil {
		return r.matchSorted(ctx, level, q)
	}
	g := table[q.Partitions[0]]
	var all rpc.Matched
	for all.Done < len(q.Partitions) && len(all.Entries) < q.Limit && all.Code == space.OK {
		part := q
		part.Partitions, part.From, part.Limit = q.Partitions[all.Done:], max(all.Next, q.From), q.Limit-len(all.Entries)
		if all.Done > 0 {
			part.From = all.Next
		}
		m, err := Ask(ctx, r, g, level, func(ctx context.Context, svc rpc.Service) (rpc.Matched, error) { return svc.Match(ctx, g, level, part) })
		if err != nil {
			return rpc.Matched{}, err
		}
		if _, whole := rpc.GroupMatchesOf(&m); whole {
			return m, nil
		}
		if level == rpc.Local && m.Code == space.CodeNoSpace {
			level = rpc.Linearizable // as in Read
			continue
		}
		all.Entries = append(all.Entries, m.Entries...)
		if again := len(all.Seqs) - all.Done; again >= 0 && again <= len(m.Seqs) {
			all.Seqs = append(all.Seqs, m.Seqs[again:]...)
		}
		all.Code, all.Done, all.Next = m.Code, all.Done+m.Done, m.Next
	}
	return all, nil
}

// Groups returns the cluster's partitions, indexed by the group that hosts them.
func (r *Router) Groups() [][]space.PartitionID {
	var groups [][]space.PartitionID
	for p, g := range r.State().Table {
		for len(groups) <= int(g) {
			groups = append(groups, nil)
		}
		groups[g] = append(groups[g], space.PartitionID(p))
	}
	return groups
}

// Ask sends a read-only request to a group's leader, and retries until it is answered or ctx ends.
// At level Local it first tries the member in this process, if that has a replica.
func Ask[T any](ctx context.Context, r *Router, g control.GroupID, level rpc.Level, question func(context.Context, rpc.Service) (T, error)) (T, error) {
	var none T
	if g == 0 {
		return none, errNoPartition(0)
	}
	loop := r.newRetryLoop(ctx, g)
	defer loop.end()
	if level == rpc.Local && r.holds(g) {
		if answer, err := question(ctx, r.cfg.Local); err == nil || !rpc.Repeatable(err) {
			return answer, err
		}
	}
	for {
		svc, err := loop.service()
		if err == nil {
			var answer T
			if answer, err = question(loop.attemptCtx, svc); err == nil || !rpc.Repeatable(err) {
				return answer, err
			}
		}
		if !loop.retry(err) {
			return none, unavailable(rpc.WithoutDoubt(loop.reason))
		}
	}
}

// holds reports whether the member in this process holds a replica of a group.
func (r *Router) holds(g control.GroupID) bool {
	if r.cfg.Local == nil {
		return false
	}
	group, ok := r.State().Group(g)
	if !ok {
		return false
	}
	_, ok = group.Replica(r.cfg.Self)
	return ok
}

// Control proposes a command to the control group through any member. It returns once the change is
// visible in the state of the member that answered.
func (r *Router) Control(ctx context.Context, cmd control.Command) (control.Reply, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	if r.closed.Load() {
		return control.Reply{}, rpc.ErrAfterClose
	}
	sent := false
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		svc, err := r.anyMember(ctx)
		if errors.Is(err, rpc.ErrRouterClosed) && !sent {
			return control.Reply{}, err
		}
		if err == nil {
			var reply control.Reply
			// Control commands are idempotent, so an unknown outcome can be retried.
			if reply, err = svc.Control(ctx, cmd); err == nil {
				return reply, errors.Join(reply.Err(), r.caughtUp(ctx, reply.Version))
			}
			if !rpc.Repeatable(err) {
				return control.Reply{}, err
			}
			sent = sent || !errors.Is(err, seal.ErrSealed)
		}
		if errors.Is(err, rpc.ErrRouterClosed) || !r.afterSeal(ctx, err) || !backoff.Pause(ctx, wait) || r.closed.Load() {
			if !sent && errors.Is(err, seal.ErrSealed) {
				return control.Reply{}, err
			}
			return control.Reply{}, rpc.Indeterminate(err)
		}
	}
}

// caughtUp waits until the router's control state has reached a version.
func (r *Router) caughtUp(ctx context.Context, version uint64) error {
	var reason error
	for wait := backoff.Min; r.State().Version < version; wait = backoff.Next(wait) {
		err := r.cfg.Topology.Refresh(ctx)
		if r.State().Version >= version {
			return nil
		}
		if reason = backoff.Reason(ctx, reason, err); errors.Is(err, rpc.ErrRouterClosed) || !backoff.Pause(ctx, wait) {
			return fmt.Errorf("cluster: the change is made but not seen here yet: %w", errors.Join(reason, ctx.Err()))
		}
	}
	return nil
}

// anyMember returns the service of any member, preferring the one in this process.
func (r *Router) anyMember(ctx context.Context) (rpc.Service, error) {
	if r.cfg.Local != nil {
		return r.cfg.Local, nil
	}
	err := fmt.Errorf("%w: no member is known", rpc.ErrUnavailable)
	for _, m := range r.State().Members {
		var svc rpc.Service
		if svc, err = r.member(ctx, m.ID); err == nil {
			return svc, nil
		}
	}
	return nil, err
}

// Browse returns one page of a partition's entries, including archived ones.
func (r *Router) Browse(ctx context.Context, level rpc.Level, q rpc.Browse) (rpc.Browsed, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	table := r.State().Table
	if int(q.Partition) >= len(table) {
		return rpc.Browsed{}, errNoPartition(q.Partition)
	}
	g := table[q.Partition]
	return Ask(ctx, r, g, level, func(ctx context.Context, svc rpc.Service) (rpc.Browsed, error) { return svc.Browse(ctx, g, level, q) })
}

// Explain asks the leaders of all groups concurrently for their query plans, and merges the
// answers. It ignores q.From, and nil q.Partitions means all partitions.
func (r *Router) Explain(ctx context.Context, q rpc.Match) (rpc.Explained, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	partitions := q.Partitions
	if partitions == nil {
		for p := range r.State().Table {
			partitions = append(partitions, space.PartitionID(p))
		}
	}
	var mu sync.Mutex // guards all and err
	var all rpc.Explained
	var err error
	eachGroup(r, partitions, func(p space.PartitionID) space.PartitionID { return p }, func(g control.GroupID, of []space.PartitionID) {
		part := q
		part.Partitions = of
		e, failed := Ask(ctx, r, g, rpc.Linearizable, func(ctx context.Context, svc rpc.Service) (rpc.Explained, error) { return svc.Explain(ctx, g, part) })
		mu.Lock()
		defer mu.Unlock()
		rpc.MergeExplained(&all, e)
		if err == nil {
			err = failed
		}
	})
	if err == nil {
		err = all.Code.Err()
	}
	return all, err
}
