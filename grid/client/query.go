package client

import (
	"context"
	"iter"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
)

// Query yields the values that match a filter, which it fetches in pages. An entry that exists throughout
// the query is yielded exactly once. An error ends the iteration.
func (s *Space[T]) Query(ctx context.Context, f Filter) iter.Seq2[T, error] {
	return s.QueryWith(ctx, f, QueryOptions{})
}

// QueryWith is Query with options.
func (s *Space[T]) QueryWith(ctx context.Context, f Filter, o QueryOptions) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		s.core.query(ctx, f, o, func(e Entry, err error) bool {
			var v T
			if err == nil {
				err = s.core.codec.DecodeEntry(e, &v)
			}
			return yield(v, err) && err == nil
		})
	}
}

func (s *spaceCore) query(ctx context.Context, f Filter, o QueryOptions, yield func(Entry, error) bool) {
	o.OrderBy = s.codec.StoredOrder(o.OrderBy)
	template, condition, err := typed.FilterFor(&s.typed, s.codec.BindSorted(s.g.current(s.def.ID), f, o.OrderBy))
	if err != nil {
		yield(Entry{}, err)
		return
	}
	s.g.handle.Query(ctx, &s.typed, template, condition, o, yield)
}

// QueryPage returns one page of the values that match a filter, in the order of the option OrderBy. Pass
// the page's Next as the option After to get the following one. A page has up to Limit entries (default 100).
func (s *Space[T]) QueryPage(ctx context.Context, f Filter, o QueryOptions) (Page[T], error) {
	page, err := s.core.queryPage(ctx, f, o)
	return typed.DecodePage[T](&s.core.codec, page, err)
}

func (s *spaceCore) queryPage(ctx context.Context, f Filter, o QueryOptions) (Page[Entry], error) {
	o.OrderBy = s.codec.StoredOrder(o.OrderBy)
	template, condition, err := typed.FilterFor(&s.typed, s.codec.BindSorted(s.g.current(s.def.ID), f, o.OrderBy))
	if err != nil {
		return Page[Entry]{}, err
	}
	return s.g.handle.QueryPage(ctx, &s.typed, template, condition, o, nil)
}

// Count returns the number of entries that match a filter, archived ones included. A nil filter counts
// all entries without scanning them.
func (s *Space[T]) Count(ctx context.Context, f Filter) (int64, error) {
	return s.core.count(ctx, f)
}

func (s *spaceCore) count(ctx context.Context, f Filter) (int64, error) {
	template, condition, err := typed.FilterFor(&s.typed, s.codec.Bind(s.g.current(s.def.ID), f))
	if err == nil {
		err = s.g.handle.NeedLevelFor(ctx, condition)
	}
	if err != nil {
		return 0, err
	}
	r, err := s.g.handle.Aggregate(ctx, &s.typed, template, condition, &handle.AggregateQuery{
		Spec: aggregate.Spec{Columns: []aggregate.Column{aggregate.Count()}}, Archive: s.g.handle.MemoryLimited(s.def.ID),
	})
	if err != nil {
		return 0, err
	}
	return r.Rows[0].Values[0].(int64), nil
}
