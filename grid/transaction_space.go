package grid

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TxSpace is a typed view of a space inside a transaction: see [Space.In].
type TxSpace[T any] struct {
	tx *Tx
	s  *Space[T]
}

// txSpaceCore is a [TxSpace] without its type parameter: see spaceCore.
type txSpaceCore struct {
	tx *Tx
	s  *spaceCore
}

// In returns the view of the space as a transaction sees it.
func (s *Space[T]) In(tx *Tx) TxSpace[T] { return TxSpace[T]{tx, s} }

func (s *spaceCore) in(tx *Tx) txSpaceCore { return txSpaceCore{tx, s} }

// Read returns the value under a key, or ErrNotFound.
func (v TxSpace[T]) Read(key any) (value T, err error) {
	err = v.s.core().in(v.tx).read(key, &value)
	return value, err
}

func (v txSpaceCore) read(key, value any) error {
	k, err := v.s.key(key)
	if err != nil {
		return err
	}
	e, err := v.tx.readGiven(v.s.def.Name, k, false)
	if err != nil {
		return v.tx.failedAt(v.s.def.Name, k, typed.NotFoundIn(&v.s.def, k, err))
	}
	return v.decode(&e, value)
}

// Take removes the entry under a key and returns its value, or ErrNotFound. An entry that does not
// decode into T is not removed, and the transaction may continue after the error.
func (v TxSpace[T]) Take(key any) (T, error) {
	var value T
	err := v.s.core().in(v.tx).take(key, &value)
	return value, err
}

func (v txSpaceCore) take(key, value any) error {
	k, err := v.s.key(key)
	if err != nil {
		return err
	}
	if err := v.read(k, value); err != nil {
		return err
	}
	_, err = v.tx.remove(v.s.def.Name, k, false)
	return err
}

// Write writes a value under its key. If the transaction has read that entry, by key or by filter,
// stored fields that T does not have are preserved, and so are null fields that are still zero.
// To drop them, delete the entry first. The lease restarts and a zero key is drawn, as with [Space.Write].
func (v TxSpace[T]) Write(value T) error { return v.s.core().in(v.tx).write(&value, nil) }

// WriteWith is Write with the option [KeepLease] or [WithLease]. Other options are ErrInvalid.
// KeepLease reads the entry if the transaction has not done so.
func (v TxSpace[T]) WriteWith(value T, options ...WriteOption) error {
	return v.s.core().in(v.tx).write(&value, options)
}

func (v txSpaceCore) write(value any, options []WriteOption) error {
	if err := v.s.checkOpen(); err != nil {
		return err
	}
	if v.draws(value) {
		return v.writeDrawn(value, options, false)
	}
	return v.writeKeyed(value, options)
}

// writeKeyed writes a value that has its key.
func (v txSpaceCore) writeKeyed(value any, options []WriteOption) error {
	current := v.s.current()
	e, err := v.s.codec.Encode(v.s.codec.KeyDefinition(&v.s.def, current), value)
	if err != nil {
		return err
	}
	keepLease := false
	if len(options) > 0 {
		op, err := typed.LeaseOptions("WriteWith", e.Lease, options)
		if err != nil {
			return err
		}
		e.Lease, keepLease = op.Lease, op.Flags&space.FlagKeepLease != 0
	}
	return v.tx.writeTyped(&v.s.def, current, &v.s.codec, value, e, keepLease)
}

// writeTyped writes the encoding of a Go value, merged with the entry if the transaction has read that. current
// may be nil.
func (tx *Tx) writeTyped(def, current *space.Definition, codec *typed.Codec, value any, e Entry, keepLease bool) (err error) {
	if keepLease {
		if _, err := tx.read(def.Name, e.Key, false); err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	x := tx.lookup(txnKey{def.ID, string(e.Key)})
	if x == nil && len(tx.order) > 0 {
		// The space has a different ID if it was recreated since def was read.
		if x, err = tx.touch(def.Name, e.Key); err != nil {
			return err
		}
	}
	present := x != nil && x.present
	var stored []byte
	if present && x.looked && x.entry.Kind == Fields {
		stored = x.entry.Value
		if x.written && x.given != nil { // a default that the program has not seen is not one that it has cleared
			stored = x.given
		}
	}
	if e, err = codec.FinishValue(current, value, e, stored); err != nil {
		return err
	}
	if present && keepLease {
		err = tx.writeKeepingLease(def, x, e)
	} else {
		err = tx.Write(def.Name, e)
	}
	if err == nil {
		tx.noteGiven(current, e.Key, e.Value)
	}
	return err
}

// noteGiven sets txEntry.given, if the space is a table and the transaction has written the entry. current may be nil.
func (tx *Tx) noteGiven(current *space.Definition, key, value []byte) {
	if current == nil || current.Source.Number == 0 {
		return
	}
	if x := tx.lookup(txnKey{current.ID, string(key)}); x != nil && x.written {
		x.given = value
	}
}

func (tx *Tx) writeKeepingLease(def *space.Definition, x *txEntry, e Entry) error {
	lease, keeps := tx.leaseKept(x)
	deadline := x.entry.Deadline
	if err := tx.Write(def.Name, e); err != nil {
		return err
	}
	x.lease, x.keepsLease, x.entry.Deadline = lease, keeps, deadline
	return nil
}

// Query returns the values that match a filter: see [Tx.Query].
func (v TxSpace[T]) Query(f Filter) ([]T, error) {
	c := v.s.core().in(v.tx)
	es, err := c.query(f)
	return decodeAll[T](c, es, err)
}

func (v txSpaceCore) query(f Filter) ([]Entry, error) {
	if err := v.s.checkOpen(); err != nil {
		return nil, err
	}
	return v.tx.query(&v.s.typed, v.s.bound(f), false)
}

// decodeAll decodes the result of a query, or passes on its error.
func decodeAll[T any](v txSpaceCore, es []Entry, err error) ([]T, error) {
	if err != nil {
		return nil, err
	}
	values := make([]T, len(es))
	for i := range es {
		if err := v.decode(&es[i], &values[i]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// First returns one value that matches a filter, or ErrNotFound: see [Tx.First].
func (v TxSpace[T]) First(f Filter) (T, error) {
	var value T
	err := v.s.core().in(v.tx).first(f, &value)
	return value, err
}

func (v txSpaceCore) first(f Filter, value any) error {
	if err := v.s.checkOpen(); err != nil {
		return err
	}
	e, err := v.tx.first(&v.s.typed, v.s.bound(f))
	if err != nil {
		return err
	}
	return v.decode(&e, value)
}

// Change changes the entry under a key and returns its new value: see [Tx.Change]. Mutations are
// checked against T as in [Space.Change]. If the result still does not decode into T, the error is
// ErrWrongKind and the change remains part of the transaction.
func (v TxSpace[T]) Change(key any, parts ...ChangePart) (T, error) {
	var value T
	err := v.s.core().in(v.tx).change(key, parts, &value)
	return value, err
}

func (v txSpaceCore) change(key any, parts []ChangePart, value any) error {
	if err := v.s.checkOpen(); err != nil {
		return err
	}
	e, err := v.tx.change(v.s.def.Name, v.s.keyArgument(key), v.s.codec.KeyField, v.s.checked(parts))
	if err != nil {
		return err
	}
	return v.decode(&e, value)
}

// Delete removes the entry under a key and reports whether there was one.
func (v TxSpace[T]) Delete(key any) (bool, error) {
	return v.s.core().in(v.tx).remove(key)
}

func (v txSpaceCore) remove(key any) (bool, error) {
	k, err := v.s.key(key)
	if err != nil {
		return false, err
	}
	return v.tx.Delete(v.s.def.Name, k)
}

// decode fills value from an entry that the program gets to see.
func (v txSpaceCore) decode(e *Entry, value any) error {
	v.tx.noteGiven(v.s.current(), e.Key, nil)
	return v.s.codec.DecodeEntry(*e, value)
}
