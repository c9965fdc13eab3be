package router

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
)

// Aggregate queries all groups concurrently and merges their partial results. Each partition is
// read at a single point in time, but that point differs between partitions. The error may be a
// *space.Error that names the limit of package aggregate that was exceeded.
func (r *Router) Aggregate(ctx context.Context, level rpc.Level, q rpc.Aggregate) (*aggregate.Partial, error) {
	total, err := r.aggregate(ctx, level, q)
	if q.Whole && errors.Is(err, space.ErrArchived) {
		q.Archive, q.Whole = true, false
		return r.aggregate(ctx, level, q)
	}
	return total, err
}

func (r *Router) aggregate(ctx context.Context, level rpc.Level, q rpc.Aggregate) (*aggregate.Partial, error) {
	each := r.aggregateGroup
	if q.Archive && !rpc.CountsAll(&q) {
		each = r.aggregateArchive // each page has its own timeout
	} else {
		var cancel context.CancelFunc
		ctx, cancel = Bounded(ctx)
		defer cancel()
	}
	total, err := aggregate.New(q.Spec)
	if err != nil {
		return nil, err
	}
	partitions := q.Partitions
	if partitions == nil {
		for p := range r.State().Table {
			partitions = append(partitions, space.PartitionID(p))
		}
	}
	var mu sync.Mutex // guards total and err
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	eachGroup(r, partitions, func(p space.PartitionID) space.PartitionID { return p }, func(g control.GroupID, of []space.PartitionID) {
		failed := each(ctx, g, level, q, of, func(part *aggregate.Partial) error {
			mu.Lock()
			defer mu.Unlock()
			return total.Merge(part)
		})
		if failed == nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			err = failed
			fail() // cancel the other groups
		}
	})
	if err != nil {
		return nil, err
	}
	return total, nil
}

// aggregateGroup queries one group until all the given partitions have been aggregated.
func (r *Router) aggregateGroup(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Aggregate, of []space.PartitionID, merge func(*aggregate.Partial) error) error {
	for len(of) > 0 {
		q.Partitions = of
		a, err := Ask(ctx, r, g, level, func(ctx context.Context, svc rpc.Service) (rpc.Aggregated, error) {
			return svc.Aggregate(ctx, g, level, q)
		})
		if err == nil && level == rpc.Local && a.Code == space.CodeNoSpace {
			level = rpc.Linearizable // as in Read
			continue
		}
		if err == nil {
			err = a.Code.Err()
		}
		if err != nil {
			return err
		}
		if a.Done < 1 || a.Done > len(of) {
			return fmt.Errorf("cluster: a member answered for %d of %d partitions", a.Done, len(of))
		}
		part, err := aggregate.DecodePartial(q.Spec, a.Partial)
		if err != nil {
			return err
		}
		if err := merge(part); err != nil {
			return err
		}
		of = of[a.Done:]
	}
	return nil
}

// aggregateArchive aggregates partitions of one group, including archived entries. The members
// aggregate the entries one page at a time.
func (r *Router) aggregateArchive(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Aggregate, of []space.PartitionID, merge func(*aggregate.Partial) error) error {
	for _, id := range of {
		page := rpc.Browse{Space: q.Space, Partition: id, Template: q.Template, Predicate: q.Predicate, Limit: rpc.MaxMatched, Spec: q.Spec}
		for more := true; more; more = len(page.Behind) > 0 {
			b, err := r.Browse(ctx, level, page)
			if err == nil {
				err = b.Code.Err()
			}
			if err != nil {
				return err
			}
			if b.InMemory {
				if err := r.aggregateGroup(ctx, g, level, q, []space.PartitionID{id}, merge); err != nil {
					return err
				}
				break
			}
			part, err := aggregate.DecodePartial(q.Spec, b.Partial)
			if err != nil {
				return err
			}
			if err := merge(part); err != nil {
				return err
			}
			page.Behind, page.Since = b.Next, b.Since
		}
	}
	return nil
}
