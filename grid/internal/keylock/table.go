// Package keylock has the advisory locks with which the leader of a group orders the callers that
// contend for a key.
//
// Transactions use optimistic concurrency control, under which a caller can lose every attempt. A
// caller that has lost therefore locks the key before it reads it again, and other writers wait until
// it has committed. The locks decide only who goes next. Every commit still validates its reads, so
// they need no replication: a lock that is lost with its leader, or that expires, costs one retry.
package keylock

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Lease is how long a lock lasts unless it is released, and so how long a dead caller delays others.
const Lease = 900 * time.Millisecond

// Key names an entry.
type Key struct {
	Space space.ID
	Key   string
}

// Mode says what the holder of a lock does with the entry.
type Mode uint8

// The modes. Locks of one mode are compatible with each other, except for Exclusive.
const (
	Read      Mode = iota // it relies on the entry, and does not change it
	Write                 // it changes the entry with one command, without reading it first
	Exclusive             // it reads the entry and then changes it
)

func (m Mode) compatible(other Mode) bool { return m == other && m != Exclusive }

// Table holds a first-in, first-out queue of requests for each key. A request joins the queues of all
// its keys at once, so requests of one table cannot deadlock, and none is overtaken. The zero value is
// ready for use, and all methods are safe for concurrent use.
type Table struct {
	requests atomic.Int32 // at 0, callers skip the mutex

	mu struct {
		sync.Mutex
		queues map[Key][]queueEntry
		owned  map[space.TxnID]*Request
	}
}

// queueEntry is the place of a request in the queue of one key.
type queueEntry struct {
	request *Request
	mode    Mode
	ready   bool // it is compatible with every entry before it
}

// Request is a set of locks that are granted and released together.
type Request struct {
	table   *Table
	owner   space.TxnID
	keys    map[Key]Mode
	granted chan struct{}
	ended   chan struct{}

	// The table's mutex guards the remaining fields.
	missing  int // keys that are not ready
	expiry   *time.Timer
	released bool
}

// Len returns the number of requests that hold locks or wait for them.
func (t *Table) Len() int { return int(t.requests.Load()) }

// Request queues a request, and keeps keys. It does not block. If owner is not zero, the request
// replaces the owner's previous one, and [Table.Release] can find it.
func (t *Table) Request(owner space.TxnID, keys map[Key]Mode) *Request {
	r := &Request{table: t, owner: owner, keys: keys, granted: make(chan struct{}), ended: make(chan struct{}), missing: len(keys)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.queues == nil {
		t.mu.queues, t.mu.owned = map[Key][]queueEntry{}, map[space.TxnID]*Request{}
	}
	if owner != (space.TxnID{}) {
		t.mu.owned[owner].releaseLocked()
		t.mu.owned[owner] = r
	}
	t.requests.Add(1)
	if len(keys) == 0 {
		r.grantLocked()
	}
	for k, mode := range keys {
		t.mu.queues[k] = append(t.mu.queues[k], queueEntry{request: r, mode: mode})
		advance(t.mu.queues[k])
	}
	return r
}

// Renew returns the request of an owner with a new lease, or nil if it has none that is granted. Unlike another
// Request, it lets no waiter go first.
func (t *Table) Renew(owner space.TxnID) *Request {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.mu.owned[owner]
	if r == nil || r.expiry == nil {
		return nil
	}
	r.expiry.Reset(Lease)
	return r
}

// advance marks the compatible entries at the head of a queue as ready.
func advance(queue []queueEntry) {
	for i := range queue {
		e := &queue[i]
		if i > 0 && !e.mode.compatible(queue[0].mode) {
			return
		}
		if !e.ready {
			e.ready = true
			if e.request.missing--; e.request.missing == 0 {
				e.request.grantLocked()
			}
		}
	}
}

// Blocked reports whether owner would have to wait to use a key in a mode, because another request
// holds or awaits it. What owner's own lock covers is never blocked.
func (t *Table) Blocked(owner space.TxnID, id space.ID, key []byte, mode Mode) bool {
	if t.Len() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.mu.owned[owner]
	for _, e := range t.mu.queues[Key{id, string(key)}] {
		switch {
		case e.request != own && !e.mode.compatible(mode):
			return true
		case e.request == own && e.ready && (e.mode == Exclusive || e.mode == mode):
			return false
		}
	}
	return false
}

// Release releases the request of an owner, if there is one.
func (t *Table) Release(owner space.TxnID) {
	if t.Len() > 0 {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.owned[owner].releaseLocked()
	}
}

// Wait blocks until the locks are granted, and reports whether they were. If ctx ends first, it
// releases the request.
func (r *Request) Wait(ctx context.Context) bool {
	select {
	case <-r.granted:
		return true
	case <-r.ended:
	case <-ctx.Done():
		r.Release()
	}
	return false
}

// Ended returns a channel that is closed when the request is released or has expired.
func (r *Request) Ended() <-chan struct{} { return r.ended }

// ReleaseAfter replaces what is left of the lease of a granted request.
func (r *Request) ReleaseAfter(d time.Duration) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	if !r.released {
		r.expiry.Reset(d)
	}
}

// Release gives up the locks, or the wait for them. It may be repeated, and does nothing for nil.
func (r *Request) Release() {
	if r != nil {
		r.table.mu.Lock()
		defer r.table.mu.Unlock()
		r.releaseLocked()
	}
}

func (r *Request) grantLocked() {
	r.expiry = time.AfterFunc(Lease, r.Release)
	close(r.granted)
}

func (r *Request) releaseLocked() {
	if r == nil || r.released {
		return
	}
	t := r.table
	r.released = true
	close(r.ended)
	if r.expiry != nil {
		r.expiry.Stop()
	}
	delete(t.mu.owned, r.owner)
	t.requests.Add(-1)
	for k := range r.keys {
		queue := slices.DeleteFunc(t.mu.queues[k], func(e queueEntry) bool { return e.request == r })
		if t.mu.queues[k] = queue; len(queue) == 0 {
			delete(t.mu.queues, k)
		}
		advance(queue)
	}
}

type ownerKey struct{}

// WithOwner returns a context for the commit of a transaction that holds locks as owner. The
// coordinator uses that as the transaction's ID, by which leaders let its commands pass.
func WithOwner(ctx context.Context, owner space.TxnID) context.Context {
	return context.WithValue(ctx, ownerKey{}, owner)
}

// Owner returns what WithOwner has put into a context, or zero.
func Owner(ctx context.Context) space.TxnID {
	owner, _ := ctx.Value(ownerKey{}).(space.TxnID)
	return owner
}
