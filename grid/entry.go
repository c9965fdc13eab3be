package grid

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/msgp"
)

// Version is an entry's version: the sequence number of the change that wrote it, within its
// partition. It never repeats within a partition's history.
type Version = space.Seq

// Kind is the encoding of an entry's value.
type Kind = space.Kind

// The kinds of a value.
const (
	Bytes  = space.KindBytes  // opaque bytes
	Fields = space.KindFields // a canonical msgpack map of named fields
)

// Forever requests a lease that never expires, even in a space with a default lease.
const Forever = space.Forever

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

func entryOf(e space.Entry) Entry {
	return Entry{Key: e.Key, Value: e.Value, Kind: e.Kind, Version: e.Version, Deadline: e.Deadline}
}

// Field returns the value of a field as a Go value (see msgp for the types), and
// whether the entry has it.
func (e Entry) Field(name string) (any, bool) {
	if e.Kind != Fields {
		return nil, false
	}
	b, ok := msgp.Field(e.Value, name)
	if !ok {
		return nil, false
	}
	v, err := msgp.Decode(b)
	return v, err == nil
}

// FieldsOf encodes named fields as the canonical value of an entry. The values may be nil,
// booleans, integers, floats, strings, []byte, time.Time, and []any or map[string]any of these.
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
