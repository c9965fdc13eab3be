package space

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// fieldColumns is the numbered field of a definition that has Source.Columns.
const fieldColumns = 48

// ColumnRule is a set of facts about the column behind a field.
//
// Deprecated: It is internal to the grid.
type ColumnRule uint8

// The rules of a Column. Under any of them, a write that leaves the field out keeps its value.
const (
	// ColumnComputed says that the database gives the column a value. An entry that lacks the field has yet to get it.
	ColumnComputed ColumnRule = 1 << iota
	// ColumnDrawn says that its default is not constant, so a new entry cannot know it.
	ColumnDrawn
	// ColumnStale says that entries may have outdated values, so clients cannot change the field.
	ColumnStale
	// ColumnHeld says that the sink refuses the changes of the field, because they rest on outdated values.
	ColumnHeld
	// ColumnRenamed says that the column has the name NewName now, so clients cannot set the field.
	ColumnRenamed
	// ColumnForwarded says that the sink writes earlier changes of the field to the column NewName.
	ColumnForwarded

	allColumnRules = ColumnForwarded<<1 - 1
)

// Column says what the database does to the column behind a top-level field.
//
// Deprecated: It is internal to the grid.
type Column struct {
	Field   string // a name, not a path
	Rules   ColumnRule
	Default []byte // the encoded value that a new entry gets, or nil
	NewName string
}

// Columns is what a reader knows of a table that the grid owns. Like Limits it is kept encoded. The zero value
// knows nothing. Any other needs LevelTables.
//
// Deprecated: It is internal to the grid.
type Columns struct{ encoded string }

// NewColumns returns the given columns without those that have no rules. version identifies the state of the
// catalog that they describe, or is 0 if none is known.
//
// Deprecated: It is internal to the grid.
func NewColumns(version uint64, list []Column) Columns {
	b := binary.AppendUvarint(nil, version)
	for _, c := range list {
		if c.Rules != 0 {
			b = append(appendString(b, c.Field), byte(c.Rules))
			b = appendString(appendBytes(b, c.Default), c.NewName)
		}
	}
	return Columns{encoded: string(b)}
}

// Version returns the version that NewColumns was given.
func (c Columns) Version() uint64 {
	version, _ := binary.Uvarint([]byte(c.encoded[:min(len(c.encoded), binary.MaxVarintLen64)]))
	return version
}

// List returns the columns that have rules, or nil. The caller may keep the slice.
func (c Columns) List() []Column {
	if c.encoded == "" {
		return nil
	}
	return decodeColumns(&decoder{b: []byte(c.encoded)})
}

// checksum is never 0.
func (c Columns) checksum() Seq {
	h := fnv.New32a()
	_, _ = h.Write([]byte(c.encoded)) // a hash does not fail
	return Seq(h.Sum32()) + 1
}

// GobEncode implements gob.GobEncoder, as Limits does.
func (c Columns) GobEncode() ([]byte, error) { return []byte(c.encoded), nil }

// GobDecode implements gob.GobDecoder. It fails with a *CorruptError if b is malformed.
func (c *Columns) GobDecode(b []byte) error {
	if *c = (Columns{}); len(b) == 0 {
		return nil
	}
	from := decoder{b: b}
	if read := readColumns(&from); !from.failed {
		*c = read
		return nil
	}
	return &CorruptError{What: "columns of a space"}
}

func decodeColumns(from *decoder) (list []Column) {
	for from.uvarint(); len(from.b) > 0; {
		c := Column{Field: from.string(), Rules: ColumnRule(from.u8()), Default: from.bytes(), NewName: from.string()}
		if len(c.Default) == 0 {
			c.Default = nil
		}
		if c.Rules > allColumnRules || c.Default != nil && !msgp.IsCanonical(c.Default) {
			from.fail()
		}
		list = append(list, c)
	}
	return list
}

// appendColumns appends the numbered field for columns, unless they are zero.
func appendColumns(dst []byte, c Columns) []byte {
	if c.encoded == "" {
		return dst
	}
	return appendString(binary.AppendUvarint(dst, fieldColumns), c.encoded)
}

// readColumns reads the value of that field.
func readColumns(from *decoder) Columns {
	c := Columns{encoded: string(from.b)}
	decodeColumns(from)
	return c
}
