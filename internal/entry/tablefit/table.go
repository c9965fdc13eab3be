// Package tablefit compares a Go struct with a table of a database. It is pure.
//
// Both are described as data, which travels between processes as JSON. So a member can judge the struct of a worker, and a
// worker needs no connection to the database.
package tablefit

import "slices"

// Kind is a class of column types that the same Go types can hold.
type Kind string

// The kinds. A column whose type has no mapping has none.
const (
	Bool      Kind = "bool"
	Int       Kind = "int"
	Float     Kind = "float"
	Decimal   Kind = "decimal"
	Text      Kind = "text" // also enums, and all other types that are kept as their text
	UUID      Kind = "uuid"
	Date      Kind = "date"
	TimeOfDay Kind = "time-of-day"
	Time      Kind = "time"
	Bytes     Kind = "bytes"
	Document  Kind = "document" // jsonb
)

// Table is what the catalog says about a table.
type Table struct {
	// Problem says why no space can hold the table, as a sentence that names it. The other fields are then empty.
	Problem string   `json:"problem,omitempty"`
	Columns []Column `json:"columns,omitempty"`
	Key     []string `json:"key,omitempty"`
}

// Column is a column of a table.
type Column struct {
	Name string `json:"name"`
	// Type is as the database shows it.
	Type string `json:"type"`
	// Kind and Bits are those of the elements if Array is set. Kind is empty if the column cannot be read.
	Kind  Kind `json:"kind,omitempty"`
	Bits  int  `json:"bits,omitempty"` // of an Int or a Float
	Array bool `json:"array,omitempty"`
	// Required says that an insert must give a value, and Sequence that it can be drawn.
	Required bool `json:"required,omitempty"`
	Sequence bool `json:"sequence,omitempty"`
}

// Column returns the column of a name, or nil.
func (t *Table) Column(name string) *Column {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name }); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}

// Readable returns the names of the columns that can be read, or nil if that is all of them.
func (t *Table) Readable() (names []string) {
	for _, c := range t.Columns {
		if c.Kind != "" {
			names = append(names, c.Name)
		}
	}
	if len(names) == len(t.Columns) {
		return nil
	}
	return names
}
