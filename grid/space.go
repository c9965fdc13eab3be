package grid

import (
	"context"
	"errors"
	"iter"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Space is a typed view of a space whose entries are values of the struct type T. It is safe for
// concurrent use. Its methods block until the outcome is known or the context ends.
//
// Pass keys as the key field's type: a string, []byte, an integer or a type like a UUID. In a space
// with a routing field, pass a [RoutedKey]. For a key of several fields, pass [Keys]. A T with its key fields set is a key too.
type Space[T any] struct {
	_      [0]func() T // forbids comparisons, and conversions to the Space of another type
	opened *spaceCore
}

// spaceCore is a [Space] without its type parameter (type erasure). Go compiles every method of a generic type again
// for each type argument, in each package that reaches it. So those of Space, [TxSpace] and [View] only convert, and
// their cores do the work. A core takes a value v as a pointer to goType, which its comments call T.
type spaceCore struct {
	goType reflect.Type
	// g is nil if the space is not open. The fields below are then zero.
	g     *Grid
	def   space.Definition
	codec typed.Codec
	// typed is def with T's fields declared: a filter may name no other.
	typed space.Definition
	// warned is set once a mutation of a field that T lacks has been logged.
	warned atomic.Bool
}

// core returns the core of the space. That of a zero Space refuses all calls. It is not inlined, because every
// method would get a copy.
//
//go:noinline
func (s *Space[T]) core() *spaceCore {
	if s.opened == nil {
		return unopenedSpace(reflect.TypeFor[T]())
	}
	return s.opened
}

func unopenedSpace(goType reflect.Type) *spaceCore { return &spaceCore{goType: goType} }

// Definition returns the definition of the space as of when the view was opened.
func (s *Space[T]) Definition() space.Definition { return s.core().def.Clone() }

// WithLease sets the entry's lease (its time to live). Forever overrides the space's default.
func WithLease(d time.Duration) WriteOption { return func(o *space.Op) { o.Lease = d } }

// KeepLease makes a write keep an existing entry's expiry time. A new entry gets the lease that it
// would get without this option.
func KeepLease() WriteOption { return func(o *space.Op) { o.Flags |= space.FlagKeepLease } }

// IfAbsent makes a write fail with ErrExists if the key is present.
func IfAbsent() WriteOption { return func(o *space.Op) { o.Mode = space.ModeInsert } }

// IfPresent makes a write fail with ErrNotFound if the key is absent.
func IfPresent() WriteOption { return func(o *space.Op) { o.Mode = space.ModeUpdate } }

// IfVersion makes a write, take or change fail with ErrConflict unless the entry
// has this version.
func IfVersion(v Version) WriteOption { return func(o *space.Op) { o.Match = v } }

// Write stores a value under its key and returns the new version. It replaces the whole entry; use
// [Space.Update] to keep the fields that T does not have. A zero key is drawn as by [Space.Insert], which also tells it.
func (s *Space[T]) Write(ctx context.Context, v T, options ...WriteOption) (Version, error) {
	return s.core().write(ctx, &v, options)
}

func (s *spaceCore) write(ctx context.Context, v any, options []WriteOption) (Version, error) {
	if s.g != nil && s.codec.Draws(s.current(), v, options) {
		return s.writeDrawn(ctx, v, options)
	}
	e, err := s.entry(v, nil)
	if err != nil {
		return 0, err
	}
	return s.writeEntry(ctx, e, options)
}

func (s *spaceCore) writeEntry(ctx context.Context, e Entry, options []WriteOption) (Version, error) {
	op := space.Op{Code: space.OpWrite, Space: s.def.ID, Key: e.Key, Value: e.Value, Kind: e.Kind, Lease: e.Lease}
	r, err := s.do(ctx, op, options)
	return r.Version, err
}

// Read returns the value under a key, or ErrNotFound.
func (s *Space[T]) Read(ctx context.Context, key any) (T, error) {
	var v T
	_, err := s.core().read(ctx, key, &v)
	return v, err
}

// ReadVersion returns the value under a key with its version, or ErrNotFound.
func (s *Space[T]) ReadVersion(ctx context.Context, key any) (T, Version, error) {
	var v T
	version, err := s.core().read(ctx, key, &v)
	return v, version, err
}

// ReadLocal is [Space.Read] from the replica in this process. It needs no round trip, and works
// while the member is cut off from the others. The result may be stale: it may miss an acknowledged
// write, even your own, or be an entry whose lease has just expired. A handle without a replica of
// the key's partition asks a member that has one.
func (s *Space[T]) ReadLocal(ctx context.Context, key any) (T, error) {
	var v T
	err := s.core().readLocal(ctx, key, &v)
	return v, err
}

func (s *spaceCore) read(ctx context.Context, key, v any) (Version, error) {
	e, err := s.readInto(ctx, key, s.g.Run, v)
	return e.Version, err
}

func (s *spaceCore) readLocal(ctx context.Context, key, v any) error {
	_, err := s.readInto(ctx, key, s.g.runLocal, v)
	return err
}

// readInto fills v from the entry under a key, unless v is nil, and returns that entry.
func (s *spaceCore) readInto(ctx context.Context, key any, run func(context.Context, *Batch) error, v any) (space.Entry, error) {
	k, err := s.key(key)
	if err != nil {
		return space.Entry{}, err
	}
	b := s.g.borrow()
	defer s.g.release(b)
	at := b.Get(s.def.ID, k)
	if err := run(ctx, b); err != nil {
		return space.Entry{}, err
	}
	e, err := b.Entry(at)
	if err != nil {
		return space.Entry{}, failedAt(ctx, s.def.Name, k, typed.NotFoundIn(&s.def, k, err))
	}
	e.Key = k
	if v == nil {
		return e, nil
	}
	return e, s.codec.Decode(e, v)
}

// Delete removes the entry under a key and reports whether there was one.
func (s *Space[T]) Delete(ctx context.Context, key any) (bool, error) {
	return s.core().remove(ctx, key)
}

func (s *spaceCore) remove(ctx context.Context, key any) (bool, error) {
	k, err := s.key(key)
	if err != nil {
		return false, err
	}
	_, err = s.do(ctx, space.Op{Code: space.OpTake, Space: s.def.ID, Key: k}, nil)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Update is an optimistic read-modify-write. It reads a value, calls change on it and writes it
// back, and retries from the start if the entry was written in between. An error from change aborts
// it. Stored fields that T does not have are preserved, including those in nested structs, maps and
// slices. So are the fields that change leaves as they are: one that was null does not become zero.
//
// The lease restarts, with the space's default or the value of T's lease field. Use
// [Space.UpdateWith] to keep it.
func (s *Space[T]) Update(ctx context.Context, key any, change func(*T) error) error {
	return s.UpdateWith(ctx, key, change)
}

// UpdateWith is Update with the option [KeepLease] or [WithLease]. Other options are ErrInvalid.
func (s *Space[T]) UpdateWith(ctx context.Context, key any, change func(*T) error, options ...WriteOption) error {
	return s.core().update(ctx, key, func(v any) error { return change(v.(*T)) }, options)
}

func (s *spaceCore) update(ctx context.Context, key any, change func(v any) error, options []WriteOption) error {
	if _, err := typed.LeaseOptions("UpdateWith", 0, options); err != nil {
		return err
	}
	for {
		if err := s.updateOnce(ctx, key, change, options); !errors.Is(err, ErrConflict) || ctx.Err() != nil {
			return err
		}
	}
}

func (s *spaceCore) updateOnce(ctx context.Context, key any, change func(v any) error, options []WriteOption) error {
	v := reflect.New(s.goType).Interface()
	stored, err := s.readInto(ctx, key, s.g.Run, v)
	if err != nil {
		return err
	}
	if err := change(v); err != nil {
		return err
	}
	e, err := s.entry(v, stored.Value)
	if err != nil {
		return err
	}
	if v := s.g.localView(s.def.ID, false); v != nil { // pending writes have no versions
		op, _ := typed.LeaseOptions("UpdateWith", e.Lease, options)
		op.Code, op.Space, op.Key, op.Value, op.Kind = space.OpWrite, s.def.ID, e.Key, e.Value, e.Kind
		return s.g.swapLocal(ctx, v, &op, stored.Value)
	}
	_, err = s.writeEntry(ctx, e, append([]WriteOption{IfVersion(stored.Version)}, options...))
	return err
}

// Query yields the values that match a filter. It fetches them in pages, and each page sees a
// partition at one point in time. An entry that exists throughout the query is yielded exactly
// once. Within a partition, entries are ordered by their first write. An error ends the iteration.
func (s *Space[T]) Query(ctx context.Context, f Filter) iter.Seq2[T, error] {
	return s.QueryWith(ctx, f, QueryOptions{})
}

// QueryWith is Query with options. With OrderBy it reads the pages of [Space.QueryPage] one after the other.
func (s *Space[T]) QueryWith(ctx context.Context, f Filter, o QueryOptions) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		c := s.core()
		c.query(ctx, f, o, func(e Entry, err error) bool {
			var v T
			if err == nil {
				err = c.codec.DecodeEntry(e, &v)
			}
			return yield(v, err) && err == nil
		})
	}
}

func (s *spaceCore) query(ctx context.Context, f Filter, o QueryOptions, yield func(Entry, error) bool) {
	if err := s.checkOpen(); err != nil {
		yield(Entry{}, err)
		return
	}
	s.g.query(ctx, &s.typed, s.boundFor(f, o), s.storedOptions(o))(yield)
}

func (s *spaceCore) do(ctx context.Context, op space.Op, options []WriteOption) (space.Result, error) {
	if err := s.checkOpen(); err != nil {
		return space.Result{}, err
	}
	for _, o := range options {
		o(&op)
	}
	return s.g.do(ctx, op)
}

// do executes one operation on a key.
func (g *Grid) do(ctx context.Context, op space.Op) (space.Result, error) {
	b := g.borrow()
	defer g.release(b)
	at := b.Do(op)
	if err := g.Run(ctx, b); err != nil {
		return space.Result{}, err
	}
	return b.Result(at)
}

// Query yields the entries of a space that match a filter, from all partitions. An error ends the
// iteration.
func (g *Grid) Query(ctx context.Context, spaceName string, f Filter, o QueryOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		def, err := g.Describe(ctx, spaceName)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		g.query(ctx, &def, f, o)(g.yieldOwnEntries(ctx, yield))
	}
}

// query implements Query for a resolved space.
func (g *Grid) query(ctx context.Context, def *space.Definition, f Filter, o QueryOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		template, condition, err := filterFor(def, f)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		switch v := g.localView(def.ID, o.Local); {
		case v == nil || o.Consistent:
			g.handle.Query(ctx, def, template, condition, o, yield)
		case o.OrderBy != "" || o.After != "":
			g.handle.QuerySorted(ctx, def, template, condition, o, g.viewRanker(v, view.Consistency{}), yield)
		default:
			g.queryView(ctx, v, template, condition, o.Limit, yield)
		}
	}
}
