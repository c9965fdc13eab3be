// Package cluster joins processes into a grid. It decides which members belong to the cluster and
// which of them host each partition, and it routes commands to the partitions' leaders.
//
// Applications do not need this package. They use package grid, which is built on it.
//
// # Main types
//
//   - [Node] is one member. It hosts group replicas, leads some of them, and serves requests for
//     those that it leads.
//   - [Store] persists a member's partitions, so that a cluster can restart after all its logs are
//     lost (a cold start).
//
// Start reading at write.go, the leader's side of a write, and node_service.go, that of a read.
//
// # Packages
//
// These lie below this one, and aliases.go re-exports their released names. control, rpc and router are in grid/internal,
// and all others in this package's directory internal:
//
//   - control: [State], the replicated cluster state, and [Desired], the target placement of replicas.
//   - gossip: [Gossip], the failure detector. It provides hints and never makes decisions.
//   - rpc: [Service], a member's API for clients, and [Remote], the same API over a connection.
//   - router: [Router], which finds leaders and retries commands until their outcome is known.
//   - membership: the member's identity, logs, peers and replica of the control group.
//   - group: the state machine of a group of partitions, and a leader's clocks and proposals.
//
// These are features beside it. Each has its own state, and declares the methods that it needs of the node (node_parts.go,
// hotkey.go):
//
//   - capacity: limits of memory and disk, eviction and the archive.
//   - cuts: snapshots over all groups.
//   - follow: change streams.
//   - hotkey: runs handler calls on a leader, and queues those that contend for one key.
//   - guard: authorization of users' requests in a secured grid.
//
// # Reconciliation
//
// The control group, a raft group with at most five voters, replicates the State to every member.
// Reconciliation loops repeatedly compare the actual state with the desired one, so the next round
// recovers from a crash at any point:
//
//	package membership     members form a cluster; the control leader admits members and bootstraps groups
//	replica_reconciler.go  each member opens and closes the replicas that the table assigns to it
//	leader.go              a group's leader takes over, and aligns its membership with the table
//	membership.go          the control leader detects absent members and adapts the groups to them
//	move.go                the leaders of two groups move a partition from one to the other
//
// A leader stamps commands with the time on the partition's clock, which continues from where the
// previous leader left it. Leases do not expire while there is no leader, and the next leader
// accounts for that time (leader_clock.go).
//
// # Guarantees
//
// An acknowledged command is stored by a quorum of its group's voters, and takes effect
// once however often it was retried. A linearizable read sees every command that was acknowledged
// before the read began. An error says whether the request had no effect or may have had one.
//
// A subscriber to a partition (Follow) receives its contents and then every change, once and in
// order, even if the members that serve it crash.
//
// A group is never bootstrapped again while one of its replicas may still hold its state. A cold
// start loads each partition from the most advanced store, after every member has reported its
// store's position. Only an operator can make it proceed without a member.
//
// Replicas are verified against each other. Once per [NodeConfig.VerifyEvery], each leader writes a
// marker to the log for each of its partitions, and every voter hashes the partition's whole state
// at that marker. A replica that differs from a majority of the voters is quarantined: it stops
// serving reads and leading immediately, and a replica with a new identity replaces it. Without a
// majority, no replica is quarantined and the status reports the difference. The leader compares
// again after an operator has replaced a replica. Derived state, such as indexes and the key table,
// is not compared.
//
// # Out of scope
//
// The package does not interpret entries (grid/space does), implement consensus (grid/internal/replica does)
// or write stores (datapump and writer do). Without [NodeConfig.Security] it has no users, and
// serves any client that can reach its listener.
package cluster
