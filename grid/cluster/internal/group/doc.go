// Package group is the bottom layer of a member's replica of one raft group. The rest of package cluster, and the features
// beside it, are built on it.
//
// # Main types
//
//   - [Group] is the raft group with its state machine, and the replica's role in it.
//   - [FSM] is that state machine. It applies log entries to its [Hosted] partitions, writes and reads snapshots, and
//     carries out the steps of a move ([MoveStep]).
//   - [Leadership] is one term of a leader. It keeps the partitions' clocks, and stamps and proposes commands.
//   - [DigestWorker] hashes partitions at marks in the log, and [Judge] compares the results.
//
// # Guarantees
//
// The replicated state of an FSM depends only on the log. Commands that are proposed together are applied in their order,
// and commit stamps rise in log order. An FSM stops at the first entry that it cannot decode.
//
// # Out of scope
//
// The package does not check or admit the commands of clients (write.go in package cluster does), decide who leads, or
// know other members.
package group
