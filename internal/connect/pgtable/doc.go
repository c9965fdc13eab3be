// Package pgtable reads PostgreSQL's catalog, and converts between the rows of an existing table and
// the entries of a space. Imports, readers and the PostgreSQL sink share it, so a row that is loaded
// and written back is the same row.
//
//   - [Describe] reads a [Table] from the catalog.
//   - [Type] converts one value from and to PostgreSQL's text form, which COPY, pgoutput and
//     queries all produce. The session must run with [Settings].
//   - [Codec] converts whole rows and their keys.
//
// # The catalog
//
// No other package queries the catalog for tables, columns, types, indexes, constraints, triggers or
// rules. Replication slots, sessions and settings are left to the callers.
//
//   - [ReadConstraints] reads all for which some tables may refuse a write, in one batch.
//   - [ForeignKeyFacts] is the result of every query that lists foreign keys.
//   - [DescribeForStructs] and [ReadSchema] read a [StructTable], to compare a Go struct with its
//     table or to generate one.
//   - Constants whose names end in Query are whole statements, which callers run with their own
//     retries and batches. Others, such as [ColumnsVersion], are parts of a caller's statement.
//
// # Values
//
// An entry has one field for each column, and NULL is nil. A domain is treated as its base type.
//
//	boolean                   bool
//	smallint, integer, bigint integer; so is numeric(p,0) up to 18 digits
//	numeric                   string with all digits
//	real, double precision    float; NaN and -0 are the strings "NaN" and "-0"
//	timestamptz, timestamp    time; a timestamp without a zone is read as UTC
//	bytea                     bytes
//	char(n)                   string without the padding
//	jsonb                     the document as maps, lists and scalars
//	arrays                    list, nested for each dimension
//	all others                string with the text form: date, time, interval, uuid, enum, json, inet…
//
// The timestamps infinity and -infinity become the last nanosecond of the year 9999 and the second
// of the year 0, which no other timestamp maps to. Timestamps outside these years, and arrays whose
// lower bound is not 1, stay strings. A jsonb document that has no exact value, such as JSON null
// or one with a 30-digit number, becomes the map {"$json": its text}.
//
// # Keys
//
// The key of one column is its value as text: 17, ann, 2024-01-02T03:04:05Z. The values of several
// columns are joined by colons, with a backslash before each : and \ in them. With a routing column,
// the key begins with that column's value as its {tag}. Without one, braces in a value are part of
// the key like other characters: they choose the partition, and are never stripped.
package pgtable
