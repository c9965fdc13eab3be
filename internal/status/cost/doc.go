// Package cost counts what the transactions of a unit's function do, and finds its searches that no index serves.
//
// Each function has a [Meter] in every process that runs it. A transaction counts in plain integers, and adds them to
// the meter once, without a lock or an allocation. Meters are read as [Totals], which add up over processes.
//
// A sample of the runs tells which spaces make them span raft groups: see [Spans].
//
// Only a sample of the searches is compared with the indexes of its space. A [Scan] names fields, and never their values.
// Whether it matters is decided where the size of the space is known, in package overview.
package cost
