package grid

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TakeOptions configure a take.
type TakeOptions struct {
	Limit int // maximum number of entries; 0 means 1
	// Wait is how long to block if there is no such entry. 0 does not block; Forever blocks until the
	// context ends.
	Wait      time.Duration
	AllowScan bool // scan any number of entries if no index applies
}

// Take atomically removes and returns the entry under a key, or returns ErrNotFound. With
// TakeOptions.Wait it blocks until the entry is written, or until the claim or transaction that
// holds it ends. From [space.LevelAtomic] on, a blocked take whose process has died does not
// consume entries that are written later.
func (g *Grid) Take(ctx context.Context, spaceName string, key any, o TakeOptions) (Entry, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return Entry{}, err
	}
	e, err := g.handle.TakeKey(ctx, space.Op{Code: space.OpTake, Space: def.ID, Flags: space.FlagReturn, Wait: o.Wait}, key)
	if err != nil {
		return Entry{}, err
	}
	return g.ownEntry(ctx, entryOf(e)), nil
}

// TakeMatch removes and returns up to TakeOptions.Limit entries that match a filter, or returns
// ErrNotFound. It visits as many partitions as the limit needs and takes the oldest entries of
// each. The first partition is chosen at random, unless the filter fixes the space's routing field
// to one value.
//
// It returns fewer entries than match if they exceed about 64 MiB, if the others are blocked behind
// earlier entries with the same group value, or if a partition fails after another has returned
// entries. Such a failure is reported once no other matches are left. [ErrIndeterminate] comes with
// the entries that are known to be taken.
//
// With TakeOptions.Wait it blocks until a match is written. Each partition serves its waiters in
// FIFO order, and later callers do not overtake them. Unless the routing field selects the
// partition, a wait costs two commands in every partition, and the waiter moves to the back of the
// queue every minute. A waiter whose caller has died takes nothing, but other takes may not find the
// entry that it was offered for about two seconds, or for five more if it waited in every partition.
//
// An entry is taken at most once, and the response survives the loss of a connection or a leader.
// But a taken entry is lost if your process dies, so use [Grid.ClaimMatch] for work that must be
// done.
func (g *Grid) TakeMatch(ctx context.Context, spaceName string, f Filter, o TakeOptions) ([]Entry, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	es, err := g.handle.TakeMatch(ctx, &def, f, space.Op{Limit: o.Limit, Wait: o.Wait, Flags: handle.ScanFlag(o.AllowScan)})
	return g.ownEntries(ctx, typed.EntriesOf(es)), err
}

// Wait makes a take block for up to d instead of failing with [ErrNotFound]. [Forever] blocks until
// the context ends.
func Wait(d time.Duration) WriteOption { return func(o *space.Op) { o.Wait = d } }

// Take removes the entry under a key and returns its value, or ErrNotFound. With [Wait] it blocks
// until the entry exists. An entry that does not decode into T is still removed, and is returned in
// an [*UnfitError].
func (s *Space[T]) Take(ctx context.Context, key any, options ...WriteOption) (T, error) {
	c := s.core()
	e, err := c.take(ctx, key, options)
	if err != nil {
		var none T
		return none, err
	}
	return typed.DecodeTaken[T](&c.codec, e)
}

func (s *spaceCore) take(ctx context.Context, key any, options []WriteOption) (space.Entry, error) {
	if err := s.checkOpen(); err != nil {
		return space.Entry{}, err
	}
	op := space.Op{Code: space.OpTake, Space: s.def.ID, Flags: space.FlagReturn}
	for _, o := range options {
		o(&op)
	}
	return s.g.handle.TakeKey(ctx, op, s.keyArgument(key))
}

// TakeMatch removes one entry that matches a filter and returns its value, or ErrNotFound. It takes
// the oldest match of a randomly chosen partition. The options are [Wait] and [AllowScan]. See
// [Grid.TakeMatch] for details, and [Space.Take] for entries that do not decode into T.
func (s *Space[T]) TakeMatch(ctx context.Context, f Filter, options ...WriteOption) (T, error) {
	c := s.core()
	es, err := c.takeMatch(ctx, f, options)
	if err != nil {
		var none T
		return none, err
	}
	return typed.DecodeTaken[T](&c.codec, es[0])
}

func (s *spaceCore) takeMatch(ctx context.Context, f Filter, options []WriteOption) ([]space.Entry, error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	var op space.Op
	for _, o := range options {
		o(&op)
	}
	return s.g.handle.TakeMatch(ctx, &s.typed, s.bound(f), op)
}
