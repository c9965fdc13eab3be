package fdlimit

import (
	"container/list"
	"sync"
)

// Quota bounds the connections of one kind that hold reserved descriptors. Its methods may be
// called concurrently, and each returned release may be called more than once.
type Quota struct {
	size int

	mu      sync.Mutex
	holders list.List // of func(), which evicts the holder; the oldest first
}

// NewQuota returns a quota with room for size connections.
func NewQuota(size int) *Quota { return &Quota{size: size} }

// TryAcquire takes a slot, unless none is free.
func (q *Quota) TryAcquire() (release func(), ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.holders.Len() >= q.size {
		return nil, false
	}
	return q.add(func() {}), true
}

// Acquire takes a slot. If none is free it evicts the oldest holder and waits for that, so
// that idle connections cannot keep new ones out. evict must close the caller's connection.
func (q *Quota) Acquire(evict func()) (release func()) {
	evictOldest := func() {}
	q.mu.Lock()
	if q.holders.Len() >= q.size {
		evictOldest = q.holders.Remove(q.holders.Front()).(func())
	}
	release = q.add(evict)
	q.mu.Unlock()
	evictOldest()
	return release
}

// add appends a holder. The caller holds mu.
func (q *Quota) add(evict func()) (release func()) {
	slot := q.holders.PushBack(evict)
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.holders.Remove(slot)
	}
}
