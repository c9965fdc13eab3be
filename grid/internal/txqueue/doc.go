// Package txqueue implements the per-key queues of hot keys in Grid.Transact.
//
// Under optimistic concurrency control, only one of the transactions that read and write an entry
// at the same time can commit. So after the first conflict, the transactions of a handle queue for
// that entry, inside the read that asks for it. They are then committed in batches, as handler
// calls are on a leader: each runs on the uncommitted writes of those before it, and a [MergedCommit]
// makes one transaction of them. Keys that are used together share a queue, so a transaction never
// waits in two of them.
//
// [Queues] holds the queues of a handle, each served by one goroutine. A transaction uses them only through
// its [State], on its own goroutine. The package sees that transaction as a [Transaction], and the grid as a
// [Router].
//
// A queue affects only throughput and ordering, not correctness. Every commit still validates its
// reads. Running a transaction's function, building its operations and retrying it are left to the caller.
package txqueue
