package grid

import "github.com/spacegrid/spacegrid/grid/space"

// TxSpace is a typed view of a space inside of a transaction: see [Space.In].
type TxSpace[T any] struct {
	tx *Tx
	s  *Space[T]
}

// In returns the view of the space as a transaction sees it.
func (s *Space[T]) In(tx *Tx) TxSpace[T] { return TxSpace[T]{tx, s} }

// Read returns the value under a key, or ErrNotFound.
func (v TxSpace[T]) Read(key any) (value T, err error) {
	k, err := Key(key)
	if err != nil {
		return value, err
	}
	return v.decoded(v.tx.read(v.s.def.Name, k, false))
}

// Take removes the entry under a key and returns its value, or ErrNotFound. An
// entry that does not fit T stays: the function that runs the transaction may go on
// after the error.
func (v TxSpace[T]) Take(key any) (T, error) {
	k, err := Key(key)
	if err != nil {
		var none T
		return none, err
	}
	value, err := v.Read(k)
	if err == nil {
		_, err = v.tx.remove(v.s.def.Name, k, false)
	}
	return value, err
}

// Write writes a value under its key.
func (v TxSpace[T]) Write(value T) error {
	e, err := v.s.entry(&value)
	if err != nil {
		return err
	}
	return v.tx.Write(v.s.def.Name, e)
}

// Query returns the values that pass a filter: see [Tx.Query].
func (v TxSpace[T]) Query(f Filter) ([]T, error) {
	es, err := v.tx.query(&v.s.typed, f, false)
	if err != nil {
		return nil, err
	}
	values := make([]T, len(es))
	for i, e := range es {
		if err := v.s.codec.decode(space.Entry{Value: e.Value, Kind: e.Kind}, &values[i]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// First returns one value that passes a filter, or ErrNotFound: see [Tx.First].
func (v TxSpace[T]) First(f Filter) (T, error) { return v.decoded(v.tx.first(&v.s.typed, f)) }

// Change changes the entry under a key and returns what it has become: see [Tx.Change]. If
// that does not fit T, the error is ErrWrongKind and the change is part of the transaction.
func (v TxSpace[T]) Change(key any, parts ...ChangePart) (T, error) {
	return v.decoded(v.tx.change(v.s.def.Name, key, v.s.codec.keyField, parts))
}

// Delete removes the entry under a key and reports whether there was one.
func (v TxSpace[T]) Delete(key any) (bool, error) {
	k, err := Key(key)
	if err != nil {
		return false, err
	}
	return v.tx.Delete(v.s.def.Name, k)
}

func (v TxSpace[T]) decoded(e Entry, err error) (T, error) {
	var value T
	if err == nil {
		err = v.s.codec.decode(space.Entry{Value: e.Value, Kind: e.Kind}, &value)
	}
	return value, err
}
