// Package view keeps whole spaces in the memory of one process, which is a member or a client.
//
// A [Set] holds the views of one process. A member's set opens a view of every replicated and
// eventual space, and serves them to clients and other members (server.go).
//
// # Committed entries
//
// A [View] has one space.Mirror for each partition, which it fills from a snapshot and keeps current
// from the changelog (follow.go). A member reads the changelog from a replica. A client reads it
// from one member's view, which relays it (relay.go, uplink.go). Views that are filtered, or of a
// partitioned space, always read from replicas.
//
// A stream cannot prove that it is current, because silence looks the same as an idle space. So a
// view regularly asks how far the partitions have come, and leaders answer after a quorum check. Once
// the view has reached those positions, it has every write that was acknowledged before it asked
// (freshness.go). Reads also wait for the process's own writes (own_writes.go). Transactions read some tables
// from a view while its age is within a bound (local_reads.go).
//
// # Pending writes
//
// In an eventual space, a write goes into a pending.Log and is visible at once (eventual.go). Links
// spread the log to the other processes (link.go), the leader of each partition commits it
// (commit.go), and the view drops a write when the changelog shows it as committed. A member with a
// data directory saves writes that stay pending (save.go).
//
// # Locks
//
// Each partition of a view has a read-write lock. It is taken before the lock of the pending log and
// that of the relay.
package view
