// Package snapshot takes and reads snapshots of all partitions at one moment.
//
// A [Coordinator] on one member makes the cut. It pauses every group's leader, and each captures its
// partitions. When all have answered, it resumes them. If no pause has timed out, there was an instant
// at which all partitions stood still, and the captures are that instant. A transaction that was
// committed then but not finished everywhere is included in full. Callers that arrive together share
// a cut, and each gets a ticket for it.
//
// A member keeps its captures in a [Registry] until all tickets are released or have expired. A [Client]
// reads them there through a [Snapshot]. Captures are not replicated: if a member is lost, so is the
// snapshot, and reads fail with [ErrLost].
//
// Reads of a few keys usually need no snapshot: an [Observation] of each tells whether they belong
// together.
//
// The package knows neither raft nor connections. Package cluster implements [Cluster] and answers
// each [Request]. docs/internals/snapshots.md has the reasoning and the limits.
package snapshot
