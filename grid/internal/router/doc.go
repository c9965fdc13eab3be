// Package router is the client side of a cluster. It finds the leader of a partition, sends
// commands and reads to it, and retries them until their outcome is known. It accesses members only
// through rpc.Service.
//
// # Retries
//
// A [Router] has one session in every partition. The session gives each command an identity, and
// the partition keeps a deduplication record under that identity, so a retry cannot apply a command
// twice. Before its first command, the router learns the partition's history and clock in a
// handshake (rpc.Service.Hello).
//
// # Batching
//
// Concurrent calls to one raft group share a request (requestBatcher). Under high concurrency,
// plain writes to one partition also share a command (coalescedCommand). Calls of handlers for a
// hot key share a request too (callBatcher). A call that fails in a batch is retried alone.
//
// # Files
//
//   - router.go, session.go: commands and their identities
//   - batcher.go, batcher_read.go, coalesce.go, flush_barrier.go: batching
//   - retry_loop.go, leader_search.go: which member to try next, and finding a new leader
//   - verdict.go: whether a rejection proves that a command had no effect
//   - lock_retry.go: retrying operations that hit a transaction's lock
//   - read.go, aggregate.go, follow.go: reads and change streams
//   - invoke.go, call_batch.go: calls of handlers
//   - wait.go, any.go: blocking takes and claims, in one partition or in all
//   - txn.go, coordinator.go, resolve.go: transactions across partitions
//   - topology.go, binding.go, table_refresher.go: a remote client's view of the cluster
//   - forward.go: forwarding requests for partitions that have moved
package router
