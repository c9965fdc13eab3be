// Package counter has the arithmetic of counters: columns of a shared table to which both the grid and SQL add.
//
// A [Set] names the counters of one table, and the [Bound]s on them. The partition, the sink and the reader all decide
// by this package, so they agree on what a change adds and on which write breaks a bound. Null counts as 0. The package
// is pure.
package counter
