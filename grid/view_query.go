package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Reads from a view bypass the router, and with it the guard of a secured grid. So they check the
// user's rights here.

// mayReadAll checks that the user of ctx, if there is one, may read a whole space.
func (g *Grid) mayReadAll(ctx context.Context, name string) error {
	if g.gate == nil {
		return nil
	}
	return access.From(ctx).Check(access.Need{Right: access.Read, Name: name})
}

// localView returns the view that serves the handle's reads of a space, or nil if they go to the
// partitions. An eventual space is always read from its view, and a replicated one if stale is set.
func (g *Grid) localView(id space.ID, stale bool) *view.View {
	t := g.views.Table()
	if v := t.Shared(id); v != nil && (stale && v.Loaded() || t.Eventual(id) != nil) {
		return v
	}
	return nil
}

// queryView is query for a view. A user gets the entries whose keys they may read.
func (g *Grid) queryView(ctx context.Context, v *view.View, template, condition []byte, limit int, yield func(Entry, error) bool) {
	var who *access.Who
	if g.gate != nil {
		who = access.From(ctx)
	}
	filter, err := space.NewFilter(template, condition)
	if err == nil {
		err = who.Check(access.Need{Right: access.Read, Name: v.Name(), Some: true})
	}
	perPartition, more := limit, true
	if who.May(access.Need{Right: access.Read, Name: v.Name()}) == nil {
		who = nil
	} else {
		perPartition = 0
	}
	if err == nil {
		err = v.Match(ctx, &filter, perPartition, view.Consistency{}, func(e *space.Entry) bool {
			if who.May(access.Need{Right: access.Read, Name: v.Name(), Key: e.Key}) == nil {
				limit--
				more = yield(entryOf(*e), nil) && limit != 0
			}
			return more
		})
	}
	if err != nil && more {
		yield(Entry{}, err)
	}
}

// aggregateView computes an aggregate over a view.
func aggregateView(ctx context.Context, v *view.View, f *space.Filter, spec *aggregate.Spec, c view.Consistency) (*AggregateResult, error) {
	total, err := aggregate.New(spec)
	if err != nil {
		return nil, err
	}
	var unfit error
	if spec.CountsOnly() && f.All() {
		var n int
		n, err = v.Count(ctx, c)
		total.AddCount(n)
	} else {
		err = v.Match(ctx, f, 0, c, func(e *space.Entry) bool {
			fields := e.Value
			if e.Kind != space.KindFields {
				fields = nil
			}
			unfit = total.Add(e.Key, fields)
			return unfit == nil
		})
	}
	switch {
	case err != nil:
		return nil, viewError(err)
	case unfit != nil:
		return nil, unfit
	}
	return total.Result()
}
