// Package capacity keeps a member and its spaces within their limits of memory and disk.
//
// # Main types
//
//   - [Manager] measures the member, tells the others when it is short, and refuses growth that a voter has no room for
//     (pressure*.go). It also finds out whether the member's disk is much slower than its peers' (disk_watch.go).
//   - [Evictor] deletes entries of the spaces that have an eviction policy (evict*.go). There is one on each member.
//   - [Archiver] moves entries of the other spaces with a limit to the stores and back, and loads the rows of readers on a
//     miss (archive*.go). There is one for each replica.
//
// Each has a method Admit, which is a gate of the leader's write (write.go in package cluster).
//
// # Guarantees
//
// Limits are enforced by leaders, before they propose, and every eviction goes through the log. So replicas stay equal
// whatever their own limits are. A refused command has had no effect. An entry leaves memory for the archive only after the
// stores have it.
//
// The backlog of sinks is limited by package cluster, and the policies themselves are in packages eviction and growth.
package capacity
