package grid

import (
	"context"
	"iter"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// List is a handle to a list of values, which Redis clients see as a list.
//
// The following holds for List, [HashSet], [SortedSet], [Map] and [Stream]:
//
//   - A structure is one entry of a space. It exists from its first element to its last, and a key
//     without an entry is an empty structure. Another kind of entry under the key is ErrWrongKind.
//   - Each method is atomic and linearizable, except for iterators. They fetch pages as they go, and
//     yield each element that is there throughout exactly once. An element that does not decode is
//     yielded as an ErrWrongKind, and the loop may continue. Any other error ends it.
//   - Strings and byte slices are stored as they are, numbers in lists and sets as decimal text, and
//     all else as by [Marshal]. An element has at most 1 MiB, and one call changes at most 65,536.
//   - A handle is a small value, and is safe for concurrent use. In returns one whose methods run in a
//     transaction or handler. They use its context instead of their own, and never wait.
//   - The grid must be at level 10, and the space partitioned and of shape any, like [DefaultSpace].
type List[T any] struct{ structureRef }

// ListOf returns a handle to the list under a key of a space. It sends no request.
func ListOf[T any](g *Grid, spaceName, key string) List[T] {
	return List[T]{structureRef{g: g, space: spaceName, key: []byte(key), kind: structure.List}}
}

// In returns the list as a transaction sees it.
func (l List[T]) In(tx *Tx) List[T] {
	l.tx = tx
	return l
}

// Reversed returns the same list with front and back exchanged: Push adds to the front, Pop removes
// from the back, and indexes and All begin at the back.
func (l List[T]) Reversed() List[T] {
	l.reversed = !l.reversed
	return l
}

// Push adds values to the back, and returns the new length.
func (l List[T]) Push(ctx context.Context, values ...T) (int, error) {
	items, err := typed.EncodeElements(values)
	if err != nil {
		return 0, err
	}
	r, err := l.do(ctx, &structure.Push{Values: items, Front: l.reversed})
	return r.Len, err
}

// Pop removes and returns the value at the front. It blocks until there is one, also through
// failovers, or returns the cause of ctx. A removal that is under way is completed even if ctx ends.
// In a transaction an empty list is ErrNotFound.
//
// Each value goes to one caller, and is lost if that process dies, or gets ErrIndeterminate. A value
// that does not decode is still removed, and is returned in an [*UnfitError].
func (l List[T]) Pop(ctx context.Context) (T, error) { return l.popped(l.pop(ctx, true)) }

// TryPop is Pop without waiting: an empty list is ErrNotFound.
func (l List[T]) TryPop(ctx context.Context) (T, error) { return l.popped(l.pop(ctx, false)) }

func (l List[T]) popped(x structure.Element, err error) (v T, _ error) {
	if err != nil {
		return v, err
	}
	return typed.DecodePopped[T](l.key, x.Value)
}

// At returns the value at an index, or ErrNotFound. A negative index counts from the back, where -1
// is the last.
func (l List[T]) At(ctx context.Context, index int) (v T, _ error) {
	i := l.stored(index)
	r, err := l.do(ctx, &structure.Read{Kind: l.kind, Span: structure.Span{Start: i, Stop: i}})
	x, err := firstElement(r.Elements, err)
	if err != nil {
		return v, err
	}
	return typed.DecodeElement[T](x.Value)
}

// stored converts an index of this handle to one of the stored list.
func (l List[T]) stored(index int) int64 {
	if l.reversed {
		return -1 - int64(index)
	}
	return int64(index)
}

// Set replaces the value at an index. It returns ErrNotFound if the list is empty, and otherwise
// ErrRange if there is no such index.
func (l List[T]) Set(ctx context.Context, index int, v T) error {
	item, err := typed.EncodeElement(v)
	if err == nil {
		_, err = l.do(ctx, &structure.SetAt{Index: l.stored(index), Value: item})
	}
	return err
}

// Remove removes the first value that equals v, and reports whether there was one. It takes time in
// proportion to that value's index.
func (l List[T]) Remove(ctx context.Context, v T) (bool, error) {
	item, err := typed.EncodeElement(v)
	if err != nil {
		return false, err
	}
	r, err := l.do(ctx, &structure.RemoveValue{Value: item, Reverse: l.reversed, Limit: 1})
	return r.Count > 0, err
}

// Trim keeps only the values from index start to stop, both included. Trim(ctx, -100, -1) keeps the last 100.
func (l List[T]) Trim(ctx context.Context, start, stop int) error {
	if l.reversed {
		start, stop = stop, start
	}
	_, err := l.do(ctx, &structure.TrimList{Start: l.stored(start), Stop: l.stored(stop)})
	return err
}

// All yields the values from front to back.
func (l List[T]) All(ctx context.Context) iter.Seq2[T, error] {
	return paged(func() pager { return l.pagesByID(ctx, structure.Bound{}) },
		func(x structure.Element) (T, error) { return typed.DecodeElement[T](x.Value) })
}
