// Package readers fills spaces from the tables of databases, through a source.Source.
//
// Every member has a [Manager]. It checks and verifies readers, looks up rows that a partition's
// leader misses, and runs the readers that this member hosts.
//
// # Exactly once in effect
//
// Each partition has a position entry for each reader. A command that brings changes also advances
// the position, with compare-and-set on the entry's version, and changes at or before a partition's
// position are skipped. A new host first rewrites every position with its term, which fences the
// commands of earlier hosts that are still in flight.
//
// The database may discard its log only up to a checkpoint: a position that all partitions have
// recorded and the stores have flushed. If the grid is behind the log all the same, as after a
// restore, the source says so, and the tables are loaded again.
//
// # Loads
//
// A load is mark and sweep. It takes the space off the list of loaded spaces in every position, writes
// every row, removes the entries that are older than the load, and lists the space again. A table
// that the grid owns is loaded only into partitions that do not list it, so a load never overwrites
// what a client has written.
//
// # Altered tables
//
// A change of a table or of the reader's settings ends the host's attempt. The next one updates the
// spaces' declared fields, and then works in the background while all spaces serve: it refreshes the
// followed tables that the source calls stale, and fills added columns into the entries of the others.
package readers
