package postgres

import (
	"context"
	"time"
)

// sharedPoll lets the callers of a query share its result, as single flight with a cache. One query runs at a time.
type sharedPoll[T any] struct {
	turn  chan struct{} // capacity 1; its holder owns the rest
	began time.Time     // of the last query
	last  T
	err   error
}

func newSharedPoll[T any]() *sharedPoll[T] { return &sharedPoll[T]{turn: make(chan struct{}, 1)} }

// get returns the result of a query that has begun at most maxAge before the call. Errors are shared too, unless the
// context of their caller has ended.
func (p *sharedPoll[T]) get(ctx context.Context, maxAge time.Duration, query func(context.Context) (T, error)) (result T, err error) {
	oldest := time.Now().Add(-maxAge)
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return result, ctx.Err()
	}
	defer func() { <-p.turn }()
	if p.began.After(oldest) {
		return p.last, p.err
	}
	began := time.Now()
	if result, err = query(ctx); ctx.Err() == nil {
		p.began, p.last, p.err = began, result, err
	}
	return result, err
}
