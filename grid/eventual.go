package grid

import (
	"context"
	"fmt"
	"iter"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Eventual is an eventual space, opened in this process. Reads and writes use its memory and need no
// network, so they go on while the process or its members are cut off from the others. It is safe for
// concurrent use.
//
// A write is visible here when it returns, but is only pending: it spreads to the other processes by
// gossip, and is committed once it reaches the leader of its partition. Until then it can be lost with
// the processes that have it. Use [Eventual.Sync] where that matters. Watches and sinks see committed
// writes only.
//
// Concurrent writes of one key are merged. Additions, and changes of different fields, all take
// effect. If two writes overwrite the same thing, the later one wins, and a removal wins over both.
// The loser is kept as a [Collision].
//
// Writes block while 64 MiB of them are pending, and fail with ErrUnavailable if ctx ends first.
// Conditions, bounds on additions, takes, claims and transactions are ErrInvalid. A value has at most
// 256 KiB.
type Eventual[T any] struct {
	view View[T]
}

// OpenEventual opens an eventual space, and blocks until it is loaded or ctx ends. It opens the space
// as [OpenSpace] does, but creates a missing one as eventual. It returns ErrSpaceConflict if the space
// has another mode.
//
// While it is open, all operations of the Grid on the space's entries are local, also those through
// a [Space] or a [Batch]. On a member they always are.
func OpenEventual[T any](ctx context.Context, g *Grid, name string) (*Eventual[T], error) {
	core, err := openEventualCore(ctx, name, func(ctx context.Context) (anySpace, error) {
		return openSpace[T](ctx, g, name, SpaceOptions{}, space.Eventual)
	})
	if err != nil {
		return nil, err
	}
	return &Eventual[T]{View[T]{opened: core}}, nil
}

// openEventualCore is openViewCore for a space that must be eventual.
func openEventualCore(ctx context.Context, name string, open func(context.Context) (anySpace, error)) (*viewCore, error) {
	return openViewCore(ctx, ViewOptions{MaxStale: Forever}, func(ctx context.Context) (anySpace, error) {
		s, err := open(ctx)
		if err != nil {
			return nil, err
		}
		if mode := s.core().def.Mode; mode != space.Eventual {
			return nil, &cluster.Error{
				Code:   cluster.CodeSpaceConflict,
				Detail: fmt.Sprintf("space %q is %s, not eventual, and the mode is fixed when a space is created", name, mode),
			}
		}
		return s, nil
	})
}

// Write stores a value under its key. The options are [WithLease] and [KeepLease].
func (e *Eventual[T]) Write(ctx context.Context, v T, options ...WriteOption) error {
	open := e.view.core()
	if err := open.checkOpen(); err != nil {
		return err
	}
	_, err := open.space.write(ctx, &v, options)
	return err
}

// Update reads a value, calls change on it and writes it back, as [Space.UpdateWith] does. It is
// atomic within this process, so whatever it overwrites without having seen it ends up in the
// journal. A Read followed by a Write has no such promise: a write that arrives between the two is
// overwritten like any earlier one.
func (e *Eventual[T]) Update(ctx context.Context, key any, change func(*T) error, options ...WriteOption) error {
	v := e.view.core()
	if err := v.checkOpen(); err != nil {
		return err
	}
	return v.space.update(ctx, key, func(value any) error { return change(value.(*T)) }, options)
}

// Change applies mutations to the entry under a key, as [Space.Change] does. Without [OrCreate] it
// returns ErrNotFound if this process sees no such entry.
func (e *Eventual[T]) Change(ctx context.Context, key any, parts ...ChangePart) error {
	v := e.view.core()
	if err := v.checkOpen(); err != nil {
		return err
	}
	_, err := v.space.change(ctx, key, parts)
	return err
}

// Delete removes the entry under a key, and reports whether this process saw one.
func (e *Eventual[T]) Delete(ctx context.Context, key any) (bool, error) {
	v := e.view.core()
	if err := v.checkOpen(); err != nil {
		return false, err
	}
	return v.space.remove(ctx, key)
}

// Read returns the value under a key, with the pending writes that this process has, or ErrNotFound.
func (e *Eventual[T]) Read(ctx context.Context, key any) (T, error) { return e.view.Read(ctx, key) }

// Query yields the values that match a filter: see [View.Query].
func (e *Eventual[T]) Query(ctx context.Context, f Filter) iter.Seq2[T, error] {
	return e.view.Query(ctx, f)
}

// QueryPage returns one sorted page of the values that match a filter: see [View.QueryPage].
func (e *Eventual[T]) QueryPage(ctx context.Context, f Filter, o QueryOptions) (Page[T], error) {
	return e.view.QueryPage(ctx, f, o)
}

// Count returns the number of entries that match a filter: see [View.Count].
func (e *Eventual[T]) Count(ctx context.Context, f Filter) (int64, error) {
	return e.view.Count(ctx, f)
}

// Aggregate computes an aggregate over the entries that match a filter: see [View.Aggregate].
func (e *Eventual[T]) Aggregate(ctx context.Context, f Filter, parts ...Aggregation) (*AggregateResult, error) {
	return e.view.Aggregate(ctx, f, parts...)
}

// Sync blocks until the writes that were made to the space through this Grid are committed. They are
// then as durable as any acknowledged write. It fails with ErrUnavailable if ctx ends first, or after
// 10 seconds if ctx has no deadline. The writes stay pending then, and must not be repeated.
func (e *Eventual[T]) Sync(ctx context.Context) error {
	v := e.view.core()
	if err := v.checkOpen(); err != nil {
		return err
	}
	return v.view.SyncWrites(ctx)
}

// Close waits up to 5 seconds for the pending writes of this Grid, and frees the space's memory. The
// error counts the writes that were not committed by then. [Grid.Close] does the same for all
// eventual spaces. On a member, the space stays open and Close returns at once.
func (e *Eventual[T]) Close() error { return e.view.Close() }

// Sync is [Eventual.Sync] for all eventual spaces. It returns at once if there are no pending writes.
func (g *Grid) Sync(ctx context.Context) error { return g.views.SyncWrites(ctx) }
