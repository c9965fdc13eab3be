package postgres

import "github.com/spacegrid/spacegrid/internal/sys/friend"

type (
	friendAccess  = friend.Access[privateAPI]
	friendMethods = friend.Methods
)

var _ friendAccess = Writer{}.friendAccess

// optionalMethods has the methods of a writer that the pump and the grid look for in a sink, with [friend.As].
// Applications do not call them.
type optionalMethods struct{ w *Writer }

// privateAPI is what the rest of this module may use of this package, and applications may not: see package friend.
type privateAPI struct{}

// OfPart returns a mapping for a table of which a reader loads only a part.
func (privateAPI) OfPart(m Mapping, omit []string, newRows bool) Mapping {
	m.omit, m.newRows = omit, newRows
	return m
}

// OfReader returns a mapping with the settings that only the sink of a reader has: see the private fields of [Mapping].
func (privateAPI) OfReader(m Mapping, follow, shared bool, sqlColumns, counters, bounds []string) Mapping {
	m.follow, m.shared, m.sqlColumns, m.counters, m.bounds = follow, shared, sqlColumns, counters, bounds
	return m
}
