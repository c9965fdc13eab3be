package grid

import (
	"reflect"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Txn is the older form of [Tx]; new code takes a Tx, as a processingunit.Method does. Txn is the
// transaction that a [Handler] receives, and adds the key of the request. It is valid until the
// handler returns.
type Txn struct{ *Tx }

// Key returns the key that the request was routed by.
func (tx *Txn) Key() []byte { return tx.handler.call.Key }

// Read is [Tx.Read].
func (tx *Txn) Read(spaceName string, key []byte) (Entry, error) { return tx.Tx.Read(spaceName, key) }

// Write is [Tx.Write].
func (tx *Txn) Write(spaceName string, e Entry) error { return tx.Tx.Write(spaceName, e) }

// Delete is [Tx.Delete].
func (tx *Txn) Delete(spaceName string, key []byte) (bool, error) {
	return tx.Tx.Delete(spaceName, key)
}

// ReadIn is the older form of [Space.In] followed by [TxSpace.Read]. It returns the value under a
// key of a space of structs, inside a transaction, or ErrNotFound.
func ReadIn[T any](tx *Txn, spaceName string, key any) (T, error) {
	var v T
	err := readIn(tx.Tx, spaceName, key, &v)
	return v, err
}

// readIn fills the struct that v points to.
func readIn(tx *Tx, spaceName string, key, v any) error {
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return err
	}
	c, err := typed.CodecIn(reflect.TypeOf(v).Elem(), def)
	if err != nil {
		return err
	}
	k, err := Key(c.KeyArgument(def, key))
	if err != nil {
		return err
	}
	e, err := tx.read(spaceName, k, true)
	if err != nil {
		return err
	}
	return c.Decode(space.Entry{Key: k, Value: e.Value, Kind: e.Kind}, v)
}

// WriteIn is the older form of [Space.In] followed by [TxSpace.Write]. It writes a value under its
// key, inside a transaction, in the same way.
func WriteIn[T any](tx *Txn, spaceName string, v T) error {
	return writeIn(tx.Tx, spaceName, &v)
}

// writeIn writes the struct that v points to.
func writeIn(tx *Tx, spaceName string, v any) error {
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return err
	}
	c, err := typed.CodecIn(reflect.TypeOf(v).Elem(), def)
	if err != nil {
		return err
	}
	if c.Draws(def, v, nil) {
		return (&spaceCore{goType: c.GoType, g: tx.gridHandle(), def: *def, codec: c}).in(tx).write(v, nil)
	}
	e, err := c.Encode(def, v)
	if err != nil {
		return err
	}
	if def.Source.Number == 0 {
		return tx.writeTyped(def, nil, &c, v, e, false)
	}
	return tx.writeTyped(def, def, &c, v, e, false)
}
