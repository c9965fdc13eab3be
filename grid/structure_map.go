package grid

import (
	"context"
	"iter"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Map is a handle to a map from names to values, which Redis clients see as a hash. See [List] for
// what all structures have in common.
//
// A small hash that a Redis client has written is an entry of fields. A Map reads it as it is, but
// its first write turns it into a structure, which filters and indexes do not see.
type Map[V any] struct{ structureRef }

// MapField is a field of a [Map].
type MapField[V any] struct {
	Name  string
	Value V
}

// MapOf returns a handle to the map under a key of a space. It sends no request.
func MapOf[V any](g *Grid, spaceName, key string) Map[V] {
	return Map[V]{structureRef{g: g, space: spaceName, key: []byte(key), kind: structure.Map}}
}

// In returns the map as a transaction sees it.
func (m Map[V]) In(tx *Tx) Map[V] {
	m.tx = tx
	return m
}

// Put sets a field, and reports whether it is new.
func (m Map[V]) Put(ctx context.Context, name string, v V) (bool, error) {
	value, err := Marshal(v)
	if err != nil {
		return false, err
	}
	r, err := m.do(ctx, &structure.Put{Kind: m.kind, Elements: []structure.Element{{ID: []byte(name), Value: value}}})
	return r.Count > 0, err
}

// Get returns the value of a field, or ErrNotFound. It converts as [Unmarshal] does, so the text "5"
// of a Redis client can be read as a number.
func (m Map[V]) Get(ctx context.Context, name string) (v V, _ error) {
	value, _, err := m.get(ctx, []byte(name), false)
	if err != nil {
		return v, err
	}
	return typed.DecodeValue[V](value)
}

// Remove removes fields, and returns how many were there.
func (m Map[V]) Remove(ctx context.Context, names ...string) (int, error) {
	ids, err := typed.EncodeElements(names)
	if err != nil {
		return 0, err
	}
	return m.remove(ctx, ids)
}

// All yields the fields in no particular order.
func (m Map[V]) All(ctx context.Context) iter.Seq2[MapField[V], error] {
	return paged(func() pager { return m.pagesByHash(ctx) }, func(x structure.Element) (MapField[V], error) {
		v, err := typed.DecodeValue[V](x.Value)
		return MapField[V]{string(x.ID), v}, err
	})
}
