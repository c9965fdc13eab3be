package grid

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// OrCreate turns a change into an upsert: if the key is absent, the change starts from an empty
// entry instead of failing with [ErrNotFound]. The space's key field, if it has one, is filled in.
// [WithLease] sets the lease of a new entry only; [RenewLease] also that of an existing one.
func OrCreate() WriteOption {
	return func(o *space.Op) { o.Flags |= space.FlagCreate }
}

// RenewLease makes a change by key restart the entry's lease, as [Space.Renew] does: the entry then expires
// d after its last change. d may be Forever, or 0 for the space's default. It is ErrInvalid in a change by
// filter, in a nack and in an eventual space.
func RenewLease(d time.Duration) ChangePart { return typed.Renewal(d) }

// AllowScan lets a change by filter scan any number of entries when no index applies, instead of
// failing with [ErrScanRefused].
func AllowScan() WriteOption {
	return func(o *space.Op) { o.Flags |= space.FlagAllowScan }
}

// Change atomically updates the entry under a key on the server and returns its new value. The
// parts are applied in order, all or nothing, and exactly once even if the request is retried.
// Readers never see an intermediate state. Replicas receive the mutations; watchers and stores
// receive the resulting value.
//
//	seats.Change(ctx, "A1", grid.Add("stock", -2).Min(0), grid.Set("owner.name", "ada"))
//
// Mutations are checked against T. A value is converted to its field's type if that is lossless,
// and is [ErrInvalid] otherwise. A sum that overflows its field is [ErrRange]. A field that T lacks
// is changed without checks, and an embedded member logs one warning; if T has the tag option
// strict, it is [ErrInvalid] instead.
//
// After any of these errors, nothing has changed:
//
//   - [ErrNotFound]: there is no such entry (see [OrCreate]).
//   - [ErrUnmet] or [ErrConflict]: a condition does not hold.
//   - [ErrRange]: a number would leave its bounds, or an array index is out of range.
//   - [ErrWrongKind]: an existing value has the wrong type for a mutation.
//   - [ErrTooLarge]: a size limit is exceeded.
//
// If the change succeeds but the entry does not decode into T, the error is an [*UnfitError], and
// Changed still holds the new version.
func (s *Space[T]) Change(ctx context.Context, key any, parts ...ChangePart) (Changed[T], error) {
	c := s.core()
	e, err := c.change(ctx, key, parts)
	if err != nil {
		return Changed[T]{}, err
	}
	return typed.DecodeChanged[T](&c.codec, e.Value, e.Version, e.Fields)
}

func (s *spaceCore) change(ctx context.Context, key any, parts []ChangePart) (Changed[Entry], error) {
	if err := s.checkOpen(); err != nil {
		return Changed[Entry]{}, err
	}
	return s.g.change(ctx, &s.def, s.keyArgument(key), s.codec.KeyField, s.checked(parts))
}

// ChangeMatch changes up to limit entries that match a filter, each once and as [Space.Change]
// does. It returns their new values, or ErrNotFound. Within a partition it picks the oldest
// entries; the first partition is chosen at random. One call changes at most 4,096 entries or 4 MiB
// per partition, and about 64 MiB in total.
//
// The change is atomic within each partition. If a partition fails after others have succeeded, the
// changed entries are returned with [ErrPartial] or [ErrIndeterminate]. Use [Grid.Transact] to
// change all or nothing.
func (s *Space[T]) ChangeMatch(ctx context.Context, f Filter, limit int, parts ...ChangePart) ([]Changed[T], error) {
	c := s.core()
	es, err := c.changeMatch(ctx, f, limit, parts)
	return typed.DecodeAllChanged[T](&c.codec, es, err)
}

func (s *spaceCore) changeMatch(ctx context.Context, f Filter, limit int, parts []ChangePart) ([]Entry, error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	return s.g.changeMatch(ctx, &s.typed, s.bound(f), limit, s.checked(parts))
}

// Change changes the entry under a key of a space, as [Space.Change] does.
func (g *Grid) Change(ctx context.Context, spaceName string, key any, parts ...ChangePart) (Changed[Entry], error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return Changed[Entry]{}, err
	}
	c, err := g.change(ctx, &def, key, typed.UntypedKeyField, parts)
	c.Value = g.ownEntry(ctx, c.Value)
	return c, err
}

// ChangeMatch changes up to limit entries of a space that match a filter, as [Space.ChangeMatch]
// does.
func (g *Grid) ChangeMatch(ctx context.Context, spaceName string, f Filter, limit int, parts ...ChangePart) ([]Entry, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	es, err := g.changeMatch(ctx, &def, f, limit, parts)
	return g.ownEntries(ctx, es), err
}

// change implements Change for a resolved space. field converts the key to the value of the key
// field.
func (g *Grid) change(ctx context.Context, def *space.Definition, key any, field func(key any) (any, error), parts []ChangePart) (Changed[Entry], error) {
	parts, lease, renews := typed.CutRenewal(parts)
	op, err := typed.KeyedChangeOp(def, key, field, parts)
	if err != nil {
		return Changed[Entry]{}, err
	}
	var r space.Result
	if renews {
		r, err = g.changeAndRenew(ctx, op, lease)
	} else {
		r, err = g.do(ctx, op)
	}
	if err != nil {
		return Changed[Entry]{}, failedAt(ctx, def.Name, op.Key, typed.NotFoundIn(def, op.Key, err))
	}
	return Changed[Entry]{Value: entryOf(r.Entries[0]), Version: r.Version, Fields: r.Count}, nil
}

// changeAndRenew runs a change, a renewal and a read of the result as one atomic command.
func (g *Grid) changeAndRenew(ctx context.Context, op space.Op, lease time.Duration) (space.Result, error) {
	b := g.NewAtomicBatch()
	op.Flags &^= space.FlagReturn
	changed := b.Do(op)
	renewed := b.Do(space.Op{Code: space.OpRenew, Space: op.Space, Key: op.Key, Lease: lease})
	read := b.Do(space.Op{Code: space.OpRead, Space: op.Space, Key: op.Key})
	if err := g.Run(ctx, b); err != nil {
		return space.Result{}, err
	}
	r, err := b.Result(changed)
	if _, failed := b.Result(renewed); failed != nil && errors.Is(err, space.ErrAborted) {
		return r, failed
	}
	if err != nil {
		return r, err
	}
	e, err := b.Entry(read)
	e.Key, e.Version = op.Key, r.Version
	r.Entries = []space.Entry{e}
	return r, err
}

// changeMatch implements ChangeMatch for a resolved space.
func (g *Grid) changeMatch(ctx context.Context, def *space.Definition, f Filter, limit int, parts []ChangePart) ([]Entry, error) {
	op, err := typed.ChangeMatchOp(def, f, limit, parts)
	if err != nil {
		return nil, err
	}
	if err := g.validateOp(&op); err != nil {
		return nil, err
	}
	es, err := g.handle.AcquireMany(ctx, def, op)
	return typed.EntriesOf(es), err
}
