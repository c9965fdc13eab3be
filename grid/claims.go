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
	c := s.core()
	claim, err := c.claim(ctx, key, o)
	return held[T](ctx, c, claim, err)
}

func (s *spaceCore) claim(ctx context.Context, key any, o ClaimOptions) (*Claim, error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	return s.g.Claim(ctx, s.def.Name, s.keyArgument(key), o)
}

// ClaimMatch claims one entry that matches a filter, or returns ErrNotFound: see [Grid.ClaimMatch].
// ClaimOptions.Limit is ignored.
func (s *Space[T]) ClaimMatch(ctx context.Context, f Filter, o ClaimOptions) (*Held[T], error) {
	c := s.core()
	claim, err := c.claimMatch(ctx, f, o)
	return held[T](ctx, c, claim, err)
}

func (s *spaceCore) claimMatch(ctx context.Context, f Filter, o ClaimOptions) (*Claim, error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	o.Limit = 1
	cs, err := s.g.claimMatch(ctx, &s.typed, s.bound(f), o)
	if err != nil {
		return nil, err
	}
	return cs[0], nil
}

// held adds its value to the result of a claim, or passes on its error.
func held[T any](ctx context.Context, s *spaceCore, c *Claim, err error) (*Held[T], error) {
	if err != nil {
		return nil, err
	}
	h := &Held[T]{Claim: c}
	if err := s.decodeClaimed(ctx, c, &h.Value); err != nil {
		return nil, err
	}
	return h, nil
}

// decodeClaimed fills v from a claimed entry, or releases the entry if that fails.
func (s *spaceCore) decodeClaimed(ctx context.Context, c *Claim, v any) error {
	if err := s.codec.Decode(space.Entry{Value: c.Entry.Value, Kind: c.Entry.Kind}, v); err != nil {
		return errors.Join(typed.Released(c.Entry, err), c.Nack(ctx, NackOptions{Delay: unfitDelay}))
	}
	return nil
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
	return func(yield func(*Held[T], error) bool) {
		c := s.core()
		c.claims(ctx, f, o, func(claim *Claim, err error) bool { return yield(held[T](ctx, c, claim, err)) })
	}
}

func (s *spaceCore) claims(ctx context.Context, f Filter, o ClaimOptions, yield func(*Claim, error) bool) {
	if err := s.checkOpen(); err != nil {
		yield(nil, err)
		return
	}
	o.Wait = cmp.Or(o.Wait, Forever)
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
			if !yield(c, nil) {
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
