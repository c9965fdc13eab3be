// Package repo keeps the scheduled backups of one grid in a [Bucket], and restores them to a point in time.
//
// A repository has full snapshots and a log of numbered objects with the changes in between. The newest
// log object, the [Head], is also the catalog: it lists the spans of time that can be restored, and their
// snapshots. A [Writer] appends with conditional puts, so the catalog changes atomically, and a writer
// that has been replaced fails at its next put.
//
// A [Mark] in the log is a cut of all partitions at one moment. A restore applies whole marks as far as it
// can, continues by the time of each change, and then completes the transactions that it has begun.
//
// The package knows neither clusters nor networks. docs/format/backup.md describes the objects.
package repo
