package room

import (
	"sync"
	"time"
)

// maxClients is how many clients a limiter remembers at least. It never holds more than twice as many.
const maxClients = 1 << 17

// limiter is a token bucket for each client, as the generic cell rate algorithm, which needs one time for each. It keeps
// two generations, so that its memory is bounded and a client that goes on asking is never forgotten.
type limiter[Client comparable] struct {
	interval time.Duration // between two requests
	burst    time.Duration

	mu           sync.Mutex
	epoch        time.Time
	young, older map[Client]time.Duration // when each bucket is full again, from epoch
}

// newLimiter allows count requests in each period, and that many at once.
func newLimiter[Client comparable](count int64, period time.Duration) *limiter[Client] {
	interval := period / time.Duration(count)
	return &limiter[Client]{interval: interval, burst: period - interval, epoch: time.Now(), young: map[Client]time.Duration{}}
}

// take uses a token and returns 0, or else returns the time until there is one.
func (l *limiter[Client]) take(c Client) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Since(l.epoch)
	full := max(l.young[c], l.older[c], now)
	wait := max(full-now-l.burst, 0)
	if wait == 0 {
		full += l.interval
	}
	if len(l.young) >= maxClients {
		l.older, l.young = l.young, map[Client]time.Duration{}
	}
	l.young[c] = full
	return wait
}

// refund returns the token of a request that has failed.
func (l *limiter[Client]) refund(c Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if full, known := l.young[c]; known {
		l.young[c] = full - l.interval
	}
}
