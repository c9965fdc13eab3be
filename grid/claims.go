package grid

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// unfitDelay is how long a claimed entry stays hidden after it failed to decode into its Go type,
// so that it does not keep a worker from other entries.
const unfitDelay = time.Second

// Held is a claim together with the decoded value of its entry.
type Held[T any] struct {
	*Claim
	Value T
}

// Claim claims the entry under a key, or returns ErrNotFound: see [Grid.Claim].
func (s *Space[T]) Claim(ctx context.Context, key any, o ClaimOptions) (*Held[T], error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	c, err := s.g.Claim(ctx, s.def.Name, s.keyArgument(key), o)
	if err != nil {
		return nil, err
	}
	return s.held(ctx, c)
}

// ClaimMatch claims one entry that matches a filter, or returns ErrNotFound: see [Grid.ClaimMatch].
// ClaimOptions.Limit is ignored.
func (s *Space[T]) ClaimMatch(ctx context.Context, f Filter, o ClaimOptions) (*Held[T], error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	o.Limit = 1
	cs, err := s.g.claimMatch(ctx, &s.typed, s.bound(f), o)
	if err != nil {
		return nil, err
	}
	return s.held(ctx, cs[0])
}

// held decodes the value of a claimed entry, or releases the entry if that fails.
func (s *Space[T]) held(ctx context.Context, c *Claim) (*Held[T], error) {
	h := &Held[T]{Claim: c}
	err := s.codec.Decode(space.Entry{Value: c.Entry.Value, Kind: c.Entry.Kind}, &h.Value)
	if err != nil {
		return nil, errors.Join(typed.Released(c.Entry, err), c.Nack(ctx, NackOptions{Delay: unfitDelay}))
	}
	return h, nil
}

// Claims is a consumer loop: it claims entries that match a filter and yields them one at a time,
// until ctx ends.
//
//	for job, err := range jobs.Claims(ctx, grid.Where("state = 'new'"), grid.ClaimOptions{Lease: time.Minute}) {
//		if err != nil { … }
//		if err := work(job.Value); err != nil {
//			err = job.Nack(ctx, grid.NackOptions{Delay: time.Second})
//			continue
//		}
//		err = job.Ack(ctx)
//	}
//
// It waits up to ClaimOptions.Wait for the next entry and ends if none arrives. Here a Wait of 0
// means forever. The loop body should ack or nack each claim; otherwise the entry is redelivered
// when its lease expires. ClaimOptions.Limit prefetches that many entries at a time, and their
// leases start together. Prefetched entries that are left when the loop ends are released.
//
// An entry that does not decode into T is reported as an [*UnfitError], and the loop may continue.
// Any other error, including the end of ctx, ends the iteration.
func (s *Space[T]) Claims(ctx context.Context, f Filter, o ClaimOptions) iter.Seq2[*Held[T], error] {
	o.Wait = cmp.Or(o.Wait, Forever)
	return func(yield func(*Held[T], error) bool) {
		if err := s.checkOpen(); err != nil {
			yield(nil, err)
			return
		}
		for {
			cs, err := s.g.claimMatch(ctx, &s.typed, s.bound(f), o)
			if errors.Is(err, ErrNotFound) {
				return
			}
			if err != nil {
				s.g.releaseClaims(ctx, cs)
				yield(nil, err)
				return
			}
			for i, c := range cs {
				if yield(s.held(ctx, c)) {
					continue
				}
				s.g.releaseClaims(ctx, cs[i+1:])
				return
			}
		}
	}
}

// releaseTimeout limits the time spent on releasing prefetched claims.
const releaseTimeout = 5 * time.Second

// releaseClaims nacks claims that were never yielded. Those that it cannot reach expire with their
// leases.
func (g *Grid) releaseClaims(ctx context.Context, cs []*Claim) {
	if len(cs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	b := g.NewBatch()
	for _, c := range cs {
		b.DoIn(g.partitionOf(c.space, c.Entry.Key), space.Op{Code: space.OpNack, Space: c.space, Token: c.Token, Flags: space.FlagUncounted})
	}
	_ = g.Run(ctx, b)
}
