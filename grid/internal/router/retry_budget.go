package router

import (
	"sync"
	"time"
)

const (
	// shedRetryInterval is how often a router may retry a request that a member has shed, and shedRetryBurst how many
	// such retries it saves up. Retrying them all would multiply the load that caused the refusals.
	shedRetryInterval = 50 * time.Millisecond
	shedRetryBurst    = 20
)

// retryBudget is a token bucket for retries. The zero value is full.
type retryBudget struct {
	mu   sync.Mutex
	paid time.Time // when the bucket is full again
}

// take reports whether a retry is allowed, and counts it.
func (b *retryBudget) take() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if b.paid.Before(now) {
		b.paid = now
	}
	if b.paid.Sub(now) >= shedRetryBurst*shedRetryInterval {
		return false
	}
	b.paid = b.paid.Add(shedRetryInterval)
	return true
}
