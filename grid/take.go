package grid

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// TakeOptions say how entries are taken.
type TakeOptions struct {
	Limit int // at most so many entries; 0 is 1
	// Wait is how long to wait if there is no such entry; 0 does not wait,
	// Forever waits until the context ends.
	Wait      time.Duration
	AllowScan bool // examine any number of entries if no index serves
}

// Take removes the entry under a key and returns it, or ErrNotFound. With
// TakeOptions.Wait it waits for one to be written, or for the end of the claim or
// transaction that it is in. A wait whose process has died takes nothing that is
// written later, from [space.LevelAtomic] on.
func (g *Grid) Take(ctx context.Context, spaceName string, key any, o TakeOptions) (Entry, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return Entry{}, err
	}
	e, err := g.takeKey(ctx, space.Op{Code: space.OpTake, Space: def.ID, Flags: space.FlagReturn, Wait: o.Wait}, key)
	if err != nil {
		return Entry{}, err
	}
	return g.ownEntry(ctx, entryOf(e)), nil
}

// takeKey carries out a take or claim of the entry under a key.
func (g *Grid) takeKey(ctx context.Context, op space.Op, key any) (e space.Entry, err error) {
	if op.Key, err = Key(key); err != nil {
		return e, err
	}
	if op.Wait, err = waitOf(op.Wait); err != nil {
		return e, err
	}
	es, err := g.acquireIn(ctx, space.PartitionOf(op.Key, g.Partitions()), op)
	if err != nil {
		return e, waitError(ctx, op.Wait, err)
	}
	return es[0], nil
}

// TakeMatch removes entries that pass a filter and returns them, or ErrNotFound:
// TakeOptions.Limit of them if there are so many, from as many partitions as that needs
// and of each the oldest ones. Which partition is asked first is left to chance; if the
// filter names one value of the space's routing field, it is the one that has
// such entries.
//
// There are fewer though more match if they exceed about 64 MiB, if others wait behind
// them in their groups, or if a partition fails after another has served: that error
// comes when nothing else is left. With [ErrIndeterminate] come the entries that are known
// to be taken.
//
// With TakeOptions.Wait it waits for the first entry that somebody writes. Those
// who wait are served in the order in which they came, partition by partition,
// and nobody who comes later overtakes them; after each minute they go to the end
// of the line, unless the routing field names the partition. Without that a wait
// costs two commands in every partition.
//
// An entry is taken at most once, and the answer is not lost with a connection or
// a leader. What a process has taken dies with it: to take work that must be done
// use [Grid.ClaimMatch].
func (g *Grid) TakeMatch(ctx context.Context, spaceName string, f Filter, o TakeOptions) ([]Entry, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	es, err := g.takeMatch(ctx, &def, f, space.Op{Limit: o.Limit, Wait: o.Wait, Flags: scanFlag(o.AllowScan)})
	return g.ownEntries(ctx, entriesOf(es)), err
}

// takeMatch is TakeMatch once the space is known. The operation has what the
// options say.
func (g *Grid) takeMatch(ctx context.Context, def *space.Definition, f Filter, op space.Op) (_ []space.Entry, err error) {
	op.Code, op.Space = space.OpTakeMatch, def.ID
	if op.Template, op.Predicate, err = filterFor(def, f); err != nil {
		return nil, err
	}
	return g.acquireMany(ctx, def, op)
}

// Wait makes a take wait so long for its entry, where it would fail with
// [ErrNotFound]; [Forever] waits until the context ends.
func Wait(d time.Duration) WriteOption { return func(o *space.Op) { o.Wait = d } }

// Take removes the entry under a key and returns its value, or ErrNotFound. With
// [Wait] it waits for the entry. If the entry does not fit T, it is removed all the
// same, and the error is an [*UnfitError], which has it.
func (s *Space[T]) Take(ctx context.Context, key any, options ...WriteOption) (T, error) {
	op := space.Op{Code: space.OpTake, Space: s.def.ID, Flags: space.FlagReturn}
	for _, o := range options {
		o(&op)
	}
	e, err := s.g.takeKey(ctx, op, key)
	if err != nil {
		var none T
		return none, err
	}
	return s.taken(e)
}

// TakeMatch removes one entry that passes a filter and returns its value, or
// ErrNotFound. Within a partition it is the oldest one; which partition is asked
// is left to chance. The options are [Wait] and [AllowScan]; otherwise it is
// [Grid.TakeMatch], and for an entry that does not fit T [Space.Take].
func (s *Space[T]) TakeMatch(ctx context.Context, f Filter, options ...WriteOption) (T, error) {
	var op space.Op
	for _, o := range options {
		o(&op)
	}
	es, err := s.g.takeMatch(ctx, &s.typed, s.bound(f), op)
	if err != nil {
		var none T
		return none, err
	}
	return s.taken(es[0])
}

// taken returns the value of an entry that was removed, or the entry in an error:
// there is no other copy.
func (s *Space[T]) taken(e space.Entry) (v T, err error) {
	if err := s.codec.decode(e, &v); err != nil {
		var none T
		return none, &UnfitError{Entry: entryOf(e).detached(), Reason: err, outcome: outcomeTaken}
	}
	return v, nil
}
