package snapshot

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// Lease is how long a ticket outlives its last renewal, and so its client.
	Lease = 10 * time.Second
	// MaxAge limits the life of a snapshot, however often it is renewed.
	MaxAge = 6 * time.Hour
	// MaxOpen limits the cuts that one member keeps.
	MaxOpen = 1024
	// SpareBytes is how much memory the snapshots of a member may pin beyond the size of the largest
	// one. A single snapshot of entries in memory therefore always fits. At the limit the newest are
	// dropped, so that short readers cannot starve a backup.
	SpareBytes = 256 << 20
	// sweepEvery is the interval at which these limits are enforced while a snapshot is open.
	sweepEvery = time.Second
)

// Capture is one partition of a cut.
type Capture interface {
	// Bytes returns the memory that it pins, and its size at the cut.
	Bytes() (pinned, size int64)
	Release()
}

// Registry holds the captures of one member. The zero value is ready, and all methods may be called
// concurrently. It has a timer only while it is not empty.
type Registry[C Capture] struct {
	mu      sync.Mutex
	cuts    []*Cut[C] // oldest first
	tickets map[uint64]*ticket[C]
	timer   *time.Timer
}

// Cut is a member's part of a snapshot.
type Cut[C Capture] struct {
	Spaces []space.ID // empty: all

	id       uint64
	made     time.Time
	captures map[space.PartitionID]C // copied on write
	tickets  int
	dropped  string // why; its tickets stay for their lease, to report that
}

type ticket[C Capture] struct {
	cut     *Cut[C]
	expires time.Time
}

// Add registers the captures of one group for an OpResume. It fails at the limit of open snapshots,
// and the captures then remain the caller's.
func (r *Registry[C]) Add(q *Request, spaces []space.ID, captures map[space.PartitionID]C) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.cuts, func(c *Cut[C]) bool { return c.id == q.Cut }); i >= 0 {
		all := maps.Clone(r.cuts[i].captures)
		maps.Copy(all, captures)
		r.cuts[i].captures = all
		return nil
	}
	if len(r.cuts) >= MaxOpen {
		return errTooMany
	}
	if r.timer == nil {
		r.tickets, r.timer = map[uint64]*ticket[C]{}, time.AfterFunc(sweepEvery, r.sweep)
	}
	c := &Cut[C]{Spaces: spaces, id: q.Cut, made: time.Now(), captures: captures, tickets: len(q.Tickets)}
	r.cuts = append(r.cuts, c)
	for _, id := range q.Tickets {
		r.tickets[id] = &ticket[C]{cut: c, expires: c.made.Add(Lease)}
	}
	return nil
}

// Renew extends a ticket's lease, and returns its cut and the captures. lost says why there are none.
// Call it again after a read, which is valid only if the cut has not been dropped meanwhile.
func (r *Registry[C]) Renew(id uint64) (cut *Cut[C], captures map[space.PartitionID]C, lost string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.tickets[id]
	if t == nil {
		return nil, nil, "a member has restarted, or has not heard from the reader for " + Lease.String()
	}
	t.expires = time.Now().Add(Lease)
	return t.cut, t.cut.captures, t.cut.dropped
}

// Release ends tickets. A cut is dropped with its last ticket.
func (r *Registry[C]) Release(tickets ...uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range tickets {
		r.releaseLocked(id)
	}
}

func (r *Registry[C]) releaseLocked(id uint64) {
	t := r.tickets[id]
	if t == nil {
		return
	}
	delete(r.tickets, id)
	if t.cut.tickets--; t.cut.tickets == 0 {
		r.dropLocked(t.cut, "it was released")
	}
	if len(r.tickets) == 0 {
		r.timer.Stop()
		r.timer = nil
	}
}

// Abort drops a cut that was not completed.
func (r *Registry[C]) Abort(cut uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, t := range r.tickets {
		if t.cut.id == cut {
			r.releaseLocked(id)
		}
	}
}

func (r *Registry[C]) dropLocked(c *Cut[C], why string) {
	for _, capture := range c.captures {
		capture.Release()
	}
	c.captures, c.dropped = nil, why
	r.cuts = slices.DeleteFunc(r.cuts, func(other *Cut[C]) bool { return other == c })
}

// sweep enforces the lease, the age and the memory limit.
func (r *Registry[C]) sweep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for id, t := range r.tickets {
		if now.After(t.expires) {
			r.releaseLocked(id)
		}
	}
	var total, largest int64
	for _, c := range slices.Clone(r.cuts) {
		var pinned, size int64
		for _, capture := range c.captures {
			p, s := capture.Bytes()
			pinned, size = pinned+p, size+s
		}
		switch {
		case now.Sub(c.made) > MaxAge:
			r.dropLocked(c, "it is older than "+MaxAge.String())
		case total+pinned > max(largest, size)+SpareBytes:
			r.dropLocked(c, "open snapshots have reached their memory limit on a member")
		default:
			total, largest = total+pinned, max(largest, size)
		}
	}
	if r.timer != nil {
		r.timer.Reset(sweepEvery)
	}
}
