// Package postgres is the PostgreSQL source of data readers. It checks existing tables, loads them
// by COPY, follows them by logical replication with pgoutput, and looks up rows by key.
// Applications do not call it: they define a reader, as docs/readers.md describes.
//
// # Load and follow
//
// A load creates a publication and a replication slot, and copies the tables in the snapshot that
// the slot exports. Following starts at the slot's position, so every transaction is in exactly one
// of the two. The slot is confirmed only up to the position that the grid reports as stored.
//
// The log does not always have enough to build an entry: it omits generated columns and unchanged
// large values, and cannot evaluate a table's where. Such rows are read from the table, in batches.
// They may then be newer than the position, and converge because their later changes follow.
//
// # Changes that the log does not show
//
// PostgreSQL replicates no DDL, so the catalog is polled, and every query checks that the columns
// are still those that were described. If entries may differ from their rows without a log record, as
// when a column is added or a partition detached, the table is stale: the grid reads it again in
// pages, while following goes on. Following fails if a listed column is renamed or gets a type that
// does not hold the old one, until that is resolved.
//
// Positions, retries, dead letters and the comparison of a table with its space belong to the grid.
package postgres
