package overview

import (
	"context"
	"sync/atomic"
	"time"
)

// rationBurst is how many values are made in a row after a quiet time: somebody who changes
// something and looks at once sees the change.
const rationBurst = 4

// Rationed is a value that costs something to make. It is made anew for whoever asks as long as
// that happens seldom; those who ask more often, or at the same time, share one.
type Rationed[T any] struct {
	turn  chan struct{} // one slot; who has filled it owns value and paid
	made  atomic.Uint64
	value T
	paid  time.Time // until when the values that were made use the ration up
}

// NewRationed returns a Rationed that has made nothing yet.
func NewRationed[T any]() *Rationed[T] { return &Rationed[T]{turn: make(chan struct{}, 1)} }

// RationedValue returns a value that is no older than every, and calls produce once in that time on
// average, never concurrently. It fails if ctx ends while it waits for another caller's produce.
// Callers share the value and must not change it.
//
// As a method it would be compiled again in every package that reaches a [Monitor].
func RationedValue[T any](ctx context.Context, r *Rationed[T], every time.Duration, produce func() T) (value T, err error) {
	before := r.made.Load()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	now := time.Now()
	if owed := max(0, r.paid.Sub(now)); r.made.Load() == before && owed <= (rationBurst-1)*every {
		r.value, r.paid = produce(), now.Add(owed+every)
		r.made.Add(1)
	}
	return r.value, nil
}
