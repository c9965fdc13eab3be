package handle

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// AggregateQuery is an aggregate with its options.
type AggregateQuery struct {
	Spec       aggregate.Spec
	Level      rpc.Level
	Archive    bool
	Consistent bool
}

// Aggregate computes an aggregate over the entries that match an encoded filter.
func (h *Handle) Aggregate(ctx context.Context, def *space.Definition, template, condition []byte, q *AggregateQuery) (*aggregate.Result, error) {
	h.WarnOfNumericText(ctx, def.ID, condition, declared.RankedPaths(&q.Spec)...)
	h.WarnOfTimeText(ctx, def.ID, template, condition)
	countsAll := q.Spec.CountsOnly() && len(template) == 0 && len(condition) == 0
	memoryOnly := !q.Archive && !countsAll && !h.complete(def.ID)
	total, err := h.aggregateTotal(ctx, q, rpc.Aggregate{
		Space: def.ID, Template: template, Predicate: condition, Spec: &q.Spec,
		Archive: q.Archive, Whole: !q.Archive && !memoryOnly,
	}, countsAll)
	if err != nil {
		return nil, err
	}
	result, err := total.Result()
	if err != nil {
		return nil, err
	}
	result.MemoryOnly = memoryOnly || def.Source.OnMiss
	return result, nil
}

// aggregateTotal runs an aggregate on a snapshot if it asks for one. Otherwise it is optimistic: it reads
// the partitions independently, and falls back to a snapshot only if a transaction across partitions
// was under way. A grid without such transactions therefore never pauses for an aggregate.
func (h *Handle) aggregateTotal(ctx context.Context, q *AggregateQuery, a rpc.Aggregate, countsAll bool) (total *aggregate.Partial, err error) {
	if !q.Consistent {
		if q.Level == rpc.Local || countsAll || a.Archive || !h.Snapshots.Supported() {
			return h.Router.Aggregate(ctx, q.Level, a)
		}
		if !h.Snapshots.Busy() {
			began, whole := time.Now(), false
			if total, err = h.Router.Aggregate(ctx, q.Level, a); err == nil {
				whole, err = h.Snapshots.Undisturbed(ctx, began)
			}
			if whole || err != nil {
				return total, err
			}
		}
	}
	scan := snapshot.Query{Space: a.Space, Template: a.Template, Predicate: a.Predicate, Archive: a.Archive || a.Whole}
	err = h.WithSnapshot(ctx, []space.ID{a.Space}, func(s *GridSnapshot) error {
		total, err = s.Held.Aggregate(ctx, scan, a.Spec)
		return err
	})
	return total, err
}
