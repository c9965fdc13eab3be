// Package hotkey runs handler calls on the leader of a group, and queues and batches the calls that
// contend for one key.
//
// Handlers use optimistic concurrency control. A handler reads without locks, and its command
// carries a check for every read. Of the calls that read the same version of an entry only one can
// change it; the others abort and run again. On a hot key most of the work would be wasted.
//
// A call therefore takes one of three paths:
//
//   - Without contention, a short call runs in a lane, in turn with others, and they are proposed together (lane.go).
//   - A long one runs alone and proposes its own command (invoke.go).
//   - After it loses a conflict, or if its key already has a queue, it waits in a per-key queue
//     (scheduler.go, queue.go). One goroutine serves the queue in batches (batch.go). Each handler of
//     a batch runs speculatively on the uncommitted writes of those before it (overlay.go, view.go),
//     and their commands are proposed together, under load after a delay (delay.go).
//
// The speculation cannot cause a wrong result: Apply validates the checks of every command, so a
// wrong guess aborts and is retried. A handler error that produces no command is validated on the
// leader instead (refusal.go).
//
// A call may use all partitions of the group, and is still one command (command.go). A call that uses another group
// leaves this package with rpc.ErrOtherGroup.
//
// A follower may run a call too, and leaves it to the leader if it meets contention (follower.go).
//
// The package reaches raft and the partitions only through [Leader]. Most of its tests need a running member,
// so they are in package cluster (hotkey_test.go, hotkey_batch_test.go).
package hotkey
