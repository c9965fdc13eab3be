// Package columnrule describes what a database does to the columns of a table that the grid owns: their defaults, and the
// state of a migration. A reader derives the rules, the definition of a space carries them, and partitions and the sink follow them.
package columnrule

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Rules is a set of facts about the column behind a field.
type Rules uint8

// The rules of a Column. Under any of them but Added, a write that leaves the field out keeps its value.
const (
	// Computed says that the database gives the column a value. An entry that lacks the field has yet to get it.
	Computed Rules = 1 << iota
	// Drawn says that its default is not constant, so a new entry cannot know it.
	Drawn
	// Stale says that entries may have outdated values, so clients cannot change the field.
	Stale
	// Held says that the sink refuses the changes of the field, because they rest on outdated values.
	Held
	// Renamed says that the column has the name NewName now, so clients cannot set the field.
	Renamed
	// Forwarded says that the sink writes earlier changes of the field to the column NewName.
	Forwarded
	// Added says that the column of a shared table is new. An entry whose field is absent or zero may have yet to get its value.
	Added

	allRules = Added<<1 - 1
)

// KeyRule says where the database takes the value of a key column from if an insert gives none.
type KeyRule string

// The key rules. A default of zero counts as none.
const (
	NoKeyDefault KeyRule = ""
	KeySequence  KeyRule = "sequence" // the one from which the grid draws the table's ids
	KeyDefault   KeyRule = "default"  // anything else
)

// Column says what the database does to the column behind a top-level field.
type Column struct {
	Field   string // a name, not a path
	Rules   Rules
	Default []byte // the encoded value that a new entry gets, or nil
	NewName string
	// Key is set in an item of its own, without the fields above but Field. It is encoded in place of NewName.
	Key KeyRule
}

// Patch replaces a top-level field that still has the value Old. A nil value is an absent field.
type Patch struct {
	Field    string
	Old, New []byte
}

// Table has the columns of one table. It is kept encoded, so that it is immutable and comparable. The zero value knows nothing.
type Table struct{ encoded string }

// NewTable returns the given columns without those that have no rules. version identifies the state of the
// catalog that they describe, or is 0 if none is known.
func NewTable(version uint64, list []Column) Table {
	b := binary.AppendUvarint(nil, version)
	for _, c := range list {
		if c.Rules != 0 || c.Key != NoKeyDefault {
			b = append(appendPrefixed(b, []byte(c.Field)), byte(c.Rules))
			b = appendPrefixed(appendPrefixed(b, c.Default), []byte(c.NewName+string(c.Key)))
		}
	}
	return Table{encoded: string(b)}
}

// Decode returns the table whose [Table.Encoded] is b, and false if b is empty or malformed.
func Decode(b []byte) (Table, bool) {
	if _, ok := decodeColumns(b); !ok {
		return Table{}, false
	}
	return Table{encoded: string(b)}, true
}

// Encoded returns the encoding, which is empty for the zero value.
func (t Table) Encoded() string { return t.encoded }

// Version returns the version that NewTable was given.
func (t Table) Version() uint64 {
	version, _ := binary.Uvarint([]byte(t.encoded[:min(len(t.encoded), binary.MaxVarintLen64)]))
	return version
}

// List is All without the columns that are only Added, which concerns the sink alone.
func (t Table) List() []Column {
	if list := slices.DeleteFunc(t.All(), func(c Column) bool { return c.Rules == Added }); len(list) > 0 {
		return list
	}
	return nil
}

// All returns the columns that have rules, or nil. The caller may keep the slice.
func (t Table) All() []Column {
	if t.encoded == "" {
		return nil
	}
	list, _ := decodeColumns([]byte(t.encoded)) // NewTable or Decode has made it
	return list
}

// KeyRule returns the rule of the key column behind a field.
func (t Table) KeyRule(field string) KeyRule {
	for _, c := range t.All() {
		if c.Field == field && c.Key != NoKeyDefault {
			return c.Key
		}
	}
	return NoKeyDefault
}

// LacksComputed reports whether the fields of an entry leave out a column to which the database gives values.
func (t Table) LacksComputed(fields []byte) bool {
	return slices.ContainsFunc(t.List(), func(c Column) bool {
		_, given := msgp.Field(fields, c.Field)
		return !given && c.Rules&Computed != 0
	})
}

// Checksum returns a hash of the encoding.
func (t Table) Checksum() uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(t.encoded)) // a hash does not fail
	return h.Sum32()
}

func decodeColumns(b []byte) (list []Column, ok bool) {
	_, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, false
	}
	for b = b[n:]; len(b) > 0; {
		var c Column
		if c, b, ok = cutColumn(b); !ok {
			return nil, false
		}
		list = append(list, c)
	}
	return list, true
}

func cutColumn(b []byte) (c Column, rest []byte, ok bool) {
	field, b, ok := cutPrefixed(b)
	if !ok || len(b) == 0 {
		return Column{}, nil, false
	}
	c = Column{Field: string(field), Rules: Rules(b[0])}
	if c.Default, b, ok = cutPrefixed(b[1:]); !ok {
		return Column{}, nil, false
	}
	newName, rest, ok := cutPrefixed(b)
	if c.NewName = string(newName); c.Rules == 0 {
		c.NewName, c.Key = "", KeyRule(newName)
	}
	return c, rest, ok && c.Rules <= allRules && (c.Default == nil || msgp.IsCanonical(c.Default))
}

func appendPrefixed(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// cutPrefixed splits off a length and that many bytes. An empty value is nil.
func cutPrefixed(b []byte) (value, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	if b = b[n:]; size == 0 {
		return nil, b, true
	}
	return b[:size:size], b[size:], true
}
