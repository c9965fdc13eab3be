// Package pgoracle checks that a grid and its PostgreSQL tables never differ in silence.
//
// A seed gives a [Schema] with its [Settings], and a [Generator] of rounds and transactions. The schema exists twice. The grid
// writes one copy, and each transaction runs as SQL on the other, the reference. What PostgreSQL does with it there is the
// [Verdict]. After each round, [Compare] checks the promises:
//
//   - If pump flush and reader wait succeed, entries and rows are equal in both directions.
//   - If they fail, the reason is a transaction that the reference has refused, or a field without a column.
//   - A transaction is in the tables as it is in the reference, or all its changes are dead letters.
//
// A seed also gives a [Constrained] schema, on which the grid must refuse exactly the transactions that the reference refuses.
// [DrawRouted] routes most of its tables.
//
// A third kind of schema, [Counted], has counters with bounds to which SQL adds too, and a model of what is rejected.
// A fourth, [Framework], has what frameworks write, and the grid must judge its transactions as SQL does, by itself or by waiting.
//
// This package is pure. The tests with the build tag proof run it against the program and a real server.
//
// A new setting is a field of [Settings] or [Table], which [Schema.Config] writes. A new fault or another writer is an [Event].
package pgoracle
