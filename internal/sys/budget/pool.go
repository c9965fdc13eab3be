package budget

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// ErrExhausted is returned when a pool has no room for a request.
var ErrExhausted = errors.New("budget: the pool is exhausted")

// Pool bounds the memory that concurrent requests take together, when none knows in advance how much it needs.
//
// Requests that each hold a part and wait for more would deadlock. So one of them at a time may overdraw the pool, up
// to its own limit. It never waits again, and its end lets the others go on. The total is at most the size of the
// pool and one request. All methods may be called concurrently.
type Pool struct {
	overdraft chan struct{} // a one-slot semaphore
	strict    atomic.Bool
	released  wake.Notifier

	mu   sync.Mutex
	free int64
}

// NewPool returns a pool of so many bytes.
func NewPool(bytes int64) *Pool { return &Pool{free: bytes, overdraft: make(chan struct{}, 1)} }

// SetStrict says whether the process is too short of memory for an overdraft.
func (p *Pool) SetStrict(strict bool) { p.strict.Store(strict) }

// Reservation is what one request holds of a pool. It is not safe for concurrent use.
type Reservation struct {
	pool      *Pool
	bytes     int64
	overdraws bool
}

// Reserve returns an empty reservation. Call Release after use.
func (p *Pool) Reserve() Reservation { return Reservation{pool: p} }

// TryGrow adds bytes to the reservation if that needs no wait, and reports whether it did.
func (r *Reservation) TryGrow(bytes int64) bool {
	if r.overdraws || r.take(bytes) {
		return true
	}
	if !r.pool.strict.Load() {
		select {
		case r.pool.overdraft <- struct{}{}:
			r.overdraws = true
		default:
		}
	}
	return r.overdraws
}

// Grow adds bytes to the reservation, and blocks until there is room. It fails with ErrExhausted when ctx ends, and at
// once if a strict pool has no room.
func (r *Reservation) Grow(ctx context.Context, bytes int64) error {
	for {
		released := r.pool.released.Changed()
		switch {
		case r.TryGrow(bytes):
			return nil
		case r.pool.strict.Load():
			return ErrExhausted
		}
		select {
		case r.pool.overdraft <- struct{}{}:
			r.overdraws = true
		case <-released:
		case <-ctx.Done():
			return ErrExhausted
		}
	}
}

func (r *Reservation) take(bytes int64) bool {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	if r.pool.free < bytes {
		return false
	}
	r.pool.free, r.bytes = r.pool.free-bytes, r.bytes+bytes
	return true
}

// Release gives everything back.
func (r *Reservation) Release() {
	if r.overdraws {
		<-r.pool.overdraft
	}
	if r.bytes > 0 {
		r.pool.mu.Lock()
		r.pool.free += r.bytes
		r.pool.mu.Unlock()
		r.pool.released.Notify()
	}
	r.bytes, r.overdraws = 0, false
}
