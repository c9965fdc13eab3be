package client

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Space is a typed view of a space whose entries are values of the struct type T. It is safe for
// concurrent use. Its methods block until the outcome is known or the context ends (10 seconds if it has
// no deadline).
//
// Pass keys as the key field's type. In a space with a routing field, pass a [RoutedKey]. For a key of several
// fields, pass [Keys]. A T with its key fields set is a key too.
type Space[T any] struct {
	_    [0]func() T // forbids comparisons, and conversions to the Space of another type
	core *spaceCore
}

// spaceCore is a [Space] without its type parameter (type erasure). Go compiles every method of a generic type again
// for each type argument, so those of Space only convert. The core takes a value v as a pointer to the struct.
type spaceCore struct {
	g     *Grid
	def   *space.Definition
	codec typed.Codec
	// typed is def with the struct's fields declared: a filter may name no other.
	typed space.Definition
}

// OpenSpace returns a typed view of a space. If the space does not exist, it is created from T's tags.
// If it exists, missing indexes are added. It returns ErrSpaceConflict if the space's key, routing or
// group field differs from T's.
func OpenSpace[T any](ctx context.Context, g *Grid, name string) (*Space[T], error) {
	return OpenSpaceWith[T](ctx, g, name, SpaceOptions{})
}

// OpenSpaceWith is [OpenSpace] with options.
func OpenSpaceWith[T any](ctx context.Context, g *Grid, name string, o SpaceOptions) (*Space[T], error) {
	core, err := openSpace(ctx, g, reflect.TypeFor[T](), name, o)
	if err != nil {
		return nil, err
	}
	return &Space[T]{core: core}, nil
}

func openSpace(ctx context.Context, g *Grid, goType reflect.Type, name string, o SpaceOptions) (*spaceCore, error) {
	c, err := typed.NewCodec(goType)
	if err != nil {
		return nil, err
	}
	def, layout, err := g.handle.OpenSpace(ctx, c.Layout, name, o, space.Partitioned)
	if err != nil {
		return nil, err
	}
	c.Layout = layout
	if def.Source.Number != 0 {
		g.remote.KeepCurrent() // a migration may take a column away
	}
	return &spaceCore{g: g, def: def, codec: c, typed: c.Declare(def)}, nil
}

// Write stores a value under its key and returns the new version. It replaces the whole entry; use
// [Space.Update] to keep the fields that T does not have. A zero key is drawn as by [Space.Insert], which also tells it.
func (s *Space[T]) Write(ctx context.Context, v T, options ...WriteOption) (Version, error) {
	return s.core.write(ctx, &v, options)
}

func (s *spaceCore) write(ctx context.Context, v any, options []WriteOption) (Version, error) {
	if s.codec.Draws(s.g.current(s.def.ID), v, options) {
		return s.writeDrawn(ctx, v, options)
	}
	e, err := s.entry(v, nil)
	if err != nil {
		return 0, err
	}
	return s.writeEntry(ctx, e, options)
}

func (s *spaceCore) writeEntry(ctx context.Context, e Entry, options []WriteOption) (Version, error) {
	r, err := s.g.do(ctx, space.Op{Code: space.OpWrite, Space: s.def.ID, Key: e.Key, Value: e.Value, Kind: e.Kind, Lease: e.Lease}, options)
	return r.Version, err
}

// Decode converts an entry of the space to a T, as a read does. Use it for the entries of a watch, because only the space
// knows the stored name of a renamed field.
func (s *Space[T]) Decode(e Entry) (v T, err error) {
	err = s.core.codec.DecodeEntry(e, &v)
	return v, err
}

// Read returns the value under a key, or ErrNotFound.
func (s *Space[T]) Read(ctx context.Context, key any) (T, error) {
	var v T
	_, err := s.core.read(ctx, key, &v)
	return v, err
}

// ReadVersion returns the value under a key with its version, or ErrNotFound.
func (s *Space[T]) ReadVersion(ctx context.Context, key any) (T, Version, error) {
	var v T
	e, err := s.core.read(ctx, key, &v)
	return v, e.Version, err
}

func (s *spaceCore) read(ctx context.Context, key, v any) (e space.Entry, err error) {
	k, err := Key(s.keyArgument(key))
	if err == nil {
		e, err = s.g.get(ctx, s.def.ID, k)
	}
	if err == nil {
		err = s.codec.Decode(e, v)
	}
	return e, typed.NotFoundIn(s.def, k, err)
}

// Update is an optimistic read-modify-write. It reads a value, calls change on it and writes it back, and
// retries from the start if the entry was written in between. An error from change aborts it. Stored
// fields that T does not have are preserved, and so are null or absent fields that change leaves at zero.
// The lease restarts; use [Space.UpdateWith] to keep it.
func (s *Space[T]) Update(ctx context.Context, key any, change func(*T) error) error {
	return s.UpdateWith(ctx, key, change)
}

// UpdateWith is Update with the option [KeepLease] or [WithLease]. Other options are ErrInvalid.
func (s *Space[T]) UpdateWith(ctx context.Context, key any, change func(*T) error, options ...WriteOption) error {
	return s.core.update(ctx, key, func(v any) error { return change(v.(*T)) }, options)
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
	v := reflect.New(s.codec.GoType).Interface()
	stored, err := s.read(ctx, key, v)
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
	_, err = s.writeEntry(ctx, e, append([]WriteOption{IfVersion(stored.Version)}, options...))
	return err
}

// Change atomically updates the entry under a key on the server and returns its new value. The parts are
// checked against T and applied in order, all or nothing. After ErrNotFound, ErrUnmet, ErrConflict,
// ErrRange, ErrWrongKind or ErrInvalid, nothing has changed. If the change succeeds but the entry does not
// decode into T, the error is an [*UnfitError].
func (s *Space[T]) Change(ctx context.Context, key any, parts ...ChangePart) (Changed[T], error) {
	e, err := s.core.change(ctx, key, parts)
	if err != nil {
		return Changed[T]{}, err
	}
	return typed.DecodeChanged[T](&s.core.codec, e.Value, e.Version, e.Fields)
}

func (s *spaceCore) change(ctx context.Context, key any, parts []ChangePart) (Changed[Entry], error) {
	parts, lease, renews := typed.CutRenewal(s.codec.Checked(s.g.current(s.def.ID), parts, nil))
	op, err := typed.KeyedChangeOp(s.def, s.keyArgument(key), s.codec.KeyField, parts)
	if err != nil {
		return Changed[Entry]{}, err
	}
	r, err := s.g.change(ctx, op, lease, renews)
	if err != nil {
		return Changed[Entry]{}, typed.NotFoundIn(s.def, op.Key, err)
	}
	return Changed[Entry]{Value: typed.EntryOf(r.Entries[0]), Version: r.Version, Fields: r.Count}, nil
}

// ChangeMatch changes up to limit entries that match a filter, and returns their new values, or
// ErrNotFound. It is atomic within each partition. If a partition fails after others have succeeded, the
// changed entries are returned with ErrPartial or ErrIndeterminate.
func (s *Space[T]) ChangeMatch(ctx context.Context, f Filter, limit int, parts ...ChangePart) ([]Changed[T], error) {
	es, err := s.core.changeMatch(ctx, f, limit, parts)
	return typed.DecodeAllChanged[T](&s.core.codec, es, err)
}

func (s *spaceCore) changeMatch(ctx context.Context, f Filter, limit int, parts []ChangePart) ([]Entry, error) {
	op, err := typed.ChangeMatchOp(&s.typed, s.codec.Bind(s.g.current(s.def.ID), f), limit, s.codec.Checked(s.g.current(s.def.ID), parts, nil))
	if err == nil {
		err = s.g.remote.Conform(&op)
	}
	if err != nil {
		return nil, err
	}
	es, err := s.g.handle.AcquireMany(ctx, &s.typed, op)
	return typed.EntriesOf(es), err
}

// Renew gives the entry under a key a new lease, counted from now: a duration, Forever, or 0 for the
// space's default. It returns the new version, or ErrNotFound.
func (s *Space[T]) Renew(ctx context.Context, key any, lease time.Duration, options ...WriteOption) (Version, error) {
	return s.core.renew(ctx, key, lease, options)
}

func (s *spaceCore) renew(ctx context.Context, key any, lease time.Duration, options []WriteOption) (Version, error) {
	k, err := Key(s.keyArgument(key))
	if err != nil {
		return 0, err
	}
	r, err := s.g.do(ctx, space.Op{Code: space.OpRenew, Space: s.def.ID, Key: k, Lease: lease}, options)
	return r.Version, err
}

// Delete removes the entry under a key and reports whether there was one.
func (s *Space[T]) Delete(ctx context.Context, key any) (bool, error) {
	return s.core.remove(ctx, key)
}

func (s *spaceCore) remove(ctx context.Context, key any) (bool, error) {
	k, err := Key(s.keyArgument(key))
	if err != nil {
		return false, err
	}
	_, err = s.g.do(ctx, space.Op{Code: space.OpTake, Space: s.def.ID, Key: k}, nil)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Take removes the entry under a key and returns its value, or ErrNotFound. With [Wait] it blocks until
// the entry exists. An entry that does not decode into T is still removed, and is returned in an
// [*UnfitError].
func (s *Space[T]) Take(ctx context.Context, key any, options ...WriteOption) (v T, err error) {
	e, err := s.core.take(ctx, key, options)
	if err != nil {
		return v, err
	}
	return typed.DecodeTaken[T](&s.core.codec, e)
}

func (s *spaceCore) take(ctx context.Context, key any, options []WriteOption) (space.Entry, error) {
	op := space.Op{Code: space.OpTake, Space: s.def.ID, Flags: space.FlagReturn}
	for _, o := range options {
		o(&op)
	}
	return s.g.handle.TakeKey(ctx, op, s.keyArgument(key))
}

// TakeMatch is [Space.Take] for one entry that matches a filter: the oldest match of a randomly chosen
// partition. The options are [Wait] and [AllowScan].
func (s *Space[T]) TakeMatch(ctx context.Context, f Filter, options ...WriteOption) (v T, err error) {
	es, err := s.core.takeMatch(ctx, f, options)
	if err != nil {
		return v, err
	}
	return typed.DecodeTaken[T](&s.core.codec, es[0])
}

func (s *spaceCore) takeMatch(ctx context.Context, f Filter, options []WriteOption) ([]space.Entry, error) {
	var op space.Op
	for _, o := range options {
		o(&op)
	}
	return s.g.handle.TakeMatch(ctx, &s.typed, s.codec.Bind(s.g.current(s.def.ID), f), op)
}

// entry encodes a value for writing. stored are the fields that it was read from, or nil.
func (s *spaceCore) entry(v any, stored []byte) (Entry, error) {
	return handle.Validated(s.g.remote, func() (Entry, error) { return s.codec.Entry(s.def, s.g.current(s.def.ID), v, stored) })
}

// keyArgument resolves the key of a call.
func (s *spaceCore) keyArgument(key any) any {
	if !s.codec.SpellsTypedKeys() {
		return s.codec.KeyArgument(s.def, key)
	}
	return handle.ValidatedKey(s.g.remote, func() any { return s.codec.KeyArgument(s.codec.KeyDefinition(s.def, s.g.current(s.def.ID)), key) })
}
