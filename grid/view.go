package grid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
)

// defaultMaxStale outlasts an election, so that a failover does not interrupt reads.
const defaultMaxStale = 5 * time.Second

// ErrStale means that a view cannot confirm that it is as current as [ViewOptions].MaxStale
// requires. It also matches ErrUnavailable. The view recovers by itself.
var ErrStale error = staleError{}

type staleError struct{ detail string }

func (e staleError) Error() string {
	return "grid: " + cmp.Or(e.detail, "the view is stale") + " (it recovers when it reaches a majority of the members again)"
}

func (staleError) Is(target error) bool { return target == ErrStale || target == ErrUnavailable }

// ViewOptions configure a [View]. The zero value is a view of the whole space.
type ViewOptions struct {
	// Where selects the entries that the view holds. The others are absent from it.
	Where Filter
	// MaxStale is the [View.Age] beyond which reads fail with ErrStale; default 5 seconds. With
	// Forever they never do. It should be above one second, since a healthy view reaches half of that.
	MaxStale time.Duration
	// MaxBytes bounds the view's memory. Beyond it the view closes, and its methods return
	// ErrTooLarge. The default is 256 MiB above the maximum size of the space, if that has one. A
	// member holds a replicated space anyway, so there the option applies only to a filtered view.
	MaxBytes int64
}

// View is a copy of a space in the memory of this process, kept current from the changelog. It serves
// as a near cache: reads and queries use the space's indexes and need no network. It is safe for
// concurrent use.
//
// A view shows each partition as it was after some command, and never goes back. A transaction over
// several partitions appears one partition at a time. Claimed and expired entries are absent.
//
// Reads see the writes that were made before through the same [Grid], and block briefly if those have
// not arrived yet. Writes of other processes arrive within [View.Age].
type View[T any] struct {
	_      [0]*T // forbids conversions to the View of another type
	opened *viewCore
}

// viewCore is a [View] without its type parameter: see spaceCore.
type viewCore struct {
	space       *spaceCore
	typedSpace  anySpace // has the core space
	view        *view.View
	filtered    bool
	consistency view.Consistency
	closed      atomic.Bool

	// keeper is set, and nothing else, in the view of a unit. kept is set in its openings.
	keeper *viewKeeper
	kept   bool
}

// anySpace is a *Space of any type.
type anySpace interface {
	core() *spaceCore
}

// core returns the opening that serves a call. That of a zero View refuses all reads. It is not inlined, because every
// method would get a copy.
//
//go:noinline
func (v *View[T]) core() *viewCore {
	if v.opened == nil {
		return &viewCore{space: unopenedSpace(reflect.TypeFor[T]())}
	}
	return v.opened.now()
}

// OpenView returns a view of a space, and blocks until it is loaded or ctx ends. It opens the space as
// [OpenSpace] does, but creates a missing one as replicated. Close the view when it is no longer
// needed; closing the Grid closes it too.
//
// Any space can have views, except one with a memory limit or with rows that are loaded on a miss. If
// a reader is loading the space, OpenView waits for that too. In a secured grid, a view takes the right
// to read the whole space, and closes with ErrDenied when that ends. The grid must be at level 8.
func OpenView[T any](ctx context.Context, g *Grid, name string, o ViewOptions) (*View[T], error) {
	core, err := openViewCore(ctx, o, func(ctx context.Context) (anySpace, error) {
		return openSpace[T](ctx, g, name, SpaceOptions{}, space.Replicated)
	})
	if err != nil {
		return nil, err
	}
	return &View[T]{opened: core}, nil
}

// openViewCore opens a view of the space that open returns. The view of a unit calls that again after it has ended.
func openViewCore(ctx context.Context, o ViewOptions, open func(context.Context) (anySpace, error)) (*viewCore, error) {
	if o.MaxStale < Forever || o.MaxBytes < 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "MaxStale or MaxBytes of a view is negative"}
	}
	return keptOpen(ctx, func(ctx context.Context) (*viewCore, error) {
		s, err := open(ctx)
		if err != nil {
			return nil, err
		}
		return loadView(ctx, s, o)
	})
}

// loadView makes one opening of a view.
func loadView(ctx context.Context, typedSpace anySpace, o ViewOptions) (*viewCore, error) {
	s := typedSpace.core()
	if err := s.g.needLevel(ctx, space.LevelOrigins, "a view"); err != nil {
		return nil, err
	}
	template, condition, err := filterFor(&s.typed, s.bound(o.Where))
	if err != nil {
		return nil, err
	}
	if err := s.g.mayReadAll(ctx, s.def.Name); err != nil {
		return nil, err
	}
	s.g.keepCurrent()
	v, err := s.g.views.Open(ctx, &s.def, view.Options{Template: template, Predicate: condition, MaxBytes: o.MaxBytes})
	if err != nil {
		return nil, err
	}
	return &viewCore{
		space: s, typedSpace: typedSpace, view: v, filtered: len(template)+len(condition) > 0,
		consistency: view.Consistency{MaxAge: max(0, cmp.Or(o.MaxStale, defaultMaxStale)), OwnWrites: true},
	}, nil
}

// Space returns the space itself, for writes and linearizable reads.
func (v *View[T]) Space() *Space[T] {
	s, _ := v.core().typedSpace.(*Space[T]) // nil if the view is not open
	return s
}

// Read returns the value under a key, or ErrNotFound. It fails with ErrStale if the view is too old,
// and does not fall back to the leaders, because all instances would do so at once.
func (v *View[T]) Read(ctx context.Context, key any) (T, error) {
	var value T
	_, err := v.core().read(ctx, key, &value)
	return value, err
}

// ReadVersion is Read with the entry's version, which can be used with [IfVersion].
func (v *View[T]) ReadVersion(ctx context.Context, key any) (value T, version Version, err error) {
	version, err = v.core().read(ctx, key, &value)
	return value, version, err
}

func (v *viewCore) read(ctx context.Context, key, value any) (Version, error) {
	k, err := v.space.key(key)
	if err != nil {
		return 0, err
	}
	e, err := v.get(ctx, k)
	if err != nil {
		return 0, err
	}
	return e.Version, v.space.codec.Decode(e, value)
}

func (v *viewCore) get(ctx context.Context, key []byte) (space.Entry, error) {
	if err := v.check(ctx); err != nil {
		return space.Entry{}, err
	}
	e, ok, err := v.view.Get(ctx, v.space.g.storedKey(v.space.def.ID, key), v.consistency)
	switch {
	case err != nil:
		return e, viewError(err)
	case !ok:
		return e, failedAt(ctx, v.space.def.Name, key, ErrNotFound)
	}
	return e, nil
}

// check refuses a read from a view that was closed, or by a user without the right.
func (v *viewCore) check(ctx context.Context) error {
	if err := v.checkOpen(); err != nil {
		return err
	}
	return v.space.g.mayReadAll(ctx, v.space.def.Name)
}

func (v *viewCore) checkOpen() error {
	if v.view == nil { // processingunit.View has returned it, and the unit is not deployed yet
		return v.space.checkOpen()
	}
	if v.closed.Load() {
		return fmt.Errorf("%w: the view of space %q", ErrClosed, v.space.def.Name)
	}
	return v.explainEnd(v.view.Err())
}

// viewError converts the error of a read from a view.
func viewError(err error) error {
	if stale, ok := errors.AsType[*view.StaleError](err); ok {
		return staleError{stale.Error()}
	}
	return err
}

// Query yields the values that match a filter, one partition after the other. It scans the view if
// no index applies, however large that is. An error ends the iteration.
func (v *View[T]) Query(ctx context.Context, f Filter) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		c := v.core()
		c.query(ctx, f, func(e *space.Entry, err error) bool {
			var value T
			if err == nil {
				err = c.space.codec.Decode(*e, &value)
			}
			return yield(value, err) && err == nil
		})
	}
}

func (v *viewCore) query(ctx context.Context, f Filter, yield func(*space.Entry, error) bool) {
	filter, err := v.filter(ctx, f)
	more := true
	if err == nil {
		err = v.view.Match(ctx, &filter, 0, v.consistency, func(e *space.Entry) bool {
			more = yield(e, nil)
			return more
		})
	}
	if err != nil && more {
		yield(nil, viewError(err))
	}
}

func (v *viewCore) filter(ctx context.Context, f Filter) (space.Filter, error) {
	if err := v.check(ctx); err != nil {
		return space.Filter{}, err
	}
	template, condition, err := filterFor(&v.space.typed, v.space.bound(f))
	if err != nil {
		return space.Filter{}, err
	}
	return space.NewFilter(template, condition)
}

// Count returns the number of entries that match a filter. A nil filter counts all entries of the
// view without reading them.
func (v *View[T]) Count(ctx context.Context, f Filter) (int64, error) {
	return v.core().count(ctx, f)
}

func (v *viewCore) count(ctx context.Context, f Filter) (int64, error) {
	r, err := v.aggregate(ctx, f, []Aggregation{Count()})
	if err != nil {
		return 0, err
	}
	return r.Rows[0].Values[0].(int64), nil
}

// Aggregate computes an aggregate over the entries that match a filter, as [Space.Aggregate] does,
// but in this process.
func (v *View[T]) Aggregate(ctx context.Context, f Filter, parts ...Aggregation) (*AggregateResult, error) {
	return v.core().aggregate(ctx, f, parts)
}

func (v *viewCore) aggregate(ctx context.Context, f Filter, parts []Aggregation) (*AggregateResult, error) {
	filter, err := v.filter(ctx, f)
	if err != nil {
		return nil, err
	}
	parts, asked := v.space.storedColumns(parts)
	q, err := v.space.g.newAggregateQuery(&v.space.typed, AggregateSpec{}, v.space.checkedColumns(parts))
	if err != nil {
		return nil, err
	}
	return asked(aggregateView(ctx, v.view, &filter, &q.Spec, v.consistency))
}

// Age returns how old the view may be: it has every write that was acknowledged longer ago than that,
// to anybody. The leaders confirm this four times a second, each with a quorum. Age does not block.
func (v *View[T]) Age() time.Duration { return v.core().view.Age() }

// Sync blocks until the view has every write that was acknowledged before the call, to anybody. It
// fails with ErrUnavailable if ctx ends first, or after 10 seconds if ctx has no deadline.
func (v *View[T]) Sync(ctx context.Context) error {
	return v.core().sync(ctx)
}

func (v *viewCore) sync(ctx context.Context) error {
	if err := v.check(ctx); err != nil {
		return err
	}
	return v.view.Sync(ctx)
}

// Close frees the view's memory. It is safe to call twice.
func (v *View[T]) Close() error {
	return v.opened.close()
}

func (v *viewCore) close() error {
	if v.keeper != nil {
		v.keeper.stop()
	}
	if v = v.now(); v.closed.Swap(true) {
		return nil
	}
	return v.view.Release()
}

// TxView is a view inside a transaction: see [View.In].
type TxView[T any] struct {
	_  [0]*T // forbids conversions to the TxView of another type
	tx *Tx
	v  *viewCore
}

// In returns the view as a transaction sees it.
func (v *View[T]) In(tx *Tx) TxView[T] { return TxView[T]{tx: tx, v: v.core()} }

// Read is [TxSpace.Read] without a round trip. The first attempt of [Grid.Transact] reads the view,
// and the commit validates that read like any other. If it was out of date, the next attempt reads
// from the leader.
//
// A handler's transaction covers one partition. To read other keys there, use [View.Read].
func (t TxView[T]) Read(key any) (value T, err error) {
	err = t.v.readIn(t.tx, key, &value)
	return value, err
}

func (v *viewCore) readIn(tx *Tx, key, value any) error {
	k, err := v.space.key(key)
	if err != nil {
		return err
	}
	if s := tx.source.asGrid(); s != nil && !s.retried {
		x, err := tx.touch(v.space.def.Name, k)
		if err != nil {
			return err
		}
		if !x.looked && !x.written && x.key.space == v.space.def.ID {
			e, err := v.get(tx.ctx, k)
			if err == nil || errors.Is(err, ErrNotFound) && !v.filtered {
				x.found(&e, err == nil)
				s.readView = true
			}
		}
	}
	return v.space.in(tx).read(k, value)
}
