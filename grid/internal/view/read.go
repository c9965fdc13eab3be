package view

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Consistency says how current a read must be. The zero value reads whatever the view has.
type Consistency struct {
	// MaxAge fails the read with a *StaleError if the view is older. 0 accepts any age.
	MaxAge time.Duration
	// OwnWrites waits for the writes that [View.Expect] and its variants have announced.
	OwnWrites bool
}

// StaleError is returned for a read from a view that is older than the reader accepts.
type StaleError struct {
	Space       string
	Age, MaxAge time.Duration
}

func (e *StaleError) Error() string {
	if e.Age == math.MaxInt64 {
		return fmt.Sprintf("the view of space %q has not been confirmed as current", e.Space)
	}
	return fmt.Sprintf("the view of space %q may lack the writes of the last %v, and %v are allowed", e.Space, e.Age.Round(time.Millisecond), e.MaxAge)
}

// begin makes sure that a read may go ahead, and returns the time on the process clock.
func (v *View) begin(ctx context.Context, c Consistency) (time.Duration, error) {
	if admit := v.set.cfg.Admit; admit != nil {
		if err := admit(ctx); err != nil {
			return 0, err
		}
	}
	if err := v.ready(ctx); err != nil {
		return 0, err
	}
	if v.load.pending() {
		if err := v.checkReaderLoad(ctx); err != nil {
			return 0, err
		}
	}
	now := v.set.clock.elapsed()
	if age := v.fresh.age(now); c.MaxAge > 0 && age > c.MaxAge && v.ctx.Err() == nil {
		return 0, &StaleError{v.def.Name, age, c.MaxAge}
	}
	return now, v.Err()
}

// Get returns the entry under a key. It blocks only while the view loads, waits for an own write, or is not admitted.
// The entry's slices must not be modified.
func (v *View) Get(ctx context.Context, key []byte, c Consistency) (e space.Entry, ok bool, err error) {
	now, err := v.begin(ctx, c)
	if err != nil {
		return e, false, err
	}
	slot := space.Slot(key)
	p := &v.parts[space.PartitionOfSlot(slot, len(v.parts))]
	if v.def.Together {
		p = &v.parts[v.def.PartitionOf(key, len(v.parts))]
	}
	if c.OwnWrites && v.behind(p) {
		if err := v.awaitOwn(ctx, p, v.own.wantFor(p, slot)); err != nil {
			return e, false, err
		}
	}
	p.mu.RLock()
	if p.overlay.Has(key) {
		p.mu.RUnlock()
		p.mu.Lock() // the overlay merges lazily
		defer p.mu.Unlock()
	} else {
		defer p.mu.RUnlock()
	}
	if p.mirror == nil {
		return e, false, v.Err()
	}
	e, ok = v.lookup(p, key, now)
	return e, ok, nil
}

// lookup returns the visible entry under a key. The caller holds p.mu, exclusively if the key has
// pending writes.
func (v *View) lookup(p *partition, key []byte, now time.Duration) (space.Entry, bool) {
	e, ok := p.overlay.Get(&v.def, p.mirror, key, v.stampOffset(p))
	if !ok || p.expired(&e, now) {
		return space.Entry{}, false
	}
	return e, true
}

// stampOffset returns the partition's clock minus the clock of the stamps.
func (v *View) stampOffset(p *partition) time.Duration {
	return time.Duration(p.clock.Load() - v.set.clock.zero.Load())
}

func (p *partition) now(elapsed time.Duration) space.Time {
	return space.Time(p.clock.Load()).Add(elapsed)
}

func (p *partition) expired(e *space.Entry, now time.Duration) bool {
	return e.Deadline != space.Never && e.Deadline <= p.now(now)
}

// Clock estimates the time on a partition's clock, to which the deadlines of entries refer.
func (v *View) Clock(id space.PartitionID) space.Time { return v.parts[id].now(v.set.clock.elapsed()) }

// Match calls fn for the entries that match a filter, until it returns false. It reads each partition
// at one moment, and holds no lock while fn runs. If limit is above 0, it takes at most that many
// entries from each partition.
func (v *View) Match(ctx context.Context, f *space.Filter, limit int, c Consistency, fn func(*space.Entry) bool) error {
	var found []space.Entry
	return v.eachPartition(ctx, c, func(p *partition, now time.Duration) {
		found = v.match(found[:0], p, f, limit, now)
	}, func() bool {
		for i := range found {
			if !fn(&found[i]) {
				return false
			}
		}
		return true
	})
}

// match appends the committed entries of a partition in their order, and then those with pending
// writes, which no index covers.
func (v *View) match(dst []space.Entry, p *partition, f *space.Filter, limit int, now time.Duration) []space.Entry {
	p.mirror.Match(f, func(e space.Entry) bool {
		if !p.expired(&e, now) && !p.overlay.Has(e.Key) {
			dst = append(dst, e)
		}
		return limit <= 0 || len(dst) < limit
	})
	for key := range p.overlay.Keys() {
		if limit > 0 && len(dst) >= limit {
			break
		}
		if e, ok := v.lookup(p, []byte(key), now); ok && f.Matches(e.Kind, e.Value) {
			dst = append(dst, e)
		}
	}
	return dst
}

// Rank adds to a ranking the entries that match a filter and whose keys allowed accepts.
func (v *View) Rank(ctx context.Context, r *space.Ranking, f *space.Filter, c Consistency, allowed func(key []byte) bool) error {
	return v.eachPartition(ctx, c, func(p *partition, now time.Duration) {
		p.mirror.Rank(r, f, func(e space.Entry) bool { return !p.expired(&e, now) && !p.overlay.Has(e.Key) && allowed(e.Key) })
		for key := range p.overlay.Keys() {
			if e, ok := v.lookup(p, []byte(key), now); ok && f.Matches(e.Kind, e.Value) && allowed(e.Key) {
				r.Add(e)
			}
		}
	}, func() bool { return true })
}

// Count returns the number of entries, without reading the committed ones.
func (v *View) Count(ctx context.Context, c Consistency) (n int, err error) {
	err = v.eachPartition(ctx, c, func(p *partition, now time.Duration) {
		n += p.mirror.Count(p.now(now))
		for key := range p.overlay.Keys() {
			if e, ok := p.mirror.Get([]byte(key)); ok && !p.expired(&e, now) {
				n--
			}
			if _, ok := v.lookup(p, []byte(key), now); ok {
				n++
			}
		}
	}, func() bool { return true })
	return n, err
}

// eachPartition calls read for each partition with its lock held, and then goOn without it.
func (v *View) eachPartition(ctx context.Context, c Consistency, read func(*partition, time.Duration), goOn func() bool) error {
	for i := range v.parts {
		p := &v.parts[i]
		now, err := v.begin(ctx, c)
		if err == nil && c.OwnWrites && v.behind(p) {
			err = v.awaitOwn(ctx, p, p.want.any.Load())
		}
		if err == nil && ctx.Err() != nil {
			err = v.errWaited(ctx, "was not read to its end")
		}
		if err != nil {
			return err
		}
		lock := p.mu.RLocker()
		if v.eventual != nil {
			lock = &p.mu // the overlay merges lazily
		}
		lock.Lock()
		open := p.mirror != nil
		if open {
			read(p, now)
		}
		lock.Unlock()
		if !open {
			return v.Err()
		}
		if !goOn() {
			break
		}
	}
	return nil
}
