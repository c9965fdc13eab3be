package grid

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// HashSet is a handle to an unordered set of values, which Redis clients see as a set. Values are
// equal if their stored forms are. See [List] for what all structures have in common.
type HashSet[T any] struct{ structureRef }

// SetOf returns a handle to the set under a key of a space. It sends no request.
func SetOf[T any](g *Grid, spaceName, key string) HashSet[T] {
	return HashSet[T]{structureRef{g: g, space: spaceName, key: []byte(key), kind: structure.Set}}
}

// In returns the set as a transaction sees it.
func (s HashSet[T]) In(tx *Tx) HashSet[T] {
	s.tx = tx
	return s
}

// Add adds members, and returns how many were new.
func (s HashSet[T]) Add(ctx context.Context, members ...T) (int, error) {
	ids, err := typed.EncodeElements(members)
	if err != nil {
		return 0, err
	}
	put := &structure.Put{Kind: s.kind, Elements: make([]structure.Element, len(ids))}
	for i, id := range ids {
		put.Elements[i].ID = id
	}
	r, err := s.do(ctx, put)
	return r.Count, err
}

// Remove removes members, and returns how many were there.
func (s HashSet[T]) Remove(ctx context.Context, members ...T) (int, error) {
	ids, err := typed.EncodeElements(members)
	if err != nil {
		return 0, err
	}
	return s.remove(ctx, ids)
}

// Contains reports whether a value is a member.
func (s HashSet[T]) Contains(ctx context.Context, member T) (bool, error) {
	id, err := typed.EncodeElement(member)
	if err != nil {
		return false, err
	}
	if _, _, err = s.get(ctx, id, false); errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// TryPop removes and returns a random member, or returns ErrNotFound. See [List.Pop] for its guarantees.
func (s HashSet[T]) TryPop(ctx context.Context) (v T, _ error) {
	x, err := firstElement(s.consume(ctx, &structure.PopRandom{Count: 1, Seed: rand.Uint64()}))
	if err != nil {
		return v, err
	}
	return typed.DecodePopped[T](s.key, x.ID)
}

// All yields the members in no particular order.
func (s HashSet[T]) All(ctx context.Context) iter.Seq2[T, error] {
	return paged(func() pager { return s.pagesByHash(ctx) },
		func(x structure.Element) (T, error) { return typed.DecodeElement[T](x.ID) })
}
