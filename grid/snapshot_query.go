package grid

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/snapshot"
)

var errConsistentLocal = &space.Error{Code: space.CodeInvalid, Detail: "a consistent read is never local", Hint: "choose one of the two"}

// querySnapshot is query with QueryOptions.Consistent.
func (g *Grid) querySnapshot(ctx context.Context, def *space.Definition, q snapshot.Query, o QueryOptions, yield func(Entry, error) bool) {
	if o.Local {
		yield(Entry{}, errConsistentLocal)
		return
	}
	q.Space, q.Limit, q.Archive = def.ID, max(o.Limit, 0), o.Archive || g.complete(def.ID)
	err := g.withSnapshot(ctx, []space.ID{def.ID}, func(s *gridSnapshot) error {
		begun := false
		for page, err := range s.held.Scan(ctx, q, g.partitionsFor(def, &q)...) {
			if err != nil && !begun {
				return err
			}
			if err != nil { // entries cannot be taken back, so there is no retry
				yield(Entry{}, err)
			}
			for i := range page {
				if begun = true; !yield(entryOf(page[i]), nil) {
					return nil
				}
			}
		}
		return nil
	})
	if err != nil {
		yield(Entry{}, err)
	}
}

// aggregateTotal runs an aggregate on a snapshot if it asks for one. Otherwise it is optimistic: it reads
// the partitions independently, and falls back to a snapshot only if a transaction across partitions
// was under way. A grid without such transactions therefore never pauses for an aggregate.
func (g *Grid) aggregateTotal(ctx context.Context, q *aggregateQuery, a cluster.Aggregate, countsAll bool) (total *aggregate.Partial, err error) {
	if !q.consistent {
		if q.level == cluster.Local || countsAll || a.Archive || !g.snapshots.Supported() {
			return g.router.Aggregate(ctx, q.level, a)
		}
		if !g.snapshots.Busy() {
			began, whole := time.Now(), false
			if total, err = g.router.Aggregate(ctx, q.level, a); err == nil {
				whole, err = g.snapshots.Undisturbed(ctx, began)
			}
			if whole || err != nil {
				return total, err
			}
		}
	}
	scan := snapshot.Query{Space: a.Space, Template: a.Template, Predicate: a.Predicate, Archive: a.Archive || a.Whole}
	err = g.withSnapshot(ctx, []space.ID{a.Space}, func(s *gridSnapshot) error {
		total, err = s.held.Aggregate(ctx, scan, a.Spec)
		return err
	})
	return total, err
}
