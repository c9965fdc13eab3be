// Package router is the client's half of a cluster. It finds the leader of a partition, sends
// commands and reads there, and repeats them until their outcome is known.
//
// A [Router] is one session in every partition. The session gives each command an identity,
// which makes a repeat harmless.
//
//	router.go, gather.go    commands, and how concurrent ones share a request
//	verdict.go              whether a refusal proves that nothing has happened
//	turn.go, search.go      whom to ask next, and the search for a new leader
//	read.go, follow.go      reads, and streams of changes
//	wait.go, any.go         takes that wait, in one partition or in all
//	txn.go, coordinator.go  transactions over several partitions
//
// It knows members only as an rpc.Service.
package router
