// Package cuts is a member's side of snapshots: consistent cuts over all raft groups, and reads of them.
//
// A [Server] has three jobs. On the leader of group 1 it coordinates the cuts. On every leader it pauses a group, captures
// its partitions and resumes it (pause.go). And it answers reads of those captures, also after it has stopped leading
// (read.go). A capture has only what is in the log, and all writes of the transactions that had committed at the cut.
//
// The protocol and its client are in internal/service/snapshot, and docs/internals/snapshots.md explains them. The package
// does not check rights.
package cuts
