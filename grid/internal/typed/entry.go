package typed

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Version is an entry's version.
type Version = space.Seq

// Kind is the encoding of an entry's value.
type Kind = space.Kind

// Entry is an untyped entry. You may modify the slices of an entry that you have read without
// affecting the grid. Do not modify those of an entry that you are writing until the write returns.
type Entry struct {
	Key     []byte
	Value   []byte
	Kind    Kind
	Version Version       // set by reads; ignored by writes
	Lease   time.Duration // requested by a write; 0 uses the space's default
	// Deadline is when the lease expires, on the partition's clock, or 0 if it never does.
	Deadline space.Time
}

// EntryOf converts a stored entry, without copying it.
func EntryOf(e space.Entry) Entry {
	return Entry{Key: e.Key, Value: e.Value, Kind: e.Kind, Version: e.Version, Deadline: e.Deadline}
}

// Field returns the value of a field as a Go value (see msgp for the types), and
// whether the entry has it.
func (e Entry) Field(name string) (any, bool) {
	if e.Kind != space.KindFields {
		return nil, false
	}
	b, ok := msgp.Field(e.Value, name)
	if !ok {
		return nil, false
	}
	v, err := msgp.Decode(b)
	return v, err == nil
}

// FieldsOf implements grid.FieldsOf.
func FieldsOf(fields map[string]any) ([]byte, error) {
	b, err := msgp.AppendValue(nil, fields)
	if err != nil {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if _, cause := msgp.AppendValue(nil, fields[name]); cause != nil {
				err = fmt.Errorf("field %q: %w", name, cause)
				break
			}
		}
		return nil, unstorable(err, "use plain values, or a Space of a struct type")
	}
	return b, nil
}

// Template is a query by example: it matches the entries that have all of its fields with equal
// values. Other fields may have any value. Fields are compared as stored, so a Go zero value is not
// a wildcard.
type Template map[string]any

// encode returns the canonical form; nil matches everything.
func (t Template) encode() ([]byte, error) {
	if len(t) == 0 {
		return nil, nil
	}
	b, err := FieldsOf(t)
	if err != nil {
		return nil, fmt.Errorf("template: %w", err)
	}
	return b, nil
}

// EntriesOf is EntryOf for a list.
func EntriesOf(es []space.Entry) []Entry {
	if len(es) == 0 {
		return nil
	}
	list := make([]Entry, len(es))
	for i, e := range es {
		list[i] = EntryOf(e)
	}
	return list
}

// Detach returns e with a key and a value of its own.
func Detach(e Entry) Entry {
	e.Key, e.Value = CopyPair(e.Key, e.Value)
	return e
}

// CopyPair copies a key and a value with one allocation. Nil stays nil.
func CopyPair(key, value []byte) (keyCopy, valueCopy []byte) {
	both := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
	if key != nil {
		keyCopy = both[:len(key):len(key)]
	}
	if value != nil {
		valueCopy = both[len(key):]
	}
	return keyCopy, valueCopy
}
