package snapshot

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
)

const (
	// aggregateWorkers is the number of partitions that one member aggregates at a time for one query.
	aggregateWorkers = 4
	// busyFor is how long a client assumes that transactions are still running after it has met one.
	busyFor = time.Second
	// describeAtOnce limits the partitions of one OpDescribe that asks for definitions.
	describeAtOnce = 8
)

// Client takes snapshots. It is safe for concurrent use.
type Client struct {
	Cluster Cluster
	// Unavailable is the sentinel that the errors of lost snapshots also match.
	Unavailable error

	disturbed atomic.Pointer[time.Time] // when Undisturbed last returned false
}

// lostError is ErrLost with a reason.
type lostError struct {
	reason      string
	unavailable error
}

func (e *lostError) Error() string {
	return fmt.Sprintf("%v: %s (nothing was changed; read again)", ErrLost, e.reason)
}

func (e *lostError) Unwrap() []error { return []error{ErrLost, e.unavailable} }

// Supported reports whether the grid's level allows snapshots.
func (c *Client) Supported() bool { return c.Cluster.Level() >= space.LevelSnapshots }

// Take takes a snapshot of some spaces, or of all if there are none. The snapshot includes every write
// that was acknowledged before the call. Take blocks while a group has no leader, until ctx ends or for
// 10 seconds if it has no deadline. Release the snapshot after use.
func (c *Client) Take(ctx context.Context, spaces ...space.ID) (*Snapshot, error) {
	if !c.Supported() {
		return nil, ErrLevel
	}
	r, err := c.Cluster.AskLeader(ctx, &Request{Op: OpTake, Group: 1, Spaces: spaces})
	switch {
	case err != nil:
		return nil, err
	case r.Lost != "":
		return nil, fmt.Errorf("%w: %s", c.Unavailable, r.Lost)
	}
	s := &Snapshot{c: c, ctx: context.WithoutCancel(ctx), ticket: r.Ticket, holders: r.Holders}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewal = time.AfterFunc(Lease/4, s.renew)
	return s, nil
}

// Undisturbed reports whether no transaction across partitions was under way at any time from began
// until the call. Reads in between have then seen no part of one. It asks all leaders.
func (c *Client) Undisturbed(ctx context.Context, began time.Time) (bool, error) {
	_, replies, err := probe(ctx, c.Cluster)
	if err != nil {
		return false, err
	}
	took, quiet := time.Since(began), true
	var probed []Holder
	for _, r := range replies {
		quiet, probed = quiet && Undisturbed(r.Quiet, took), addHolder(probed, r.Member, r.Partitions)
	}
	if !quiet || checkCover(probed, len(c.Cluster.Table())) != nil {
		c.disturbed.Store(new(time.Now()))
		return false, nil //nolint:nilerr // the caller takes a snapshot instead
	}
	return true, nil
}

// Busy reports whether Undisturbed has recently returned false, and so probably would again.
func (c *Client) Busy() bool {
	at := c.disturbed.Load()
	return at != nil && time.Since(*at) < busyFor
}

// Snapshot is a handle to a snapshot. It renews its ticket until Release, and is safe for concurrent
// use. Each of its requests has a timeout of 10 seconds if the context has no deadline.
type Snapshot struct {
	c       *Client
	ctx     context.Context // names the user for renewals
	ticket  uint64
	holders []Holder

	mu      sync.Mutex
	renewal *time.Timer // nil after Release
}

func (s *Snapshot) renew() {
	ctx, cancel := context.WithTimeout(s.ctx, Lease/4)
	defer cancel()
	_, _ = fanOut(ctx, s.holders, func(ctx context.Context, h Holder) (*Reply, error) {
		r, _ := s.ask(ctx, h.Member, Request{Op: OpRenew}) // the next read reports a failure
		return r, nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.renewal != nil {
		s.renewal.Reset(Lease / 4)
	}
}

// Release lets the members free the snapshot. It blocks for one round trip, and may be called twice.
func (s *Snapshot) Release() {
	s.mu.Lock()
	renewal := s.renewal
	s.renewal = nil
	s.mu.Unlock()
	if renewal != nil {
		renewal.Stop()
		tell(s.ctx, s.c.Cluster, s.holders, &Request{Op: OpRelease, Tickets: []uint64{s.ticket}})
	}
}

// Level returns the level of the grid, as far as it is known.
func (s *Snapshot) Level() space.Level { return s.c.Cluster.Level() }

// Holders returns the members that keep the snapshot. The result must not be changed.
func (s *Snapshot) Holders() []Holder { return s.holders }

func (s *Snapshot) ask(ctx context.Context, member string, q Request) (*Reply, error) {
	q.Ticket = s.ticket
	r, err := s.c.Cluster.AskMember(ctx, member, &q)
	if err == nil && r.Lost != "" {
		return nil, &lostError{r.Lost, s.c.Unavailable}
	}
	return r, err
}

var errIncomplete = errors.New("grid: a member's answer about a snapshot does not fit the request")

// Get returns the entries under keys. A missing entry has version 0.
func (s *Snapshot) Get(ctx context.Context, keys []Key) ([]space.Entry, error) {
	found := make([]space.Entry, len(keys))
	_, err := fanOut(ctx, s.holders, func(ctx context.Context, h Holder) (*Reply, error) {
		var at []int
		var own []Key
		for i, k := range keys {
			if _, ok := slices.BinarySearch(h.Partitions, s.c.Cluster.PartitionOf(k.Space, k.Key)); ok {
				at, own = append(at, i), append(own, k)
			}
		}
		for len(own) > 0 {
			r, err := s.ask(ctx, h.Member, Request{Op: OpGet, Keys: own[:min(len(own), MaxKeys)]})
			if err != nil {
				return nil, err
			}
			if len(r.Found) == 0 || len(r.Found) > len(own) {
				return nil, errIncomplete
			}
			for i, e := range r.Found {
				found[at[i]] = e
			}
			at, own = at[len(r.Found):], own[len(r.Found):]
		}
		return nil, nil
	})
	return found, err
}

// Describe returns the partitions of the snapshot in order, with the definitions of the given spaces.
func (s *Snapshot) Describe(ctx context.Context, spaces ...space.ID) ([]Part, error) {
	atOnce := space.MaxPartitions
	if len(spaces) > 0 {
		atOnce = describeAtOnce
	}
	var parts []Part
	for _, h := range s.holders {
		for some := range slices.Chunk(h.Partitions, atOnce) {
			r, err := s.ask(ctx, h.Member, Request{Op: OpDescribe, Partitions: some, Spaces: spaces})
			if err != nil {
				return nil, err
			}
			if len(r.Parts) != len(some) {
				return nil, errIncomplete
			}
			parts = append(parts, r.Parts...)
		}
	}
	slices.SortFunc(parts, func(a, b Part) int { return int(a.Partition) - int(b.Partition) })
	return parts, nil
}

// Scan yields the matching entries of some partitions, or of all if there are none, a page at a time.
// The entries of a partition are consecutive. An error ends the iteration.
func (s *Snapshot) Scan(ctx context.Context, q Query, only ...space.PartitionID) iter.Seq2[[]space.Entry, error] {
	return func(yield func([]space.Entry, error) bool) {
		q, more := q, true
		for _, h := range s.holders {
			err := s.scan(ctx, h.only(only), &q, func(r *Reply) bool {
				more = len(r.Entries) == 0 || yield(r.Entries, nil)
				if q.Limit > 0 {
					q.Limit -= len(r.Entries)
					more = more && q.Limit > 0
				}
				return more
			})
			if err != nil {
				yield(nil, err)
			}
			if err != nil || !more {
				return
			}
		}
	}
}

// only narrows a holder to some partitions, unless there are none.
func (h Holder) only(partitions []space.PartitionID) Holder {
	if len(partitions) > 0 {
		h.Partitions = slices.DeleteFunc(slices.Clone(h.Partitions), func(p space.PartitionID) bool { return !slices.Contains(partitions, p) })
	}
	return h
}

// scan passes the replies of one member to each, until it returns false.
func (s *Snapshot) scan(ctx context.Context, h Holder, q *Query, each func(*Reply) bool) error {
	for from := (Cursor{}); len(h.Partitions) > 0; {
		r, err := s.ask(ctx, h.Member, Request{Op: OpScan, Partitions: h.Partitions, From: from, Query: *q})
		switch {
		case err != nil:
			return err
		case r.Done < 0 || r.Done > len(h.Partitions):
			return errIncomplete
		case !each(r):
			return nil
		}
		h.Partitions, from = h.Partitions[r.Done:], r.Next
	}
	return nil
}

// Aggregate aggregates the matching entries on the members that keep them.
func (s *Snapshot) Aggregate(ctx context.Context, q Query, spec *aggregate.Spec) (*aggregate.Partial, error) {
	total, err := aggregate.New(spec)
	if err != nil {
		return nil, err
	}
	q.Spec = spec.Append(nil)
	var shares []Holder
	for _, h := range s.holders {
		for some := range slices.Chunk(h.Partitions, max(1, (len(h.Partitions)+aggregateWorkers-1)/aggregateWorkers)) {
			shares = append(shares, Holder{h.Member, some})
		}
	}
	var mu sync.Mutex // guards total
	_, err = fanOut(ctx, shares, func(ctx context.Context, h Holder) (*Reply, error) {
		var refused error
		err := s.scan(ctx, h, &q, func(r *Reply) bool {
			var part *aggregate.Partial
			if part, refused = aggregate.DecodePartial(spec, r.Partial); refused == nil {
				mu.Lock()
				defer mu.Unlock()
				refused = total.Merge(part)
			}
			return refused == nil
		})
		if err != nil {
			return nil, err
		}
		return nil, refused
	})
	return total, err
}
