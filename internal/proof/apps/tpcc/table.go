package tpcc

import (
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// table lets both workloads share their transactions. Routing is a tag, so a routed table has another struct R, which converts to and
// from T. Without routing, each method only calls that of the space.
type table[T, R any] struct {
	plain  *grid.Space[T] // nil if the table is routed
	routed *grid.Space[R]
	to     func(T) R
	from   func(R) T
}

func plainTable[T, R any](u *processingunit.Unit, name string) table[T, R] {
	return table[T, R]{plain: processingunit.Table[T](u, name, processingunit.GridOwns)}
}

func routedTable[T, R any](u *processingunit.Unit, name string, to func(T) R, from func(R) T) table[T, R] {
	return table[T, R]{routed: processingunit.Table[R](u, name, processingunit.GridOwns), to: to, from: from}
}

func (t *table[T, R]) read(tx *grid.Tx, key any) (T, error) {
	if t.plain != nil {
		return t.plain.In(tx).Read(key)
	}
	v, err := t.routed.In(tx).Read(key)
	return t.from(v), err
}

func (t *table[T, R]) change(tx *grid.Tx, key any, parts ...grid.ChangePart) (T, error) {
	if t.plain != nil {
		return t.plain.In(tx).Change(key, parts...)
	}
	v, err := t.routed.In(tx).Change(key, parts...)
	return t.from(v), err
}

func (t *table[T, R]) write(tx *grid.Tx, v T) error {
	if t.plain != nil {
		return t.plain.In(tx).Write(v)
	}
	return t.routed.In(tx).Write(t.to(v))
}

func (t *table[T, R]) insert(tx *grid.Tx, v T) error {
	if t.plain != nil {
		return t.plain.In(tx).Insert(&v)
	}
	return t.routed.In(tx).Insert(new(t.to(v)))
}

func (t *table[T, R]) remove(tx *grid.Tx, key any) (bool, error) {
	if t.plain != nil {
		return t.plain.In(tx).Delete(key)
	}
	return t.routed.In(tx).Delete(key)
}

func (t *table[T, R]) query(tx *grid.Tx, f grid.Filter) ([]T, error) {
	if t.plain != nil {
		return t.plain.In(tx).Query(f)
	}
	return t.fromAll(t.routed.In(tx).Query(f))
}

func (t *table[T, R]) queryWith(tx *grid.Tx, f grid.Filter, o grid.QueryOptions) ([]T, error) {
	if t.plain != nil {
		return t.plain.In(tx).QueryWith(f, o)
	}
	return t.fromAll(t.routed.In(tx).QueryWith(f, o))
}

func (t *table[T, R]) fromAll(found []R, err error) ([]T, error) {
	all := make([]T, len(found))
	for i := range found {
		all[i] = t.from(found[i])
	}
	return all, err
}
